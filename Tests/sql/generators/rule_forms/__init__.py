"""Random statements that reach the optimizer's rules, and the near misses on which a rule must not apply.

Each module of this package has functions that are marked with `@form`, and may add objects with a list `SCHEMA` of statements. A
form takes a `Chance`, and returns a query, a modification, or a `Case`. Each runs in a transaction that is rolled back. The order
of rows is compared if the statement has an outermost ORDER BY, which must then determine it. So must that of a LIMIT.

The relations of `RELATIONS` all have the columns of `COLUMNS`, so a form can use any of them. Only `id` and `k` are never null.
"""

import random
from dataclasses import dataclass

FORMS = []


def form(function):
    FORMS.append(function)
    return function


@dataclass
class Case:
    statement: str
    # The values of $1, $2 and so on, as text or None.
    parameters: tuple = ()
    # Statements that run first, such as SET LOCAL or a write.
    before: tuple = ()


COLUMNS = "id int not null, k int not null, g int, h int, u bigint, v text, n numeric, f float8, flag bool, tags int[], doc jsonb"


def rows(count, salt):
    """`k` has 200 values, `g` 40 and `h` 5. `u` is unique. Equal values of `n` differ in scale, and `f` has NaN and both zeros."""
    return f"""select i, i * {salt} % 200, nullif((i + {salt}) % 41, 40), nullif(i / {salt} % 6, 5),
        case when i % 50 > 0 then {count} - i end, case when i % 31 > 0 then substr('aAbB', 1 + i % 4, 1) || i * {salt} % 97 end,
        case when i % 23 > 0 then round(i % 50, i % 3) end,
        case i % 29 when 0 then null when 1 then 'NaN' when 2 then '-0' else (i % 20)::float8 / 2 end,
        case when i % 67 > 0 then i % 59 = 0 end, case when i % 37 > 0 then array[0, i % 10, 10 + i % 90] end,
        case when i % 43 > 0 then jsonb_build_object('x', i % 60, 'y', jsonb_build_object('z', 'v' || i % 7)) end
        from generate_series(1, {count}) i"""


# `a` and `b` have many indexes, `c` is small, `d` has duplicates and no index, `e` is empty, `p` is partitioned, `s` has policies,
# and `w` is a security barrier view. Some statements run as the role `rules_user`, to which the policies apply. The rows with h = 0
# are hidden in `s` and `w`, so `1 / h` fails if it is evaluated too early.
TABLES = ["a", "b", "c", "d", "e", "p", "s"]
RELATIONS = TABLES + ["w"]
SCHEMA = [
    *(f"create table {name} ({COLUMNS}, primary key (id))" for name in "abces"),
    f"create table d ({COLUMNS})",
    f"create table p ({COLUMNS}, primary key (id)) partition by range (id)",
    "create table p1 partition of p for values from (minvalue) to (200)",
    "create table p2 partition of p for values from (200) to (500)",
    "create table p3 partition of p default",
    *(f"insert into {name} {rows(count, salt)}" for name, count, salt in
      [("a", 1500, 7), ("b", 1200, 11), ("c", 30, 3), ("d", 40, 3), ("d", 20, 3), ("p", 800, 13), ("s", 600, 17)]),
    *(f"create index on {name} ({keys})" for name in "abeps" for keys in ("k", "g, k")),
    *(f"create index on a {keys}" for keys in
      ("(v)", "(lower(v))", "(flag)", "(n)", "(f)", "(h, u)", "using gin (tags)", "using gin (doc)")),
    *(f"create index on b {keys}" for keys in
      ("(h desc nulls last, v)", "(v) where flag", "(n) where g is not null", "((k + h))", "using gin (doc jsonb_path_ops)")),
    *(f"create unique index on {name} (u)" for name in "bc"),
    "alter table s enable row level security",
    "create policy low on s using (g < 20)",
    "create policy listed on s using (k in (select k from c))",
    "create policy nonzero on s as restrictive using (h <> 0)",
    "create view w with (security_barrier) as select * from b where h <> 0",
]

LIMITS = {"id": 700, "k": 200, "g": 41, "h": 6, "u": 700, "n": 50, "f": 10}


class Chance(random.Random):
    def pick(self, *choices):
        return self.choice(choices)

    def maybe(self, text, probability=0.5):
        return text if self.random() < probability else ""

    def relation(self):
        """Any relation, but mostly a large one. All but `d` have a unique `id`."""
        return self.choice("aaabbbcdeppssw")

    def value(self, column):
        """A literal that the column probably has, or sometimes NULL."""
        if self.random() < 0.03:
            return "null"
        if column == "v":
            return f"'{self.choice('aAbB')}{self.randrange(97)}'"
        return str(self.randrange(LIMITS[column]))

    def condition(self, alias, depth=1):
        """A condition on one relation. It need not be strict or selective."""
        if depth and self.random() < 0.3:
            left, right = self.condition(alias, depth - 1), self.condition(alias, depth - 1)
            return f"{self.maybe('not ', 0.15)}({left} {self.pick('or', 'or', 'and')} {right})"
        column = self.pick("id", "k", "k", "g", "g", "h", "u", "v", "n", "f")
        name, first, second = f"{alias}.{column}", self.value(column), self.value(column)
        return self.pick(
            *[f"{name} = {first}"] * 4, f"{name} {self.pick('<', '<=', '>', '>=', '<>')} {first}", f"{name} in ({first}, {second})",
            f"{name} between {first} and {second}", f"{name} is {self.maybe('not ', 0.3)}null", f"coalesce({name}, {first}) = {first}",
            f"{name} is {self.maybe('not ')}distinct from {first}", f"{alias}.flag{self.pick('', ' is true', ' is not false')}")
