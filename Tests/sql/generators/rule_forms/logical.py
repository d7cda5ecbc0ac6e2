"""Logical rewrites: outer joins, subqueries, the pushdown of conditions, and inlined functions."""

from . import Case, form

SCHEMA = [
    "create view joined_view as select a.id, a.k, c.g, c.h, a.u, c.v, a.n + c.n as n, a.f, c.flag from a left join c on c.id = a.g",
    "create view guarded_ratio with (security_barrier) as select id, k, 12 / h as ratio from b where id in (select id from b where h <> 0)",
    "create function plus(x int, y int) returns int immutable language sql as 'select x + y'",
    "create function undeclared(x int, y int) returns bigint language sql as 'select $2 * 2 - $1 + $1 % 3'",
    "create function strict_or_zero(x int, y int) returns int strict immutable language sql return coalesce(x, 0)",
    "create function nested_plus(x int, y int) returns numeric stable language sql as 'select plus(plus(x, y), x)'",
    "create function either(x anyelement, y anyelement) returns anyelement immutable language sql as 'select coalesce(y, x)'",
    "create function ratio(x int, y int) returns int immutable language sql as 'select x / y'",
    "create function is_user() returns bool stable language sql as $$select current_user = 'rules_user'$$",
    "create function is_user_as_owner() returns bool stable security definer language sql as 'select is_user()'",
    "create function own_zone() returns bool stable set timezone = 'Asia/Tokyo' language sql"
    " as $$select current_setting('timezone') = 'Asia/Tokyo'$$",
    "create function forbidden() returns bool immutable language sql as 'select true'",
    "create function calls_forbidden() returns bool immutable language sql as 'select forbidden()'",
    "revoke execute on function forbidden from public",
    "create function first_visible() returns int stable language sql as 'select min(g) from s where id = 3'",
    *(f"create function {name}(x int) returns setof {table} stable {options} language sql as 'select * from {table} where {condition}'"
      for name, table, options, condition in [
          ("a_of", "a", "", "g = x"), ("s_of", "s", "", "k = x"), ("w_of", "w", "", "g = x and k < 150"),
          ("s_as_owner", "s", "security definer", "k = x"), ("strict_of", "c", "strict", "g = x or x is null"),
          ("first_of", "b", "", "g = x order by id limit 3"), ("in_of", "c", "", "k in (select k from a_of(x + 1)) or id = (select x)")]),
    "create function totals(x int) returns table (h bigint, total numeric) stable language sql"
    " begin atomic with t as (select * from c where g < x) select t.h, sum(x) from t join t o using (id) group by 1; end",
    "create view through_function as select * from s_of(17)",
]


def item(chance):
    """A relation, or a subquery with its scalar columns."""
    name = chance.relation()
    return chance.pick(name, name, name, "joined_view", f"(select * from {name} i where {chance.condition('i')})",
                       f"(select id, k, coalesce(g, 3) as g, 2 as h, u + 1 as u, v, n, f, flag from {name})")


def link(chance, left, right):
    """A join condition with few matches."""
    first, second = chance.pick(("id", "id"), ("k", "id"), ("g", "id"), ("u", "u"), ("id", "u"), ("id", "k"), ("u", "id"))
    return f"{left}.{first} = {right}.{second}" + chance.maybe(f" and {chance.condition(chance.pick(left, right))}", 0.3)


def joins(chance, *kinds):
    x, y, z = (f"{item(chance)} {alias}" for alias in "xyz")
    first, second = chance.choice(kinds), chance.choice(kinds)
    return chance.pick(
        f"{x} {first} join {y} on {link(chance, 'x', 'y')} {second} join {z} on {link(chance, chance.choice('xy'), 'z')}",
        f"{x} {first} join ({y} {second} join {z} on {link(chance, 'y', 'z')}) on {link(chance, 'x', chance.choice('yz'))}")


