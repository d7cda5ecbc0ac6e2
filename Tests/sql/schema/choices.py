"""The random choices from which operations build their statements."""

import itertools
import re

from .catalog import Column, unqualified

FEATURES = (
    "columns", "column types", "rich types", "partitions", "inheritance", "foreign keys", "unique", "exclusion", "checks", "deferral",
    "indexes", "generated", "sequences", "domains", "enums", "composites", "views", "materialized views", "triggers", "routines",
    "policies", "roles", "schemas", "renames", "drops", "temporary", "truncate", "copy", "merge", "upserts", "prepared", "cursors",
    "transactions", "savepoints", "isolation", "volatile", "publications", "slots", "maintenance", "colocation", "row API",
    "extended protocol", "sharding", "many rows", "large values", "nested types", "stored code", "alternating sessions",
    "namesakes", "collations", "unlogged")
ROLES = ("u1", "u2")

# The values of each family of types, in ascending order. They are few, so that keys collide and conditions match.
VALUES = {
    "integer": ("0", "1", "2", "3", "4", "5"),
    "numeric": ("0", "1", "2", "2.50", "3", "4"),
    "text": ("'1'", "'2'", "'3'", "'B'", "'a'", "'longer'"),
    "boolean": ("false", "true"),
    "date": ("'2020-01-01'", "'2020-01-02'", "'2021-06-01'"),
    "integer[]": ("'{}'", "'{1}'", "'{1,2}'", "'{2,3}'"),
    "int4range": ("'empty'", "'[0,2)'", "'[1,3)'", "'[3,4)'", "'[4,9)'"),
    "double precision": ("'-0'", "0", "1", "2.5", "'NaN'"),
    "timestamp with time zone": ("'2020-01-01 00:00+00'", "'2020-01-02 12:00+00'", "'infinity'"),
    "bytea": ("'1'", "'a'", "'longer'"),
    "cube": ("'(0,0),(2,2)'", "'(1,1)'", "'(1,1),(3,1)'", "'(2,-1)'", "'(5e9,5),(4,4)'"),
    "point": ("'(0,0)'", "'(1,1)'", "'(2.5,-1)'"),
    "polygon": ("'((0,0))'", "'((0,0),(2,0),(0,2))'", "'((1,1),(3,1),(3,-2))'"),
    "jsonb": ("'1'", "'[1, 2]'", "'{\"k\": 1}'", "'{\"k\": 2}'"),
}
FAMILIES = {"smallint": "integer", "bigint": "integer", "int": "integer", "character varying": "text", "varchar": "text", "character": "text"}
# The other families whose columns can refer to a column of a family.
REFERRING = {"numeric": ("integer",), "double precision": ("integer", "numeric"), "date": ("timestamp with time zone",), "timestamp with time zone": ("date",)}
# The types of a referenced and a referencing column that have different representations, or are arrays.
COMPARABLE_TYPES = (
    ("character(3)", "text"), ("character(3)", "varchar(10)"), ("text", "character(3)"), ("varchar(10)", "character(3)"),
    ("numeric", "int"), ("double precision", "numeric"), ("double precision", "bigint"),
    ("date", "timestamp with time zone"), ("timestamp with time zone", "date"), ("integer[]", "integer[]"))
PLAIN_TYPES = ("int", "int", "bigint", "smallint", "text", "varchar(3)", "varchar(10)", "numeric", "numeric(4,1)")
RICH_TYPES = ("boolean", "date", "integer[]", "int4range", "jsonb", "double precision", "timestamp with time zone", "bytea", "char(3)")
GEOMETRIC_TYPES = ("cube", "cube", "cube", "point", "polygon")

COLLATIONS = ('"C"', '"POSIX"', '"und-x-icu"')


class Inapplicable(Exception):
    """The catalog has no object to which the operation applies."""


