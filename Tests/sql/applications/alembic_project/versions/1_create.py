"""Creates an early form of the schema in sqlalchemy_models.py."""

import sqlalchemy as sa
from alembic import op

revision = "1"
down_revision = None


def upgrade():
    op.create_table(
        "users", sa.Column("id", sa.Integer, primary_key=True), sa.Column("mail", sa.String(50)), sa.Column("fax", sa.Text))
    op.create_table(
        "posts", sa.Column("id", sa.BigInteger, sa.Identity(start=10), primary_key=True), sa.Column("user_id", sa.Integer, nullable=False),
        sa.Column("title", sa.Text, nullable=False), sa.Column("score", sa.Text))


def downgrade():
    op.drop_table("posts")
    op.drop_table("users")
