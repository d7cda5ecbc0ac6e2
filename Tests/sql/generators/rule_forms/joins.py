"""Joins: their order, their methods, and the orders and limits that they serve."""

from . import Case, form

SMALL_MEMORY = ("set local work_mem = '64kB'",)


def few(r, alias):
    """A condition that few rows satisfy."""
    first = r.randrange(1, 30)
    return r.pick(f"{alias}.id = {first}", f"{alias}.k = {r.value('k')}", f"{alias}.id between {first} and {first + 4}")


def equality(r, left, right):
    return r.pick(
        *[f"{right}.id = {left}.{r.pick('id', 'k', 'g', 'u')}"] * 3, f"{right}.k = {left}.{r.pick('id', 'k', 'g')}",
        f"{right}.u = {left}.id", f"{right}.g = {left}.g and {right}.k = {left}.k", f"{right}.id = coalesce({left}.g, 3)",
        f"{right}.id + 1 = {left}.k", f"{right}.v = {left}.v", f"{right}.n = {left}.n and {right}.f = {left}.f")


def link(r, left, right):
    more = r.pick(r.condition(left), r.condition(right), f"{right}.h <> {left}.h", f"({r.condition(left)} or {r.condition(right)})")
    return equality(r, left, right) + r.maybe(f" and {more}", 0.35)


def exists(r, left):
    return f"{r.maybe('not ', 0.3)}exists (select from {r.relation()} q where {link(r, left, 'q')}{r.maybe(' and ' + few(r, 'q'))})"


def tree(r, count, kinds=("join", "join", "left join", "left join", "left join", "right join")):
    """Returns a FROM clause, and its aliases."""
    aliases = [f"t{number}" for number in range(count)]
    text = f"{r.relation()} t0"
    for number, alias in enumerate(aliases[1:], 1):
        item = f"{r.relation()} {alias}"
        if r.random() < 0.15:
            item = f"({item} {r.pick('join', 'left join')} {r.relation()} n{number} on n{number}.id = {alias}.k)"
        text += f" {r.choice(kinds)} {item} on {link(r, r.choice(aliases[:number]), alias)}"
    return text, aliases


def summary(aliases):
    return "count(*), " + ", ".join(f"count({alias}.id), sum({alias}.id)" for alias in aliases)


@form
def mixed_kinds(r):
    source, aliases = tree(r, r.pick(2, 3, 3, 4))
    conditions = [few(r, r.choice(aliases)), r.condition(r.choice(aliases)), exists(r, r.choice(aliases)),
                  f"{r.choice(aliases)}.k = {r.choice(aliases)}.k"]
    return f"select {summary(aliases)} from {source} where {' and '.join(r.sample(conditions, r.pick(1, 2)))}"


@form
def selective_semi_join(r):
    column = r.pick("id", "k", "n", "f", "v")
    test = r.pick(exists(r, "x"), f"x.{column} in (select q.{column} from {r.relation()} q where {few(r, 'q')})",
                  f"exists (select from {r.relation()} q where q.h = x.id and q.h = y.h and {few(r, 'q')})")
    return f"select {summary('xy')} from {r.relation()} x left join c y on y.id = x.g where {test}"


@form
def small_left_input(r):
    condition = f"y.k + 0 = x.{r.pick('id', 'g', 'u')}" + r.maybe(" and y.h > x.h") + r.maybe(f" and y.id % 2000 < {r.pick(0, 50)}", 0.2)
    left, right = r.pick("c", "d", "e", "p", "s"), r.pick("a", "b", "(table a union all table b)")
    return Case(r.pick(
        f"select {summary('xy')}, max(x.doc::text) is null from {left} x {r.pick('left', 'full')} join {right} y on {condition}",
        f"select x.id, x.doc from {left} x where {r.maybe('not ')}exists (select from {right} y where {condition})"),
        before=r.pick((), SMALL_MEMORY))


def inequality(r):
    return r.pick("y.id between x.k and x.k + 3", "y.k >= x.g and y.k < x.g + 2", "(y.id = x.g or y.k = x.id)", "y.id = any (x.tags)",
                  "y.tags && x.tags[3:3]", "y.g = x.g and y.k > x.k", "y.id in (x.g, x.h, x.k)", "y.id < x.h")


@form
def without_equality(r):
    left, right, condition = r.relation(), r.relation(), inequality(r) + r.maybe(f" and {r.condition(r.choice('xy'))}", 0.3)
    if right == "w":
        condition += " and x.id / y.h >= 0"
    return r.pick(
        *[f"select x.id, y.id, y.v from {left} x {r.maybe('left ')}join {right} y on {condition} where {few(r, 'x')}"] * 2,
        f"select x.id from {left} x where {few(r, 'x')} and {r.maybe('not ')}exists (select from {right} y where {condition})")


