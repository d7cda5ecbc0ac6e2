"""Long lists of literals: IN, ARRAY and VALUES, with mixed forms, casts, and sometimes one item that is invalid or no literal.

Each statement is preceded by one of the same shape with other values, whose plan it may therefore get.
"""

from . import Case, form

SCHEMA = [
    "create type listed_mood as enum ('sad', 'ok', 'glad')",
    "create domain listed_count as int check (value >= 0)",
    """create table listed (i2 smallint, i8 bigint, n numeric(6, 2), f float4, v varchar(3), c char(3), t text, d date, at timestamp(0),
        span interval minute, u uuid, doc jsonb, flag bool, mood listed_mood, counted listed_count, tags int[], fixed int default 7)""",
]


def integer(chance):
    return str(chance.randrange(300))


def decimal(chance):
    return f"{chance.randrange(60)}.{chance.pick('0', '5', '50', '005')}"


def word(chance):
    return f"'{chance.choice('aAbB')}{chance.randrange(97)}{chance.maybe('  ', 0.1)}'"


def day(chance):
    return f"'2024-0{chance.randrange(1, 10)}-1{chance.randrange(10)}{chance.maybe(' 01:02:03.6')}'"


def quoted(make):
    return lambda chance: f"'{make(chance)}'"


def cast(make, *types):
    return lambda chance: make(chance) + "".join(f"::{name}" for name in types)


def one_of(*texts):
    return lambda chance: chance.choice(texts)


NUMBERS = [integer, integer, decimal, quoted(integer), lambda chance: f"-{integer(chance)}", lambda chance: f"- {integer(chance)}",
           cast(integer, "bigint"), cast(decimal, "int"), cast(quoted(decimal), "numeric(3, 1)"), cast(decimal, "float8", "int2")]
TEXTS = [word, word, cast(word, "text"), cast(word, "varchar(2)"), cast(word, "char(4)"), cast(integer, "text")]
DAYS = [day, day, cast(day, "date"), cast(day, "timestamp"), lambda chance: f"date {day(chance)}"]
# These change the type of the list, fail, or are no literals.
RARE = one_of("3000000000", "99999999999999999999", "'x'", "'long text'", "1e2", "(1 + 1)", "true", "'epoch'", "null::int")
COLUMNS = {
    "i2": NUMBERS, "i8": NUMBERS, "n": NUMBERS, "f": NUMBERS, "counted": NUMBERS[:4], "fixed": [integer, one_of("default")],
    "v": TEXTS, "c": TEXTS, "t": TEXTS + [integer], "d": DAYS, "at": DAYS, "flag": [one_of("true", "false"), one_of("'t'", "'no'")],
    "span": [quoted(integer), one_of("'1 day 2 hours 3 seconds'", "'1:02'"), cast(quoted(integer), "interval hour")],
    "u": [lambda chance: f"'{chance.getrandbits(128):032x}'"], "doc": [quoted(decimal), one_of("'{\"a\": [1]}'", "'\"it''s\"'")],
    "mood": [one_of("'sad'", "'glad'"), cast(one_of("'ok'"), "listed_mood")], "tags": [one_of("'{1,2}'", "'{}'")],
}
# The OID of an enum differs between servers.
RETURNED = ", ".join(name + "::text" * (name == "mood") for name in COLUMNS)


def makers(chance, kinds, count):
    """Returns one function for each item of a list. Most lists have one or two forms."""
    forms = chance.choices(kinds, k=chance.pick(1, 1, 2, 3)) + [one_of("null")] * (chance.random() < 0.3)
    items = chance.choices(forms, k=count)
    if chance.random() < 0.08:
        items[chance.randrange(count)] = RARE
    return items


def twice(statement):
    """An error of the first statement must not end the transaction, so a block catches it."""
    return Case(statement(), before=(f"do $block$ begin execute $text${statement()}$text$; exception when others then end $block$",))


@form
def long_lists(chance):
    table, (column, kinds) = chance.relation(), chance.pick(*[(name, NUMBERS) for name in ("id", "k", "u", "n", "f")], ("v", TEXTS))
    items = makers(chance, kinds, chance.pick(7, 8, 12, 70))
    element = chance.pick("text", "varchar(2)") if column == "v" else chance.pick("bigint", "numeric(4, 1)")
    test = chance.pick("in ({})", "in ({})", "not in ({})", "= any (array[{}])", f"<> all (array[{{}}]::{element}[])")
    shape = chance.pick("select id from {0} where {1}", "select id from {0} where {1}", "select {1}, count(*) from {0} group by {1}")
    return twice(lambda: shape.format(table, f"{column} {test.format(', '.join(make(chance) for make in items))}"))


@form
def lists_bound_repeatedly(chance):
    """BETWEEN binds its operand several times, so the copies of a list can exceed the memory for parameters."""
    table, count = chance.relation(), chance.pick(8, chance.randrange(1_000, 2_500))

    def statement():
        first = chance.pick(1, 7_000)
        items = ", ".join(map(str, range(first, first + count)))
        return f"select (id::numeric in ({items})) between symmetric true and true from {table} where id = 5"

    return twice(statement)


@form
def long_arrays(chance):
    kinds = chance.choice([*COLUMNS.values(), [cast(one_of("'{1,2}'", "'{3,4}'"), "text", "int[]")], [one_of("null::text::int[]")]])
    items = makers(chance, [make for make in kinds if make(chance) != "default"], chance.pick(7, 8, 20))
    return twice(lambda: f"select a::text, array_dims(a) from (select array[{', '.join(make(chance) for make in items)}] a) s")


@form
def long_values(chance):
    names, count = chance.sample(sorted(COLUMNS), chance.pick(1, 2, 4)), chance.pick(7, 8, 20)
    rows = list(zip(*(makers(chance, COLUMNS[name], count) for name in names)))
    shown = ", ".join(f"column{number}" + "::text" * (name == "mood") for number, name in enumerate(names, 1))
    shape = chance.pick(f"insert into listed ({', '.join(names)}) values {{}} returning {RETURNED}", f"select {shown} from (values {{}}) v",
                        "select count(*), min(column1::text) from (values {}) v")
    return twice(lambda: shape.format(", ".join(f"({', '.join(make(chance) for make in row)})" for row in rows)))
