"""Renames a table, and adds, renames, converts and drops columns."""

import sqlalchemy as sa
from alembic import op
from sqlalchemy.dialects.postgresql import ARRAY, JSONB

revision = "2"
down_revision = "1"
STATE = sa.Enum("draft", "published", name="post_state")


def upgrade():
    op.rename_table("users", "accounts")
    op.create_table_comment("accounts", "People who can log in")
    op.alter_column("accounts", "mail", new_column_name="email", type_=sa.String(100), nullable=False, comment="Also the login name")
    op.drop_column("accounts", "fax")
    op.add_column("accounts", sa.Column("active", sa.Boolean, nullable=False, server_default=sa.true()))
    op.add_column("accounts", sa.Column("created", sa.DateTime(timezone=True), nullable=False, server_default=sa.func.now()))
    op.add_column("accounts", sa.Column("token", sa.Uuid))
    STATE.create(op.get_bind())
    op.alter_column("posts", "user_id", new_column_name="account_id")
    op.alter_column("posts", "score", type_=sa.Numeric(6, 2), postgresql_using="score::numeric")
    op.add_column("posts", sa.Column("state", STATE, nullable=False, server_default="draft"))
    op.add_column("posts", sa.Column("tags", ARRAY(sa.Text)))
    op.add_column("posts", sa.Column("details", JSONB))


def downgrade():
    for column in ("details", "tags", "state"):
        op.drop_column("posts", column)
    op.alter_column("posts", "score", type_=sa.Text)
    op.alter_column("posts", "account_id", new_column_name="user_id")
    STATE.drop(op.get_bind())
    for column in ("token", "created", "active"):
        op.drop_column("accounts", column)
    op.add_column("accounts", sa.Column("fax", sa.Text))
    op.alter_column("accounts", "email", new_column_name="mail", type_=sa.String(50), nullable=True, comment=None)
    op.drop_table_comment("accounts")
    op.rename_table("accounts", "users")
