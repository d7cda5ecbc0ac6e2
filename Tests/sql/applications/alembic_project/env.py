"""Runs the migrations on the connection that sqlalchemy_schema.py provides."""

from alembic import context

context.configure(**context.config.attributes, compare_server_default=True)
with context.begin_transaction():
    context.run_migrations()
