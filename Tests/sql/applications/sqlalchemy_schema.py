"""Runs SQLAlchemy, Alembic, the pools of psycopg and asyncpg, and named cursors. Reflection must equal PostgreSQL's.

Replaces the databases sqlalchemy_schema, sqlalchemy_migrations and sqlalchemy_drivers.
"""

from decimal import Decimal
from pathlib import Path

import sqlalchemy as sa
from alembic import command
from alembic.config import Config
from psycopg.conninfo import conninfo_to_dict
from sqlalchemy.dialects.postgresql import insert
from sqlalchemy.engine.reflection import ObjectKind
from sqlalchemy.orm import Session, joinedload, selectinload

import drivers
from scenario import check_equal, create_database, parse_options, step
from sqlalchemy_models import Account, Base, Post, Vote

VIEW = """
    create view post_counts as select a.email, count(p.id) as published
    from accounts a left join posts p on p.account_id = a.id and p.state = 'published' where a.active group by a.email"""
TABLE_PROPERTIES = ("columns", "pk_constraint", "foreign_keys", "unique_constraints", "check_constraints", "indexes", "table_comment")


def create_engines(options, database):
    """Returns engines for an empty database on the server and on the reference."""
    parameters = (conninfo_to_dict(create_database(settings, database)) for settings in (options.server, options.reference))
    return [sa.create_engine("postgresql+psycopg://", connect_args=one, poolclass=sa.NullPool) for one in parameters]


def execute(engine, statement):
    with engine.begin() as connection:
        result = connection.exec_driver_sql(statement)
        return [tuple(row) for row in result] if result.returns_rows else None


def create_schema(engine):
    Base.metadata.create_all(engine)
    # The second call must find every object in the catalog, and create nothing.
    Base.metadata.create_all(engine)
    execute(engine, VIEW)
    execute(engine, "comment on view post_counts is 'Active accounts only'")


# -- reflection


def comparable(value):
    """Replaces column types, which have no equality, with their descriptions."""
    if isinstance(value, dict):
        return {key: comparable(item) for key, item in value.items()}
    if isinstance(value, list):
        return [comparable(item) for item in value]
    return repr(value) if isinstance(value, sa.types.TypeEngine) else value


def reflect(engine):
    with engine.connect() as connection:
        inspector = sa.inspect(connection)
        return comparable({
            "schemas": inspector.get_schema_names(),
            "tables": sorted(inspector.get_table_names()),
            "views": sorted(inspector.get_view_names()),
            "sequences": sorted(inspector.get_sequence_names()),
            "enums": inspector.get_enums(),
            "has_index": inspector.has_table("posts") and inspector.has_index("posts", "posts_tags"),
            **{name: getattr(inspector, f"get_multi_{name}")(kind=ObjectKind.ANY) for name in TABLE_PROPERTIES},
        })


def view_definition(engine, name):
    with engine.connect() as connection:
        return sa.inspect(connection).get_view_definition(name)


def compare_views(server, reference):
    check_equal("view definition", view_definition(server, "post_counts"), view_definition(reference, "post_counts"))


def query_reflected_view(engine):
    metadata = sa.MetaData()
    metadata.reflect(engine, views=True)
    view = metadata.tables["post_counts"]
    with engine.connect() as connection:
        check_equal("rows of the view", connection.execute(sa.select(view).order_by(view.c.email)).all(), [("ann", 2), ("bob", 0)])


# -- the ORM


def add_objects(session):
    ann = Account(email="ann", posts=[
        Post(title="First", score=10, state="published", tags=["sql", "news"], details={"language": "en", "words": 120}),
        Post(title="Second", score=Decimal("20.5"), state="published", tags=["sql"], details={"language": "de"}),
    ])
    bob = Account(email="bob", posts=[Post(title="Third")])
    session.add_all([ann, bob])
    session.flush()
    session.add_all([Vote(post_id=ann.posts[0].id, account_id=bob.id), Vote(post_id=bob.posts[0].id, account_id=ann.id)])
    session.commit()
    check_equal("generated values", [(post.id, post.state) for post in bob.posts], [(12, "draft")])


