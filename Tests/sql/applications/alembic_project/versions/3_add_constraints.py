"""Adds constraints, indexes and a table with a sequence."""

import sqlalchemy as sa
from alembic import op

revision = "3"
down_revision = "2"
NUMBERS = sa.Sequence("vote_numbers", start=100, increment=5)


def upgrade():
    op.create_unique_constraint("accounts_email_key", "accounts", ["email"])
    op.create_check_constraint("posts_score_range", "posts", "score >= 0 and score <= 100")
    op.create_foreign_key("posts_account_id_fkey", "posts", "accounts", ["account_id"], ["id"], ondelete="CASCADE")
    create_indexes()
    NUMBERS.create(op.get_bind())
    op.create_table(
        "votes", sa.Column("post_id", sa.BigInteger, sa.ForeignKey("posts.id", ondelete="CASCADE"), primary_key=True),
        sa.Column("number", sa.Integer, primary_key=True),
        sa.Column("account_id", sa.Integer, sa.ForeignKey("accounts.id", ondelete="SET NULL", deferrable=True, initially="DEFERRED")),
        sa.UniqueConstraint("post_id", "account_id", name="votes_once"))


def create_indexes():
    op.create_index("accounts_lower_email", "accounts", [sa.text("lower(email)")], unique=True)
    op.create_index("accounts_token", "accounts", ["token"], postgresql_using="hash")
    op.create_index("posts_published", "posts", ["account_id"], postgresql_where="state = 'published'")
    op.create_index("posts_ranking", "posts", [sa.text("score DESC NULLS LAST"), "id"])
    op.create_index("posts_tags", "posts", ["tags"], postgresql_using="gin")
    op.create_index("posts_details", "posts", ["details"], postgresql_using="gin")
    with op.get_context().autocommit_block():
        op.create_index("posts_title", "posts", ["title"], postgresql_include=["score"], postgresql_concurrently=True)


def downgrade():
    op.drop_table("votes")
    NUMBERS.drop(op.get_bind())
    for index in ("posts_title", "posts_details", "posts_tags", "posts_ranking", "posts_published"):
        op.drop_index(index)
    op.drop_index("accounts_token")
    op.drop_index("accounts_lower_email")
    op.drop_constraint("posts_account_id_fkey", "posts")
    op.drop_constraint("posts_score_range", "posts")
    op.drop_constraint("accounts_email_key", "accounts")