@form
def filtered_outer_joins(chance):
    t, other = chance.sample("xyz", 2)
    condition = chance.pick(
        *[chance.condition(t)] * 5, f"{chance.condition(t)} or {chance.condition(other)}", f"{t}.g <> all ('{{}}')", f"not {t}.g = any ('{{}}')",
        f"{t}.k {chance.maybe('not ')}in (select k from {chance.choice('ce')})", f"not ({t}.g > 5 and {other}.h > 1)",
        f"{chance.maybe('not ', 0.2)}exists (select {chance.maybe('count(*)', 0.2)} from c where c.g = {t}.g{chance.maybe(' or c.id = 1', 0.2)})",
        f"({other}.g, {t}.g) < (9, 9)", f"{t} is {chance.maybe('not ')}null", f"concat({t}.v) < 'B'", f"nullif({other}.h, {t}.h) = 1")
    return f"select count(*), sum(x.id), sum(y.h), sum(z.g) from {joins(chance, 'left', 'left', 'right', 'full', 'inner')} where {condition}"


@form
def condition_above_outer_join(chance):
    rows = f"from c x {chance.pick('left', 'full')} join d y on y.id = x.k"
    query = chance.pick(f"y.g, count(*) {rows} group by 1", f"y.g, count(*) {rows} group by rollup (y.g)", f"y.g, count(*) over () {rows}",
                        f"y.g {rows} order by x.h, x.id, y.id limit 20", f"coalesce(y.g, 1) as g {rows}")
    return f"select * from (select {query}) t where g {chance.pick('< 20', 'is null', 'is not null')}"


@form
def unmatched_rows(chance):
    column = chance.pick("id", "id", "k", "g", "u", "h")
    return (f"select count(*), sum(x.id){chance.maybe(', sum(y.h)', 0.2)} from {joins(chance, 'left', 'left', 'left', 'inner', 'full')}"
            f" where {chance.choice('yz')}.{column} is null")


@form
def unused_join(chance):
    name = chance.relation()
    right = chance.pick(name, name, f"(select k as id, max(u) as u, k from {name} group by k{chance.maybe(', h')})",
                        f"(select distinct on (k) * from {name})", f"(select id / 2 as id, u, k from {name})",
                        f"lateral (select * from {name} where k = x.k order by id limit {chance.pick(1, 2)})")
    key = "y.k" if "distinct" in right else chance.pick("y.id", "y.id", "y.u", "y.k", "y.id / 2")
    return f"select x.id from c x left join {right} y on {key} = x.k{chance.maybe(' or y.k = 3', 0.1)}{chance.maybe(' for update of x', 0.1)}"


@form
def equal_constants(chance):
    column = chance.pick("id", "id", "k", "u", "g")
    rows = joins(chance, "left", "inner", "inner", "right", "full")
    test = chance.maybe(f" and {chance.maybe('not ')}exists (select from {chance.relation()} i where {link(chance, 'x', 'i')})", 0.3)
    return Case(f"select x.id, y.id, z.id from {rows} where {chance.choice('xxyz')}.{column} = $1::{chance.pick('int', 'int8')}{test}",
                (str(chance.randrange(40)),))


@form
def condition_on_view(chance):
    first, second, key = chance.relation(), chance.relation(), chance.pick("k", "g", "n", "f", "id")
    operator = chance.pick("union", "union", "intersect", "except") + chance.maybe(" all")
    view = chance.pick(
        *[f"select {key}, h from {first} {operator} select {key}, {chance.pick('h', '2')} from {second}"] * 3,
        f"select {key}, rank() over (partition by {key} order by id){chance.maybe(' + count(*) over (partition by h) % 2', 0.3)} from {first}",
        f"select distinct {key}, h from {first}", f"select distinct on ({key}) {key}, h from {first} order by {key}, id",
        f"select {key}, count(*) from {first} group by {chance.pick(key, f'rollup ({key})', f'cube ({key}, h)')}",
        f"select {key}, unnest(tags) from {first}", f"select k + h, coalesce(h, 2) from {first}",
        f"select {key}, h from {first} order by id limit 50")
    value = chance.value(key)
    condition = chance.pick(f"t.x = {value}", f"t.x = {value} and y = 2", f"t.x in ({value}, 0)", "t.x is null", "y = 2 and t.x < 9",
                            "t.x + y = 7", "t.x = (select min(g) from c)", "exists (select from c where g = t.x and id < 3) or t.x = 1")
    output = chance.pick("t.*", "t.*", "t.x", "count(*)")
    joined = f"c {chance.maybe('left ')}join ({view}) t (x, y) on t.x = c.{key} where c.{chance.pick('id', key)} {chance.pick('=', '<')} 6"
    return f"select {output} from {chance.pick(joined, *[f'({view}) t (x, y) where {condition}'] * 2)}"


