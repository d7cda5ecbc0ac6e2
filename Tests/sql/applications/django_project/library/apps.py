from django.apps import AppConfig
from django.db import Error
from django.db.backends.signals import connection_created


def name_failing_statement(execute, statement, parameters, many, context):
    try:
        return execute(statement, parameters, many, context)
    except Error as error:
        error.add_note(f"in: {statement}\nparameters: {parameters}")
        raise


def wrap_statements(connection, **_):
    connection.execute_wrappers = [name_failing_statement]


class Library(AppConfig):
    name = "library"

    def ready(self):
        connection_created.connect(wrap_statements)
