"""Orders and limits, min and max, sorted grouping, and windows that stream or slide."""

from . import Case, form


def direction(chance):
    return chance.pick("", "", "", " desc", " desc", " desc", " nulls first", " desc nulls last")


def ordered(chance, keys):
    """Mostly one direction for all keys, as an index has."""
    common = direction(chance)
    return ", ".join(key + (common if chance.random() < 0.75 else direction(chance)) for key in keys)


def leading(chance):
    """Sort keys on the alias `t` that some index has, or almost has."""
    return chance.pick(
        ["t.k"], ["t.k"], ["t.g"], ["t.g", "t.k"], ["t.k", "t.h"], ["t.u"], ["t.u", "t.h"], ["t.h", "t.v"], ["lower(t.v)"],
        ["t.k + t.h"], ["t.n"], ["t.n", "t.n::text"], ["t.f"], ["t.flag"], ["t.id", "t.v"], ["t.k::bigint"], ["t.g", "t.g", "t.k"])


def page(chance):
    count = chance.pick(1, 2, 3, 3, 5, 5, 10, 20, 0, 300, "null")
    return f"limit {count}" + chance.maybe(f" offset {chance.pick(1, 2, 7, 40, 'null')}", 0.3)


def where(chance):
    return chance.maybe(f"where {chance.condition('t')}", 0.4)


def after_writes(chance, statement):
    writes = ("delete from a where id < 3 or id > 1497 or k = 0", "insert into b (id, k, g, u) values (9000, -1, 3, 9000)",
              "update p set id = -id where k = 1", "set local work_mem = '64kB'")
    return Case(statement, before=(chance.choice(writes),)) if chance.random() < 0.2 else statement


@form
def first_rows(chance):
    order = ordered(chance, leading(chance) + ["t.id"])
    return after_writes(chance, f"select t.id, t.v from {chance.relation()} t {where(chance)} order by {order} {page(chance)}")


@form
def ties(chance):
    return f"""select id from (select t.id from {chance.relation()} t {where(chance)}
        order by {ordered(chance, leading(chance))} fetch first {chance.pick(1, 4, 30)} rows with ties) x"""


@form
def computed_columns(chance):
    return f"""select id, total, twice from (select *, (select sum(c.k) from c where c.h < x.h) as total, k * 2 as twice
        from {chance.relation()} x) t order by {ordered(chance, [chance.pick('v', 'twice', 'total', 'k'), 'id'])} {page(chance)}"""


@form
def union(chance):
    branches = [f"select id, {chance.pick('k', 'k', 'k', 'g', '7')} as k, g, {number % 2} as kind from {chance.relation()} t {where(chance)}"
                for number in range(chance.pick(2, 2, 3))]
    order = ordered(chance, chance.sample(["id", "k", "g", "kind"], 4))
    return after_writes(chance, f"{chance.pick(' union all ', ' union all ', ' union ').join(branches)} order by {order} {page(chance)}")


@form
def left_join(chance):
    keys = leading(chance) + ["t.id"]
    # Without the right side among the keys, only the left columns of a page are determined.
    right = chance.maybe(", r.id", 0.2)
    return f"""select t.id{right} from {chance.relation()} t left join {chance.relation()} r on r.k = t.u and r.h > 1
        {chance.maybe('left join c on c.h = r.h', 0.3)} {chance.pick(where(chance), where(chance), 'where r.id is null')}
        order by {ordered(chance, keys)}{right} {page(chance)}"""


@form
def list_of_values(chance):
    table, column, key = chance.pick(("a", "h", "u"), ("a", "h", "u"), ("b", "h", "v"), ("w", "h", "v"), ("s", "g", "k"), ("p", "g", "k"))
    values = ", ".join(chance.value(column) for _ in range(chance.pick(2, 3)))
    start = f"select t.id, t.n from {table} t where t.{column}"
    order = f"order by {ordered(chance, [f't.{key}', 't.id'])}"
    if chance.random() < 0.3:
        return Case(f"{start} = any($1::int[]) {order} limit $2 offset $3", (f"{{{values}}}", chance.pick("2", "3", None), chance.pick("0", "1")))
    return f"{start} in ({values}) {order} {page(chance)}"