def query_objects(session):
    def titles(condition):
        return session.scalars(sa.select(Post.title).where(condition).order_by(Post.id)).all()

    check_equal("array containment", titles(Post.tags.contains(["news"])), ["First"])
    check_equal("jsonb containment", titles(Post.details.contains({"language": "de"})), ["Second"])
    check_equal("jsonb subscript", titles(Post.details["words"].as_integer() > 100), ["First"])
    check_equal("enum comparison", titles(Post.state < "published"), ["Third"])
    check_equal("correlated subquery", titles(Post.account.has(sa.func.lower(Account.email) == "bob")), ["Third"])
    for loader in (joinedload, selectinload):
        session.expunge_all()
        account = session.scalars(sa.select(Account).options(loader(Account.posts)).order_by(Account.email).limit(1)).unique().one()
        check_equal(loader.__name__, [post.title for post in account.posts], ["First", "Second"])
    totals = sa.select(Account.email, sa.func.sum(Post.score)).join(Account.posts).group_by(Account.id).order_by(Account.email)
    check_equal("totals", session.execute(totals).all(), [("ann", Decimal("30.5")), ("bob", None)])
    streamed = session.scalars(sa.select(Post.id).order_by(Post.id).execution_options(yield_per=2))
    check_equal("streamed rows", list(streamed), [10, 11, 12])


def check_rejected(session, row, constraint):
    try:
        with session.begin_nested():
            session.add(row)
    except sa.exc.IntegrityError as error:
        check_equal(f"constraint in {error}", error.orig.diag.constraint_name, constraint)
    else:
        raise AssertionError(f"{constraint} was not enforced")


def change_objects(session):
    check_rejected(session, Account(email="ANN"), "accounts_lower_email")
    check_rejected(session, Post(account_id=1, title="Too good", score=101), "posts_score_range")
    check_rejected(session, Post(account_id=99, title="Orphan"), "posts_account_id_fkey")
    upsert = insert(Account).values(email="ann").on_conflict_do_update(constraint="accounts_email_key", set_={"active": False})
    check_equal("upsert", session.execute(upsert.returning(Account.id, Account.active)).all(), [(1, False)])
    session.delete(session.scalars(sa.select(Account).filter_by(email="bob").with_for_update()).one())
    session.commit()
    check_equal("votes after the cascade", session.execute(sa.select(Vote.__table__)).all(), [(10, 100, None)])


def use_orm(engine):
    with Session(engine) as session:
        add_objects(session)
        query_reflected_view(engine)
        query_objects(session)
        change_objects(session)


def drop_schema(engine):
    execute(engine, "drop view post_counts")
    Base.metadata.drop_all(engine)
    remaining = reflect(engine)
    check_equal("objects after drop_all", remaining["tables"] + remaining["sequences"] + remaining["enums"], [])


# -- Alembic


def alembic(engine, action, *arguments):
    with engine.connect() as connection:
        config = Config(attributes={"connection": connection, "target_metadata": Base.metadata})
        config.set_main_option("script_location", str(Path(__file__).resolve().with_name("alembic_project")))
        action(config, *arguments)


def migrate(server, reference, action, revision):
    step(f"alembic {action.__name__} {revision}")
    for engine in (server, reference):
        alembic(engine, action, revision)
    check_equal(f"reflection at revision {revision}", reflect(server), reflect(reference))


def use_alembic(server, reference):
    migrate(server, reference, command.upgrade, "1")
    execute(server, "insert into users (mail, fax) values ('ann', '555')")
    execute(server, "insert into posts (user_id, title, score) values (1, 'First', '7.5')")
    migrate(server, reference, command.upgrade, "head")
    rows = execute(server, "select email, active, score, state from accounts a join posts on account_id = a.id")
    check_equal("rows after upgrading", rows, [("ann", True, Decimal("7.5"), "draft")])
    step("alembic check")
    alembic(server, command.check)
    migrate(server, reference, command.downgrade, "1")
    rows = execute(server, "select mail, fax, score from users u join posts on user_id = u.id")
    check_equal("rows after downgrading", rows, [("ann", None, "7.50")])
    migrate(server, reference, command.downgrade, "base")


def main():
    options = parse_options(__doc__)
    server, reference = create_engines(options, "sqlalchemy_schema")
    step("create_all")
    create_schema(server)
    create_schema(reference)
    step("reflection")
    check_equal("reflection", reflect(server), reflect(reference))
    compare_views(server, reference)
    step("ORM")
    use_orm(server)
    step("drop_all")
    drop_schema(server)
    use_alembic(*create_engines(options, "sqlalchemy_migrations"))
    drivers.run(create_database(options.server, "sqlalchemy_drivers"))


if __name__ == "__main__":
    main()
