"""Uses pgvector-python with the driver or framework that the argument names, and prints what it reads. libpq's variables name the server."""

import asyncio
import os
import sys

from pgvector import Bit, HalfVector, SparseVector, Vector

POINTS = [[1, 1, 1], [2, 2.5, -2], [1, 0, 2], [0, -0.25, 8]]
QUERY = [1, 2, 3]
TABLE = "create table item (id int primary key, v vector(3), h halfvec(3), s sparsevec(3), b bit(3), a vector[])"


def digits(point):
    return "".join("01"[element > 0] for element in point)


def use_psycopg():
    import psycopg
    from pgvector.psycopg import register_vector

    connection = psycopg.connect(autocommit=True)
    connection.execute(f"create extension if not exists vector; {TABLE}")
    register_vector(connection)
    rows = [(n, Vector(p), HalfVector(p), SparseVector(p), Bit(digits(p)), [Vector(p)]) for n, p in enumerate(POINTS)]
    connection.execute("insert into item values (%t, %t, %t, %t, %t, %t)", rows[0])
    connection.execute("insert into item values (%b, %b, %b, %b, %b, %b)", rows[1])
    with connection.cursor().copy("copy item from stdin (format binary)") as copy:
        copy.set_types(["int4", "vector", "halfvec", "sparsevec", "bit", "vector[]"])
        for row in rows[2:]:
            copy.write_row(row)
    connection.execute("insert into item (id, v) values (9, %s)", [[0.5, 0.5, 9.0]])
    for binary in False, True:
        print(connection.execute("select * from item order by v <-> %s limit 4", [Vector(QUERY)], binary=binary).fetchall())
        print(connection.execute("select avg(v), sum(h) from item where s <#> %s < 0", [SparseVector(QUERY)], binary=binary).fetchall())
    print(connection.execute("select id, b <~> %s from item order by 2, 1", [Bit("101")]).fetchall())


def use_asyncpg():
    import asyncpg
    from pgvector.asyncpg import register_vector

    async def run():
        connection = await asyncpg.connect()
        await connection.execute(f"create extension if not exists vector; {TABLE}")
        await register_vector(connection)
        rows = [(n, p, p, SparseVector(p), asyncpg.BitString(digits(p)), [Vector(p)]) for n, p in enumerate(POINTS)]
        await connection.executemany("insert into item values ($1, $2, $3, $4, $5, $6)", rows[:2])
        await connection.copy_records_to_table("item", records=rows[2:])
        for column, query in ("v", QUERY), ("h", QUERY), ("s", SparseVector(QUERY)):
            print(await connection.fetch(f"select *, {column} <=> $1 as distance from item order by distance limit 3", query))
        await connection.close()

    asyncio.run(run())


def use_sqlalchemy():
    from pgvector.sqlalchemy import BIT, HALFVEC, SPARSEVEC, VECTOR, avg
    from sqlalchemy import Index, Integer, create_engine, func, inspect, select, text
    from sqlalchemy.orm import DeclarativeBase, Session, mapped_column

    class Base(DeclarativeBase):
        pass

    class Item(Base):
        __tablename__ = "item"
        id = mapped_column(Integer, primary_key=True)
        v = mapped_column(VECTOR(3))
        h = mapped_column(HALFVEC(3))
        s = mapped_column(SPARSEVEC(3))
        b = mapped_column(BIT(3))

    engine = create_engine("postgresql+psycopg://")
    with Session(engine) as session:
        session.execute(text("create extension if not exists vector"))
        Base.metadata.create_all(session.connection())
        session.add_all(Item(v=p, h=p, s=SparseVector(p), b=digits(p)) for p in POINTS)
        session.commit()
        print([(column["name"], column["type"]) for column in inspect(engine).get_columns("item")])
        print(session.execute(select(avg(Item.v)).where(Item.v.l2_distance(QUERY) < 3)).all())
        halves = func.cast(Item.v, HALFVEC(3))
        Index("near", halves.label("halves"), postgresql_using="hnsw", postgresql_with={"m": 16, "ef_construction": 64},
              postgresql_ops={"halves": "halfvec_l2_ops"}).create(session.connection())
        for distance in (Item.v.cosine_distance(QUERY), Item.h.max_inner_product(QUERY), Item.s.l1_distance(SparseVector(QUERY)),
                         Item.b.jaccard_distance("101"), halves.l2_distance(QUERY)):
            print(session.execute(select(Item.id, Item.v, Item.h, Item.s, Item.b, distance).order_by(distance, Item.id).limit(3)).all())


def use_django():
    import django
    from django.conf import settings

    settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}})
    django.setup()
    import pgvector.django as fields
    from django.db import connection, models

    class Item(models.Model):
        id = models.AutoField(primary_key=True)
        v = fields.VectorField(dimensions=3)
        h = fields.HalfVectorField(dimensions=3)
        s = fields.SparseVectorField(dimensions=3)
        b = fields.BitField(length=3)

        class Meta:
            app_label = "shop"

    with connection.schema_editor() as editor:
        for _ in range(2):
            fields.VectorExtension().database_forwards("shop", editor, None, None)
        editor.create_model(Item)
    Item.objects.bulk_create(Item(v=p, h=p, s=SparseVector(p), b=digits(p)) for p in POINTS)
    print(Item.objects.alias(distance=fields.L2Distance("v", QUERY)).filter(distance__lt=3).aggregate(models.Avg("v"), models.Sum("h")))
    with connection.schema_editor() as editor:
        editor.add_index(Item, fields.HnswIndex(name="near", fields=["v"], m=16, ef_construction=64, opclasses=["vector_cosine_ops"]))
        editor.add_index(Item, fields.IvfflatIndex(name="lists", fields=["h"], lists=1, opclasses=["halfvec_ip_ops"]))
    for distance in (fields.CosineDistance("v", QUERY), fields.MaxInnerProduct("h", HalfVector(QUERY)),
                     fields.L1Distance("s", SparseVector(QUERY)), fields.HammingDistance("b", "101")):
        print(list(Item.objects.annotate(distance=distance).order_by("distance", "id").values_list()[:3]))


if __name__ == "__main__":
    {"psycopg": use_psycopg, "asyncpg": use_asyncpg, "sqlalchemy": use_sqlalchemy, "django": use_django}[sys.argv[1]]()
