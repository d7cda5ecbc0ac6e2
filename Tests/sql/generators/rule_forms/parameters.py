"""Plans that depend on the values of parameters. There are few texts, so each meets the cached plans of other values."""

from . import COLUMNS, Case, form, rows

SCHEMA = [
    f"create table partial ({COLUMNS}, primary key (id))", f"insert into partial {rows(600, 5)}",
    *(f"create index on partial {keys}" for keys in (
        "(k) where g = 1", "(k) where g in (2, 3)", "(id) where k > 195", "(v) where flag", "(u) where n = 1.0",
        "(u) where v like 'a1%'", "((doc ->> 'x'))", "((k + 1))")),
    "create statistics partial_keys on g, h, (k % 2) from partial",
    """create function partial_sum(wanted int, least_k int) returns bigint language plpgsql stable as
       'begin return (select sum(id) from partial where (wanted is null or g = wanted) and k > coalesce(least_k, -1)); end'""",
]


def small(chance):
    return chance.pick(None, "0", "1", "1", "2", "3")


@form
def optional_filters(chance):
    condition = chance.pick(
        "($1::int is null or x.k = $1) and ($2::int is null or x.g = $2)", "x.k = coalesce($1, x.k) and x.g = coalesce($2, x.g)",
        "not ($1::int > 1 and x.g <> $2)", "case when $1::int = 1 then x.k = 7 when $2::int > 1 then x.g = $2 else x.flag end",
        "($1::int = 0 or exists (select from c where c.g = x.g and ($2::int is null or c.h = $2)))")
    statement = chance.pick(
        f"select count(*), sum(id) from {chance.pick('a', 'p', 's', 'w')} x where {condition}",
        f"select y.id, x.id from c y left join b x on x.k = y.k and {condition}",
        f"select y.id, x.id from c y left join b x on x.k = y.k where {condition}",
        f"update c x set h = 9 where {condition}", f"select id from c x where {condition} for update")
    return Case(statement, (small(chance), small(chance)))


@form
def partial_indexes(chance):
    condition, *values = chance.pick(
        ("g = $1", small(chance)), ("g in ($1, $2)", small(chance), small(chance)), ("g = $1::int2 or k = 199", small(chance)),
        ("g = any($1)", chance.pick("{1}", "{2,3}", "{3,null}", "{1,2}", "{}", None)),
        ("k >= $1", chance.pick("195", "196", "198", None)), ("flag = $1", chance.pick("t", "f", None)),
        ("n = $1", chance.pick("1", "1.0", "2")), ("v like $1", chance.pick("a1%", "a%")),
        ("doc ->> $1 = $2", chance.pick("x", "x", "y", None), small(chance)), ("k + $1 = 6", small(chance)),
        ("g = $1 and h < $2 and k % 2 = 1", small(chance), small(chance)))
    return Case(f"select id from partial where {condition}{chance.maybe(' order by k, id limit 5')}", tuple(values))


@form
def patterns_and_limits(chance):
    pattern = chance.pick("a1%", "a1_", "%1", "a\\1%", "", "A", "b2", "é%", None)
    suffix = chance.maybe(" || '%'")
    return Case(f"select id from a where v like $1{suffix} order by k, id limit $2", (pattern, chance.pick("0", "3", "900", None)))


@form
def variables(chance):
    calls = [f"partial_sum({small(chance) or 'null'}, {chance.pick('null', 100, 194, 195)})" for _ in range(3)]
    return "select " + ", ".join(calls)