class Choices:
    """The state of the generation of one program. `catalog`, `in_transaction` and `savepoints` describe its session in PostgreSQL."""

    def __init__(self, random, features):
        self.random = random
        self.features = features
        self.catalog = None
        self.in_transaction = False
        self.savepoints = []
        # The statements that read or wrote rows successfully.
        self.history = []
        # The names of the relation that was chosen last, and of the one in which another session holds locks.
        self.focus = None
        self.contested = None
        # The last condition on each relation.
        self._conditions = {}
        self._numbers = itertools.count(1)

    # -- general choices

    def has(self, feature):
        return feature in self.features

    def chance(self, probability, *features):
        """Returns true with this probability, provided that the program has all the features."""
        return self.features.issuperset(features) and self.random.random() < probability

    def maybe(self, text, probability=0.5, *features):
        return text if self.chance(probability, *features) else ""

    def pick(self, options):
        options = list(options)
        if not options:
            raise Inapplicable
        return self.random.choice(options)

    def one(self, *options):
        return self.pick(options)

    def some(self, options, most=2):
        options = list(options)
        if not options:
            raise Inapplicable
        return self.random.sample(options, min(len(options), self.one(1, self.random.randint(1, most))))

    def number(self):
        return next(self._numbers)

    def name(self, prefix):
        """Returns the first unused name, which is often that of a dropped or renamed object."""
        used = self.catalog.names()
        return next(name for number in itertools.count(1) if (name := f"{prefix}{number}") not in used)

    def constraint_name(self):
        """Returns a name that another constraint occasionally has too."""
        return f"k{self.random.randint(1, 20)}"

    def qualified_name(self, prefix):
        schema = f"{self.pick(self.catalog.schemas)}." if self.catalog.schemas and self.chance(0.4) else ""
        return schema + self.name_or_namesake(prefix)

    def name_or_namesake(self, prefix):
        """Sometimes returns the name of an existing object. In another schema, the new one can then hide it from cached plans."""
        taken = sorted(name for name in self.catalog.names() if re.fullmatch(rf"{prefix}\d+", name))
        return self.pick(taken) if taken and self.chance(0.25, "namesakes") else self.name(prefix)

    def role(self):
        return self.pick(ROLES)

    # -- objects

    def relation(self, kinds="rp", where=lambda relation: True):
        """Prefers the previous relation and its relatives, because faults need several steps that concern the same objects."""
        candidates = [relation for relation in self.catalog.of_kind(kinds) if where(relation)]
        focus = next((relation for relation in self.catalog.relations if relation.name == (self.contested or self.focus)), None)
        if focus and self.contested and self.chance(0.5):
            candidates = [other for other in candidates if other is focus] or candidates
        elif focus and self.chance(0.7):
            relatives = [other for other in candidates if other.mentions(focus) or focus.mentions(other)]
            candidates = [other for other in candidates if other is focus] * max(len(relatives), 1) + relatives or candidates
        chosen = self.pick(candidates)
        self.focus = chosen.name
        return chosen

    def only(self, relation):
        has_children = any(relation.name in other.parents for other in self.catalog.relations)
        return self.maybe("only ", 0.15 if has_children else 0.02) + relation.name

    def routines(self, prefix):
        return [name for name in self.catalog.routines if unqualified(name).startswith(prefix)]

    def collation(self, type_name):
        return self.maybe(f" collate {self.pick(COLLATIONS)}", 0.4, "collations") if self.family(type_name) == "text" else ""

    def user_type(self, kind):
        return self.pick(one for one in self.catalog.types.values() if one.kind == kind)

    def type(self):
        if self.catalog.types and self.chance(0.4):
            return self.pick(self.catalog.types) + self.maybe("[]", 0.25, "nested types")
        if (tables := self.catalog.of_kind("rv")) and self.chance(0.08, "nested types"):
            return self.pick(tables).name
        if self.chance(0.3, "geometry"):
            return self.pick(GEOMETRIC_TYPES)
        return self.pick(RICH_TYPES if self.chance(0.4, "rich types") else PLAIN_TYPES)

    # -- values and expressions

    def family(self, type_name):
        """Returns a key of VALUES, or the name of an enum or a composite type."""
        if (user_type := self.catalog.types.get(type_name)) and user_type.base:
            return self.family(user_type.base)
        name = type_name.partition("(")[0]
        return FAMILIES.get(name, name)

    def of_family(self, columns, *families):
        return [column for column in columns if self.family(column.type) in families]

    def values(self, type_name):
        family = self.family(type_name)
        user_type = self.catalog.types.get(family)
        if relation := next((one for one in self.catalog.relations if one.name == family), None):
            return [f"'({first}{',' * (len(relation.columns) + relation.has_trail - 1)})'" for first in "123"]
        if family not in VALUES and family.endswith("[]"):
            elements = [value.strip("'") for value in self.values(family.removesuffix("[]")) if '"' not in value][:2]
            return ["'{}'", *(f"'{{\"{element}\"}}'" for element in elements)]
        if user_type is None:
            return VALUES.get(family, ("null",))
        if user_type.kind == "e":
            return [f"'{label}'" for label in user_type.labels]
        return [f"'({','.join(digit * len(user_type.attributes))})'" for digit in "123"]

    def constant(self, column):
        return self.pick(self.values(column.type))

    def typed_constant(self, column):
        return f"{self.constant(column)}::{self.family(column.type)}"

    def value(self, column):
        """Returns an expression without column references, to be stored in the column."""
        if not column.is_required and self.chance(0.12):
            return "null"
        if self.family(column.type) == "integer" and self.chance(0.12, "volatile"):
            return f"tester.tick({self.constant(column)})"
        if column.type == "text" and self.chance(0.15, "large values"):
            return f"tester.large({self.one(1, 2)})"
        if column.type == "text" and self.chance(0.3, "medium values"):
            return f"tester.medium({self.one(1, 2, 3, 4)})"
        # A foreign key to `char` takes this for the same value as 'a'.
        if self.family(column.type) == "text" and self.chance(0.08, "foreign keys"):
            return "'a '"
        return self.constant(column)

    def expression(self, columns):
        """Returns an immutable expression as a Column, whose name is the expression's text."""
        column = self.pick(self.of_family(columns, "integer", "text"))
        if self.family(column.type) == "text":
            return self.one(Column(f"upper({column.name})", "text"), Column(f"length({column.name})", "int"))
        if (functions := self.routines("im")) and self.chance(0.5):
            return Column(f"{self.pick(functions)}({column.name})", "int")
        other = self.pick(self.of_family(columns, "integer"))
        return Column(self.one(f"({column.name} + 1)", f"({column.name} % 3)", f"({column.name} + {other.name})", f"tester.twice({column.name})",
                               f"coalesce({column.name}, 0)"), "int")

    def predicate(self, columns, prefix="", mostly_true=False):
        """Returns an immutable condition. `prefix` qualifies the columns."""
        column = self.pick(columns)
        name = prefix + column.name
        if (functions := self.routines("im")) and self.of_family([column], "integer") and self.chance(0.2):
            return f"{self.pick(functions)}({name}) <> {self.constant(column)}"
        if self.chance(0.12):
            return f"{name} is not null" if mostly_true else f"{name} is {self.maybe('not ')}null"
        if not mostly_true and (condition := self.geometric_condition(column, name)):
            return condition
        operator = self.one("<>", "<>", "<>", "<=", ">=") if mostly_true else self.one("=", "=", "<>", "<", ">=")
        if not mostly_true and self.of_family([column], "integer[]", "int4range", "jsonb"):
            operator = "@>"
        text = f"{name} {operator} {self.typed_constant(column) if self.family(column.type) not in ('integer', 'text') else self.constant(column)}"
        if self.chance(0.15):
            return f"({text} {self.one('or', 'or', 'and')} {self.predicate(columns, prefix, mostly_true)})"
        return text

    def geometric_condition(self, column, name):
        """Returns a condition on a shape, or on the place for a number that `on_earth` gives. Returns None for the usual conditions."""
        family = self.family(column.type)
        if family == "integer" and self.chance(0.2, "geometry"):
            return f"earth_box({on_earth(self.constant(column))}, {self.one(1, 200000)}) @> {on_earth(name)}"
        if family == "cube" and self.chance(0.7):
            return f"{name} {self.one('@>', '<@', '&&')} {self.typed_constant(column)}"
        if family in ("point", "polygon"):
            point = f"{self.pick(VALUES['point'])}::point"
            return f"{name} @> {point}" if family == "polygon" else self.one(f"{name} ~= {point}", f"{name} <-> {point} < 2")
        return None

    def where(self, relation):
        """Returns a WHERE clause or nothing. Statements often repeat a clause, so that they meet at the same rows."""
        if relation.name in self._conditions and self.chance(0.8 if self.contested else 0.25):
            return self._conditions[relation.name]
        if relation.keys() and self.chance(0.6):
            clause = " where " + " and ".join(f"{column.name} = {self.constant(column)}" for column in self.pick(relation.keys()))
        else:
            clause = self.maybe(f" where {self.predicate(relation.columns)}", 0.8)
        self._conditions[relation.name] = clause
        return clause


def on_earth(number):
    return f"ll_to_earth({number}, 7)"


def listed(columns):
    return ", ".join(column.name for column in columns)
