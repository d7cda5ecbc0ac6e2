"""Runs the Django project in django_project with the stock PostgreSQL backend. Replaces the database django_site on both servers."""

import os
import sys
from pathlib import Path

import django
from django.db import connection
from django.test import Client

from scenario import check_equal, connect, create_database, parse_options, run, step

PROJECT = Path(__file__).resolve().with_name("django_project")
PASSWORD = "correct horse battery staple"
BOOKS = "select title, pages, price::text, details, author_id from library_book order by id"


def manage(settings, *arguments):
    environment = {**os.environ, "DATABASE": settings, "DJANGO_SUPERUSER_PASSWORD": PASSWORD}
    return run(f"manage.py {' '.join(arguments)}", [sys.executable, PROJECT / "manage.py", *arguments], env=environment, cwd=PROJECT)


def query(settings, statement):
    with connect(settings) as database:
        return database.execute(statement).fetchall()


def migrate_with_data(settings):
    """Inserts rows after the first migration, so that the later migrations have to preserve them."""
    manage(settings, "migrate", "library", "0001")
    with connect(settings) as database:
        database.execute("insert into library_author (name, fax) values ('Austen', '555')")
        database.execute("insert into library_book (name, pages, price, author_id) "
                         "values ('Emma', '474', 12, 1), ('Persuasion', null, 9, 1)")
    manage(settings, "migrate")
    check_equal("books after migrating", query(settings, BOOKS), [("Emma", 474, "12.00", {}, 1), ("Persuasion", 0, "9.00", {}, 1)])


def set_up_django(settings):
    os.environ.update(DATABASE=settings, DJANGO_SETTINGS_MODULE="settings")
    sys.path.insert(0, str(PROJECT))
    django.setup()


def get(client, path):
    response = client.get(f"/admin/{path}")
    check_equal(f"status of GET /admin/{path}", response.status_code, 200)
    return response.content.decode()


def post(client, path, **form):
    """Submits a form. The admin redirects if it accepts the form, and otherwise shows the form again."""
    response = client.post(f"/admin/{path}", form)
    errors = [line.strip() for line in response.content.decode().splitlines() if "error" in line]
    assert response.status_code == 302, f"POST /admin/{path} gave status {response.status_code}: {errors}"


def edit_books(client, settings):
    post(client, "library/tag/add/", label="classic")
    book = {"title": "Sanditon", "pages": 271, "price": "7.50", "details": '{"finished": false}', "author": 1, "tags": [1]}
    post(client, "library/book/add/", **book)
    post(client, "library/book/3/change/", **{**book, "price": "8.25"})
    check_equal("edited book", query(settings, BOOKS)[2:], [("Sanditon", 271, "8.25", {"finished": False}, 1)])
    page = get(client, "library/book/?q=sand&tags__id__exact=1")
    check_equal("search results", [title for title in ("Emma", "Sanditon") if title in page], ["Sanditon"])
    assert "Changed Price" in get(client, "library/book/3/history/"), "the history does not show the change"
    post(client, "library/book/3/delete/", post="yes")
    check_equal("tags of a deleted book", query(settings, "select * from library_book_tags"), [])


def edit_users(client, settings):
    post(client, "auth/group/add/", name="editors", permissions=[1, 2, 3])
    post(client, "auth/user/add/", username="jane", password1=PASSWORD, password2=PASSWORD, usable_password="true")
    post(client, "auth/user/2/change/", username="jane", first_name="Jane", groups=[1], date_joined_0="2024-01-02", date_joined_1="03:04")
    members = "select first_name, group_id from auth_user u join auth_user_groups on user_id = u.id"
    check_equal("members of the group", query(settings, members), [("Jane", 1)])
    assert "Jane" in get(client, "auth/user/?groups__id__exact=1"), "the list of users does not show the edited user"


def use_admin(settings):
    manage(settings, "createsuperuser", "--noinput", "--username=admin", "--email=admin@example.com")
    client = Client()
    post(client, "login/", username="admin", password=PASSWORD)
    get(client, "")
    edit_books(client, settings)
    edit_users(client, settings)
    connection.close()


def snapshot(settings):
    """Returns the constraints, indexes, columns and rows of all tables."""
    with connection.cursor() as cursor:
        tables = connection.introspection.table_names(cursor)
        constraints = {table: connection.introspection.get_constraints(cursor, table) for table in tables}
        columns = {table: connection.introspection.get_table_description(cursor, table) for table in tables}
    connection.close()
    return constraints, columns, {table: query(settings, f"select * from {table} order by 1") for table in tables}


def fail_migration(settings):
    before = snapshot(settings)
    try:
        manage(settings, "migrate", "failing", "--settings=failing.settings")
    except AssertionError as error:
        if "IntegrityError" not in str(error) or "one_book_per_author" not in str(error):
            raise
    else:
        raise AssertionError("a migration that the data violates succeeded")
    check_equal("state after a failed migration", snapshot(settings), before)


def migrate_backwards(settings):
    manage(settings, "migrate", "library", "0001")
    books = query(settings, "select name, pages, price from library_book order by id")
    check_equal("books after migrating backwards", books, [("Emma", "474", 12), ("Persuasion", "0", 9)])
    manage(settings, "migrate")


def main():
    options = parse_options(__doc__)
    server, reference = (create_database(settings, "django_site") for settings in (options.server, options.reference))
    set_up_django(server)
    step("migrate")
    migrate_with_data(server)
    step("createsuperuser and the admin")
    use_admin(server)
    step("inspectdb")
    manage(reference, "migrate")
    check_equal("output of inspectdb", manage(server, "inspectdb"), manage(reference, "inspectdb"))
    step("a failing migration")
    fail_migration(server)
    step("migrate backwards")
    migrate_backwards(server)
    step("flush")
    manage(server, "flush", "--noinput")
    check_equal("books after flush", query(server, BOOKS), [])
    step("test")
    manage(server, "test", "--noinput", "library.tests")


if __name__ == "__main__":
    main()