@form
def keys_into_subplan(r):
    t, other = r.relation(), r.relation()
    subplan = r.pick(
        f"select k, g, count(*) z from {t} group by {r.pick('k, g', 'rollup (k, g)')}",
        f"select k, g, h z from {t} {r.pick('union all', 'union', 'except', 'intersect all')} select k, g, h from {other}",
        f"select k, g, rank() over (partition by {r.pick('k', 'g', 'g, k')} order by id) z from {t}",
        f"select distinct on (k) k, g, id z from {t} order by k, id",
        f"select k, g, id z from {t} order by id limit 300",
        f"select {r.choice('ij')}.k, i.g, j.id z from {t} i {r.pick('', 'left', 'full')} join {other} j on j.id = i.g")
    return (f"select x.id, y.* from {r.relation()} x {r.maybe('left ')}join ({subplan}) y on y.k = x.k{r.maybe(' and y.g = x.g', 0.3)}"
            f" where {few(r, 'x')}")


@form
def page(r):
    source, aliases = tree(r, r.pick(2, 2, 3), r.pick(*[("join", "left join")] * 5, ("full join", "right join")))
    first = r.pick("t0", r.choice(aliases))
    keys = [f"{first}.{r.pick('id', 'id', 'k', 'g', 'u')}"] + r.pick([], [f"{alias}.id" for alias in aliases])
    order = ", ".join(key + r.maybe(" desc", 0.3) for key in keys)
    where = r.maybe(f" where {r.pick(r.condition(r.choice(aliases)), exists(r, 't0'))}")
    return f"select {', '.join(keys)} from {source}{where} order by {order} limit {r.pick(1, 5, 20, 300)}{r.maybe(' offset 7', 0.2)}"


@form
def page_of_one_parent(r):
    parent = r.pick(f"x.u = {r.value('g')}", f"x.u = {r.value('g')}", "x.u is null", "x.id in (3, 4)", "x.k = 33")
    return (f"select y.k, z.id from {r.pick('b', 'c')} x join {r.relation()} y on y.g = x.g left join c z on z.id = y.k"
            f" where {parent} order by y.k{r.maybe(' desc')} limit 3")


@form
def first_of_each(r):
    key, value = r.pick(("g", "k"), ("k", "id"), ("h", "u"))
    rows = (f"select {value} from {r.relation()} y where y.{key} = x.{key}{r.maybe(' and ' + r.condition(r.choice('xy')))}"
            f" order by {value}{r.maybe(' desc')}{r.pick('', ' limit 2', ' limit 25')}")
    return r.pick(f"select x.id, array({rows}) from d x", f"select x.id, l.* from d x left join lateral ({rows}) l on true")


@form
def order_with_little_memory(r):
    settings = ("set local enable_sort = off", f"set local enable_{r.pick('hashjoin', 'nestloop')} = off")
    return Case(f"select x.id, y.doc from b x {r.maybe('left ')}join a y on y.id = x.u order by x.id{r.maybe(' desc')}",
                before=SMALL_MEMORY + settings)


@form
def first_rows(r):
    source, aliases = tree(r, r.pick(2, 3))
    return f"select count(*) from (select from {source}{r.maybe(' where ' + r.condition(r.choice(aliases)))} limit {r.pick(1, 10, 200)}) z"


@form
def lateral(r):
    rows = f"from {r.relation()} y where {link(r, 'x', 'y')}"
    item = r.pick(f"select count(*) z {rows}", f"select y.id z {rows} order by y.id desc limit 2", f"select y.h + x.h z {rows}",
                  f"select j.z from unnest(x.tags) m, lateral (select sum(id) z from {r.relation()} where k = m and h = x.h) j",
                  f"select (select max(id) from b where k = y.k and h <> x.h) z {rows} offset 0")
    return (f"select x.id, l.z from {r.relation()} x {r.maybe('left ')}join lateral ({item}) l on {r.pick('true', 'l.z > x.h', 'l.z = x.h')}"
            f" where x.id < 60 order by 1, 2{r.maybe(' limit 9')}")


@form
def modification(r):
    table, source, condition = r.pick("a", "b", "p"), r.relation(), r.pick(inequality(r), link(r, "x", "y"))
    return r.pick(
        f"update {table} y set k = y.k + 1 from {source} x where {condition} and {few(r, 'x')} returning y.id, y.k",
        f"delete from {table} y using {source} x left join c on c.id = x.g where {condition} and {few(r, 'x')} returning y.id",
        f"select x.id, y.id from {table} y join {source} x on {condition} where {few(r, 'x')} order by 2, 1 limit 5 for update of y")