@form
def groups(chance):
    keys = chance.pick(["t.id"], ["t.k"], ["t.k", "t.h"], ["t.g", "t.k"], ["t.u"], ["lower(t.v)"], ["t.k", "t.id"], ["t.h"])
    source = f"{chance.relation()} t {chance.maybe(chance.pick('left join', 'join') + ' b r on r.k = t.k', 0.4)} {where(chance)}"
    columns, order = ", ".join(keys), ordered(chance, keys)
    return after_writes(chance, chance.pick(
        f"""select {columns}, count(*), sum(t.n), count(distinct t.g) from {source} group by {', '.join(reversed(keys))}
            {chance.maybe('having sum(t.h) > 2', 0.3)} order by {chance.maybe('count(*), ', 0.1)}{order} {page(chance)}""",
        f"select distinct {columns} from {source} order by {order} {page(chance)}",
        f"select distinct on ({columns}) t.id from {source} order by {order}, t.id desc {page(chance)}",
        f"select count(*) from (select {columns}, count(*) from {source} group by {columns} {page(chance)}) x"))


@form
def grouping_sets(chance):
    calls = chance.sample(["count(*)", "count(v)", "sum(n)", "sum(k)", "sum(u)", "avg(g)", "avg(n)", "min(u)", "max(v)",
                           "sum(k) filter (where flag)", "count(*) filter (where g > 38)", "count(distinct g)"], 3)
    sets = chance.pick("cube (h, k % 3)", "rollup (h, k % 3)", "h, rollup (k % 3)", "grouping sets (h, h, (k % 3))")
    return f"select h, k % 3, grouping(h), {', '.join(calls)} from {chance.relation()} t {where(chance)} group by {sets}"


@form
def extremes(chance):
    calls = ", ".join(f"{chance.pick('min', 'max')}({chance.pick('t.id', 't.id', 't.k', 't.k', 't.g', 't.u', 'lower(t.v)', 't.h')})"
                      for _ in range(chance.pick(1, 1, 2, 3)))
    source = chance.pick(*[chance.relation()] * 4, "(select * from a union all select * from p)")
    query = f"select {calls}{chance.maybe(', count(*)', 0.1)} from {source} t"
    return after_writes(chance, chance.pick(
        f"{query} {where(chance)}", f"{query} {where(chance)}", f"{query} join b on b.id = t.u and b.h = 2",
        f"select c.id, x.* from c, lateral ({query} where {chance.pick('t.h = c.h', 't.g = c.g', 't.k < c.k', 't.h <> c.h')}) x"))


@form
def ranks(chance):
    function = chance.pick("row_number", "row_number", "rank", "dense_rank")
    order = ordered(chance, leading(chance) + (["t.id"] if function == "row_number" else []))
    bound = chance.pick(1, 3, 12, 40, 0, -1, 2.5, "null")
    test = chance.pick(f"r <= {bound}", f"r < {bound}", f"{bound} >= r", f"r = {bound}", f"r between 2 and {bound}", f"{bound} < r")
    return f"""select * from (select t.id, {function}() over w as r {chance.maybe(', cume_dist() over w', 0.2)} from {chance.relation()} t
        {where(chance)} window w as ({chance.maybe('partition by t.h', 0.2)} order by {order})) x where {test}"""


@form
def frames(chance):
    unit = chance.pick("rows", "rows", "range", "groups")
    calls = ["count(v)", "count(*)", "sum(n)", "avg(n)", "sum(g)", "avg(u)", "min(v)", "max(g)", "bool_or(flag)", "bit_xor(k)",
             "var_samp(n)", "sum(n) filter (where h = 1)", "avg(g * interval '1 hour')", "sum(f::numeric)", "rank()"]
    if unit == "rows":
        calls += ["sum(f)", "avg(f)", "max(n)", "lag(v)", "lead(k, 3)", "lag(k, -2)", "lead(k, h)", "last_value(v)", "ntile(4)"]
    edges = ["unbounded preceding", "9 preceding", "2 preceding", "current row", "1 following", "6 following", "unbounded following"]
    start, end = sorted(chance.sample(range(len(edges)), 2))
    key, partition = "id" if unit == "rows" else "k", chance.random() < 0.4
    return f"""select id, {', '.join(call + ' over w' for call in chance.sample(calls, 2))} from {chance.choice('abcp')} where id < 200
        window w as ({'partition by g' * partition} order by {key} {unit} between {edges[start]} and {edges[end]}
        {chance.maybe('exclude ' + chance.pick('current row', 'group', 'ties'), 0.15)})
        order by {'g, ' * partition}{key}, id {chance.pick(page(chance), 'limit 70', '')}"""


@form
def expanded_arrays(chance):
    call = chance.pick("unnest(t.tags)", "generate_series(2, t.h)")
    return f"""select x, count(*), min(t.v) from {chance.relation()} t {chance.maybe('left', 0.2)} join {call} x
        on {chance.pick('true', 'x > 3', 'x < t.g')} {where(chance)} group by x"""
