"""Conditions that select parts of indexes: nulls, Booleans, patterns, ORs, several lists, skipped columns and inverted indexes."""

from . import COLUMNS, Case, form, rows

# `x` has the kinds of index that the common tables lack, and a primary key of two columns.
SCHEMA = [
    "create extension if not exists pg_trgm",
    f"create table x ({COLUMNS}, name text, words tsvector, span int4range, primary key (k, id))",
    f"insert into x {rows(1500, 7)}",
    "update x set name = v || ' row' || k % 30 || ' Zoë' || g % 7, words = to_tsvector('simple', 'all w' || k || ' g' || g || ' h' || h),"
    " span = int4range(id, id + g), doc = case id % 9 when 0 then jsonb_build_array(doc) when 1 then doc || '{\"x\": [1, 2.0, null]}' else doc end",
    *(f"create index on x {keys}" for keys in
      ("(h desc, g nulls first, u desc nulls last)", "(flag, v)", "using hash (n)", "(f) where g in (1, 2, 3)", "(f) where k > 190 or not flag",
       "(id) where h <> 2 and v is not null", "((g > 37))", "using gist (name gist_trgm_ops)", "using gin (words, tags)", "using gin (doc)",
       "using gist (span)")),
    "create unique index on x (u)",
]


def statement(chance, table, condition):
    """Reads, locks or changes the matching rows, sometimes after the transaction has changed their entries."""
    before = chance.pick((), (), ("set local enable_seqscan = off",))
    order = chance.pick("k, id", "g, k, id", "g desc, k desc, id desc", "h, u, id", "h desc, g nulls first, u desc nulls last, id", "id desc")
    choices = [f"select id, v from {table} t where {condition}"] * 3 + [
        f"select count(*), sum(k) from {table} t where {condition}", f"select id from {table} t where {condition} order by {order} limit 9"]
    if table in "abpx":
        choices.append(chance.pick(
            f"update {table} t set k = k + 1, g = g + 1, h = h + 1, tags = tags || 3 where {condition} returning id, k, g",
            f"delete from {table} t where {condition} returning id", f"select id from {table} t where {condition} for update"))
        if chance.random() < 0.15:
            before += (f"update {table} set g = h, h = null, tags = tags[2:] where k < 6",)
    return Case(chance.choice(choices), before=before)


def table(chance):
    return chance.pick("x", "x", chance.relation(), chance.relation(), chance.relation())


def narrow(chance, column=None):
    column = column or chance.pick("id", "k", "g", "u", "v", "n")
    value = chance.value(column)
    wider = f"{column} between {value} and {value} + 2" if column != "v" and value != "null" else f"{column} = {value}"
    return chance.pick(f"{column} = {value}", f"{value} = {column}", f"{column} in ({value}, {chance.value(column)})", wider, f"{column} is null")


@form
def nulls(chance):
    column = chance.pick("g", "h", "u", "v", "f", "n", "id", "flag")
    test = chance.pick(f"{column} is null", f"{column} is not null", f"not {column} is null", f"({column}, g) is null",
                       f"u is not distinct from {chance.pick('null', '7', '(select max(u) from e)')}", "u > 1400", "g < 2", "g >= 38", "u < 20")
    return statement(chance, table(chance), test + chance.maybe(" and " + narrow(chance, chance.pick("h", "g"))))


@form
def booleans(chance):
    test = chance.pick("flag", "not flag", "flag is true", "flag is false", "flag is not false", "flag is not true", "flag is unknown",
                       "flag <> false", "not (flag = false)", "g > 37", "(g > 37) is not false", "not g > 37")
    return statement(chance, chance.choice("aabx"), test + chance.maybe(" and " + chance.condition("t")))


@form
def patterns(chance):
    start = chance.choice("aAbB") + str(chance.randrange(10))
    test = chance.pick("v ~ '^{}'", "v ~ '^{}1?'", "v ~ '^{}*'", "v ~ '^{}|7$'", "v ~* '^{}'", "v ~ '^({}.*)$'", "v ~ '^({})?'", "v ~ '^{}\\d'",
                       "v ~ '^{}{{0}}'", "v ~ '^({})?(.*)$'", "v similar to '{}%'", "starts_with(v, '{}')", "v ^@ '{}'", "v like '{}\\1%'",
                       "lower(v) like '{}_'", "starts_with('{}1', v)", "v !~ '^{}'", "(v like '{}%' or v like 'b7%')")
    return statement(chance, "a", test.format(start))


@form
def equal_keys(chance):
    columns = chance.pick(["id"], ["k"], ["n"], ["v"], ["g", "k"], ["h", "g"], ["k", "h"], ["h", "u"])
    keys = [[chance.value(column) for column in columns] for _ in range(chance.pick(2, 3, 30))]
    keys.append(keys[0])
    branches = [" and ".join(f"{c} = {v}" for c, v in zip(columns, key)) + chance.maybe(" and f < 5", 0.1) for key in keys]
    listed = f"({', '.join(columns)}) in ({', '.join('(' + ', '.join(key) + ')' for key in keys)})"
    return statement(chance, table(chance), chance.pick(listed, " or ".join(branches) + chance.maybe(" or k = g", 0.1)))


@form
def several_lists(chance):
    def values(column):
        large = "any (array(select generate_series(0, 190)))"
        return f"{column} = {large}" if chance.random() < 0.3 else f"{column} in ({', '.join(chance.value(column) for _ in range(4))})"
    return statement(chance, table(chance), " and ".join(map(values, chance.pick("gk", "hg", "hgu", "hu", ["k", "id"]))))