@form
def guarded_division(chance):
    """Each statement fails if a condition moves too far."""
    hidden, k = chance.choice("sw"), chance.randrange(20, 200)
    return Case(chance.pick(
        f"select * from (select id, k, 12 / h as r from {hidden}) t where r = 4 and k < {k}",
        f"select * from (select k, h from s union all select k, h from w) t where ratio(12, h) = 4 and k < {k}",
        f"select c.id from c, lateral (select id, 12 / h as r from {hidden} where k = c.k) t where r = 4",
        f"select * from (select distinct h from {hidden}) t where 12 / h > 3",
        "select * from (select h from c except select 0) t where 12 / h > 3",
        "with t as materialized (select x.id, 12 / x.h as r from c x join c y on y.id = x.id and y.h > 0) select * from t where r = 4",
        f"select * from guarded_ratio where k < {k} and ratio + 0 = 4", f"select id from s_of({k}) where 12 / h > 3",
        f"update {hidden} set v = 'x' where k < 20 and 12 / h in (select g from c)",
        f"delete from {hidden} t where exists (select from c where c.id = t.id and 12 / t.h < c.k)"), before=("set local role rules_user",))


@form
def lateral_subquery(chance):
    value = chance.pick("x.n + i.n", "coalesce(i.g, x.g)", "x.k", "7", "(select x.k + i.k)")
    inner = chance.maybe(f" where {chance.pick(link(chance, 'x', 'i'), chance.condition('x'), chance.condition('i'))}", 0.7)
    outer = chance.pick("", "", " where z > 9", " where z is null", " where exists (select from c where k = z)", " for update of x")
    return (f"select x.id, {chance.pick('t.*', 't.*', 't')} from c x {chance.maybe('left ')}join lateral"
            f" (select {value} as z, i.id from {item(chance)} i{inner}) t on t.id = x.{chance.pick('id', 'k')}{outer}")


@form
def single_row(chance):
    k = chance.randrange(200)
    fixed = chance.pick(f"abs({k})", f"(select {k})", f"(values ({k}))", f"(select {k} where is_user())", f"plus({k}, null)", "first_visible()",
                        "(select (select max(g) from c))", f"generate_series({k}, {k + 1})")
    lateral = chance.pick("lateral (select x.g + 1)", "abs(x.g)", "lateral (select 3 where x.h > 1)", "lateral (values (x.h))")
    name, kind = item(chance), chance.pick("inner", "inner", "left")
    rows = chance.pick(f"{fixed} q (z) {kind} join {name} x on x.k = z", f"{name} x {kind} join {fixed} q (z) on x.k = z",
                       f"{name} x {kind} join {lateral} q (z) on {chance.pick('true', 'z < x.k')} where {chance.condition('x')}")
    return f"select count(*), sum(x.id), sum(z) from {rows}"


