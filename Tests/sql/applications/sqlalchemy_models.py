"""The models of sqlalchemy_schema.py. The migrations in alembic_project lead to the same tables."""

import sqlalchemy as sa
from sqlalchemy.dialects.postgresql import ARRAY, JSONB
from sqlalchemy.orm import DeclarativeBase, mapped_column, relationship


class Base(DeclarativeBase):
    pass


class Account(Base):
    __tablename__ = "accounts"
    id = mapped_column(sa.Integer, primary_key=True)
    email = mapped_column(sa.String(100), nullable=False, unique=True, comment="Also the login name")
    active = mapped_column(sa.Boolean, nullable=False, server_default=sa.true())
    created = mapped_column(sa.DateTime(timezone=True), nullable=False, server_default=sa.func.now())
    token = mapped_column(sa.Uuid)
    posts = relationship("Post", back_populates="account", order_by="Post.id", cascade="all, delete", passive_deletes=True)
    __table_args__ = (
        sa.Index("accounts_lower_email", sa.func.lower(email), unique=True),
        sa.Index("accounts_token", token, postgresql_using="hash"),
        {"comment": "People who can log in"},
    )


class Post(Base):
    __tablename__ = "posts"
    id = mapped_column(sa.BigInteger, sa.Identity(start=10), primary_key=True)
    account_id = mapped_column(sa.ForeignKey("accounts.id", ondelete="CASCADE"), nullable=False)
    title = mapped_column(sa.Text, nullable=False)
    score = mapped_column(sa.Numeric(6, 2))
    state = mapped_column(sa.Enum("draft", "published", name="post_state"), nullable=False, server_default="draft")
    tags = mapped_column(ARRAY(sa.Text))
    details = mapped_column(JSONB)
    account = relationship(Account, back_populates="posts")
    __table_args__ = (
        sa.CheckConstraint("score >= 0 and score <= 100", name="posts_score_range"),
        sa.Index("posts_published", account_id, postgresql_where="state = 'published'"),
        sa.Index("posts_ranking", score.desc().nulls_last(), id),
        sa.Index("posts_title", title, postgresql_include=["score"]),
        sa.Index("posts_tags", tags, postgresql_using="gin"),
        sa.Index("posts_details", details, postgresql_using="gin"),
    )


class Vote(Base):
    __tablename__ = "votes"
    post_id = mapped_column(sa.ForeignKey("posts.id", ondelete="CASCADE"), primary_key=True)
    number = mapped_column(sa.Integer, sa.Sequence("vote_numbers", start=100, increment=5), primary_key=True)
    account_id = mapped_column(sa.ForeignKey("accounts.id", ondelete="SET NULL", deferrable=True, initially="DEFERRED"))
    __table_args__ = (sa.UniqueConstraint(post_id, account_id, name="votes_once"),)