@form
def alternatives(chance):
    column = chance.pick(None, None, "id", "k", "g")
    branches = [narrow(chance, column) + chance.maybe(" and " + chance.condition("t"), 0.3) for _ in range(chance.pick(2, 2, 4))]
    extra = chance.pick("", "", "", " or tags @> '{33}'", " or doc @> '{\"x\": 4}'", " or flag", " or tags @> '{}'", " or k + id = 8")
    return statement(chance, table(chance), f"({' or '.join(branches)}{extra})" + chance.maybe(" and " + chance.condition("t"), 0.4))


@form
def alternatives_with_outer_values(chance):
    test = chance.pick("t.id = c.u or t.k = c.g", "t.k = c.h or t.k = c.g", "t.id < c.h or t.id = c.u", "t.u is not distinct from c.h")
    name = table(chance)
    return chance.pick(f"select c.id, t.id from c {chance.maybe('left')} join {name} t on {test}",
                       f"select c.id, (select sum(t.id) from {name} t where {test}) from c")


@form
def keyset_page(chance):
    columns = chance.pick(["g", "k"], ["h", "u"], ["k", "id"], ["h", "g", "u"], ["g", "k", "id"])
    values, symbol = [chance.value(column) for column in columns], chance.pick(">", "<", ">=", "<=")
    written = f"{columns[-1]} {symbol} {values[-1]}"
    for column, value in reversed(list(zip(columns, values))[:-1]):
        written = f"{column} {symbol[0]} {value} or ({column} = {value} and ({written}))"
    near_miss = f"{columns[0]} >= {values[0]} and ({columns[0]} > {chance.value(columns[0])} or {columns[1]} > {values[1]})"
    test = chance.pick(written, written, f"({', '.join(columns)}) {symbol} ({', '.join(values)})", near_miss)
    direction = " desc" if "<" in symbol else ""
    return f"select id from {table(chance)} where {test} order by {', '.join(c + direction for c in columns + ['id'])} limit 12"


@form
def intersection(chance):
    tests = [f"g between {chance.randrange(4)} and 4", f"k < {chance.randrange(8, 25)}", f"f = {chance.value('f')}", "n < 5", "(v = 'a1' or u < 90)"]
    return statement(chance, chance.choice("aaabps"), " and ".join(chance.sample(tests, chance.pick(2, 3))))


@form
def skipped_column(chance):
    name, column = chance.pick(("a", "u"), ("b", "v"), ("x", "g"), ("x", "v"), ("x", "id"))
    return statement(chance, name, narrow(chance, column) + chance.maybe(" and " + chance.condition("t"), 0.3))


@form
def partial_index(chance):
    tests = ["g = 2", "g in (1, 3)", "g in (3, 4)", "(g = 1 or g = 3)", "g not in (1, 2, 3)", "g in (1, null)", "k >= 190", "k > 195", "not k <= 190",
             "flag is not true", "flag = false", "h not in (1, 2) and v like '%1'", "h > 2 and length(v) = 2", "h >= 2 and v > 'a'",
             "h = 1 and coalesce(v, 'a') = 'a'", "h = 1 and v <> all ('{}')", "h is distinct from 2 and v > 'a'"]
    return statement(chance, "x", f"{chance.choice(tests)} and {chance.pick('f = 3', 'f < 1', 'id < 99')}")


@form
def inverted(chance):
    k, g, d = chance.randrange(200), chance.randrange(40), chance.randrange(10)
    queries = [f"all & w{k}", f"h1 & g{g} & all", f"(h1 | h2) & g{g}", f"w{d}:* & g{g}", f"w:* & g{d}:*", f"(w{k} & all) | (g{g} & !h1)", "all & h2"]
    tests = [f"tags @> '{{0, {d}, {10 + g}}}'", f"tags @> '{{0, {d}}}'", f"tags && '{{{d}, {k}}}'", f"name ilike '%row{d} zoë{g % 7}%'",
             f"name % 'a{g} row{d}'", f"name like any ('{{%row2{d}%, b{g}%, null}}')", f"span && int4range({k}, {k + d})",
             *(f"words @@ '{query}'" for query in queries)]
    return statement(chance, "x", chance.pick(" and ", " or ").join(chance.sample(tests, chance.pick(1, 1, 2))))


@form
def json_path(chance):
    tests = ["@.x == 2", "@.x[*] == 1", "@.x == null", "7.0 == @.x", '@.y.z == "v3"', '@.*.z == "v3"', "@.x != 2", "!(@.x == 2)", "@.x.size() == 3",
             'exists(@.y ? (@.z == "v1"))', "exists(@.x)", "(@.x == 2) is unknown", "@[0].x == 9", "@.x + 1 == 3", '@.** == "v2"']
    test, mode = chance.pick(" && ", " || ").join(chance.sample(tests, chance.pick(1, 2))), chance.maybe("strict ", 0.3)
    rooted = test.replace("@.z", "#").replace("@", "$").replace("#", "@.z")
    return f"select id from x where doc {chance.pick('@@', '@?')} '{mode}{chance.pick(rooted, f'$ ? ({test})')}'"


@form
def nearest(chance):
    text = chance.pick(f"'a{chance.randrange(97)} row{chance.randrange(30)}'", "'zoë3 b1'", "'b12'", "'nothing'", "''")
    distance = chance.pick("name <-> {}", "{} <-> name", "name <->> {}", "{} <<<-> name", "name <<-> {}").format(text)
    return (f"select {distance} from x {chance.pick('', '', 'where id % 200 = 31', 'where f < 8')} "
            f"order by {distance} {chance.pick('', '', '', ', id', 'desc', 'nulls first')} limit {chance.pick(1, 9)}")