@form
def subquery_in_condition(chance):
    table = chance.choice("abcpsw")
    other, lock = chance.pick(table, chance.relation()), chance.pick("", " for update", " for update skip locked")
    rows = f"from {other} i where {chance.condition('i')}"
    test = chance.pick(
        f"id = (select id {rows} order by id limit 1{lock})", f"{chance.pick('id', 'u', 'k')} in (select k {rows} order by id limit 5{lock})",
        f"(id, h) in (select id, h {rows} order by id limit 5{lock})", f"id in (select g {rows} and id < 99{lock})",
        f"tags in (select tags {rows} order by id limit 1)", f"id < 40 and k not in (select g {rows} order by id limit 30)",
        f"id < 60 and {chance.maybe('not ')}exists (select {rows} and {link(chance, 'x', 'i')})",
        "id < 60 and h > (select count(*) from d where d.g = x.g)")
    change = chance.pick("k = k + 1", "id = id + 5000", "v = 'changed'")
    return chance.pick(
        f"update {table} x set {change} where {test} returning id", f"delete from {table} x where {test} returning id",
        f"select id from {table} x where {test} order by id limit 9 for update", f"insert into d select * from {table} x where {test}",
        f"with gone as (delete from {table} x where {test} returning k) select id from c where k in (select k from gone)")


@form
def subquery_in_join(chance):
    t, other = chance.choice("xy"), chance.choice("xy")
    test = chance.pick(f"{t}.g in (select g from d)", f"exists (select from d where g = {t}.g and h <= {other}.h)",
                       f"exists (select from {chance.relation()} where k < {t}.h and id < {other}.k)")
    kind = chance.pick("inner", "inner", "left", "left", "full")
    return (f"select x.id, y.id from c x {kind} join {item(chance)} y on {link(chance, 'x', 'y')} and {chance.maybe('not ', 0.3)}{test}"
            + chance.maybe(" for update of x", 0.2 * (kind != "full")))


@form
def narrow_subquery(chance):
    restriction = f"i.{chance.pick('id', 'id', 'u', 'k')} = {chance.randrange(200)}"
    comparison = chance.pick("x.id between i.g and i.g + 3", "i.id = x.id", "i.g = y.g", "y.k < i.g and x.h > 1")
    test = f"{chance.maybe('not ', 0.2)}exists (select from {chance.relation()} i where {restriction} and {comparison})"
    return f"select count(*), sum(x.id) from {item(chance)} x left join c y on y.id = x.g where x.id < 200 and ({test}{chance.maybe(' or x.id = 1')})"


@form
def merged_column(chance):
    condition = chance.pick("x.k = y.k", "y.k = x.k and x.h = y.h", "x.id = y.id")
    return f"select x.id, y.id from {item(chance)} x full join {item(chance)} y on {condition} where coalesce(x.k, y.k) = {chance.value('k')}"


@form
def common_table(chance):
    keyword = chance.pick("", "materialized", "not materialized", "not materialized")
    return (f"with c as {keyword} (select * from c where id > 2), t as {keyword} (select * from {chance.relation()} i where {chance.condition('i')})"
            f" select x.id, y.id from t x join {chance.choice('tc')} y on {link(chance, 'x', 'y')} where x.k < 30")


@form
def scalar_function(chance):
    def call():
        arguments = ", ".join(chance.pick("g", "h", "k + 1", "3", "null::int", "(select x.h)") for _ in range(2))
        return f"{chance.pick('plus', 'undeclared', 'strict_or_zero', 'nested_plus', 'either')}({arguments})"

    flag = chance.pick("is_user()", "is_user_as_owner()", "own_zone()", "forbidden()", "calls_forbidden()", "g = first_visible()")
    return f"select id, {call()}, {flag} from {chance.choice('acsw')} x where id < 40 and (id < 20 or {call()} > 9 or {flag})"


@form
def set_function(chance):
    name = chance.pick("a_of", "s_of", "w_of", "s_as_owner", "strict_of", "first_of", "in_of")
    return chance.pick(
        *[f"select t.id, t::text from {name}({chance.pick(chance.value('g'), chance.value('g'), 'null')}) t where id < 99 or {chance.condition('t')}"] * 2,
        f"select c.id, t.id from c {chance.maybe('left ')}join {name}(c.h) t on {chance.condition('t')} where c.id < 19",
        f"select id, (select count(*) from {name}(c.h)) from c", "select c.id, t.* from c, totals(c.g) t where c.id < 6",
        "select id from through_function")
