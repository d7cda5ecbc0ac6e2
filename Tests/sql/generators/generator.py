"""Generates random statements whose results do not depend on the plan."""

import random
import re

import grammar
import scalar_forms
from collation_forms import CollationForms
from grammar import NUMBERS, ORDERED, TYPES
from partition_forms import PartitionForms
from query_forms import QueryForms
from range_forms import RangeForms
from script_forms import ScriptForms
from security_forms import SecurityForms

TABLES = ("t1", "t2", "t3")
ROWS = 12
# Types whose equal values are also spelled alike. Otherwise it depends on the plan which of 1.0 and 1.00 represents a group.
EXACT = ["bool", "int2", "int4", "int8", "text", "bytea", "date", "time", "timestamp", "timestamptz", "uuid", "ints", "texts"]


class Generator(RangeForms, CollationForms, PartitionForms, SecurityForms, QueryForms, ScriptForms):
    rows = ROWS

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.pick = self.random.choice
        self.aliases = []
        self.forms = {name[5:]: getattr(self, name) for name in dir(self) if name.startswith("form_")}

    def schema(self):
        """Returns the statements that create and fill the tables, and those that index them."""
        columns = ", ".join(f"c_{name} {sql}" for name, (sql, _) in TYPES.items())
        tables, indexes = [], []
        for table in TABLES:
            rows = (f"({row}, {', '.join(self.stored(name, table) for name in TYPES)})" for row in range(1, self.rows + 1))
            tables += [f"create table {table} (id integer {'' if table == 't3' else 'primary key'}, {columns})",
                       f"insert into {table} values {', '.join(rows)}"]
            for name in ORDERED:
                second = self.pick(["", f", c_{self.pick(ORDERED)}", f", c_{self.pick(ORDERED)} desc"])
                indexes.append(f"create index on {table} (c_{name} {self.pick(['', 'desc', 'nulls first'])}{second})")
        tables += [statement for name in dir(self) if name.startswith("setup_") for statement in getattr(self, name)()]
        return tables, indexes

    def statement(self):
        """Returns the name of a form and a statement of that form. Half of the statements are plain expressions."""
        self.aliases = []
        name = self.pick(["expression", "nested", "nested", "special_type"]) if self.random.random() < 0.5 else self.pick(sorted(self.forms))
        return name, self.forms[name]()

    # -- expressions

    def literal(self, kind):
        sql, values = TYPES[kind]
        return f"null::{sql}" if self.random.random() < 0.08 else f"'{self.pick(values)}'::{sql}"

    def stored(self, kind, table):
        """Returns a value for a row of a table."""
        return self.literal(kind)

    def column(self, kind):
        return f"{self.pick(self.aliases)}.c_{kind}"

    def expression(self, kind, depth):
        value = self.uncollated_expression(kind, depth)
        is_collated = self.collation and kind in ("text", "varchar", "char", "texts") and self.random.random() < 0.4
        return f"({value} collate {self.collation})" if is_collated else value

    def uncollated_expression(self, kind, depth):
        if depth <= 0 or self.random.random() < 0.15:
            if self.aliases and self.random.random() < 0.75:
                return self.column(kind)
            return self.literal(kind)
        if kind == "bool" and self.random.random() < 0.4:
            return f"({self.fill(self.pick(grammar.PREDICATES), depth - 1, self.pick(ORDERED))})"
        generic = grammar.GENERIC + (grammar.GENERIC_ORDERED if kind in ORDERED else [])
        return f"({self.fill(self.pick(generic if self.random.random() < 0.1 else grammar.TEMPLATES[kind]), depth - 1, kind)})"

    def fill(self, template, depth=0, same=None):
        groups = {"any": list(TYPES), "ordered": ORDERED, "exact": EXACT, "number": NUMBERS, "same": [same]}

        def replace(match):
            name = match[1]
            if name in grammar.CHOICES:
                choice = self.pick(grammar.CHOICES[name])
                return f"({choice})" if name == "small" else choice
            return self.expression(self.pick(groups.get(name, [name])), depth)

        return re.sub(r"<([a-z][a-z0-9]*)>", replace, template)

    def condition(self):
        """Returns a condition that an index can often answer."""
        kind = self.pick(ORDERED)
        other = self.pick(NUMBERS) if kind in NUMBERS and self.random.random() < 0.3 else kind
        column, first, second = self.column(kind), self.literal(other), self.literal(other)
        simple = self.pick([
            f"{column} {self.fill('<comparison>')} {first}", f"{first} {self.fill('<comparison>')} {column}", f"{column} is null",
            f"{column} between {first} and {second}", f"{column} in ({first}, {second})", f"{column} is not null",
            f"{self.pick(self.aliases)}.id {self.fill('<comparison>')} {self.random.randint(0, self.rows)}", self.expression("bool", 1)])
        return f"({simple} {self.pick(['and', 'and', 'or'])} {self.condition()})" if self.random.random() < 0.3 else simple

    def source(self, alias):
        self.aliases.append(alias)
        return f"{self.pick(TABLES)} {alias}"

    def equality(self, left, right):
        kind = self.pick(ORDERED)
        other = self.pick(NUMBERS) if kind in NUMBERS else kind
        return self.pick([f"{left}.c_{kind} = {right}.c_{other}", f"{left}.id = {right}.id", f"{left}.c_int2 = {right}.id"])

    def sort_key(self):
        return f"{self.column(self.pick(ORDERED))} {self.pick(['', 'desc', 'nulls first', 'desc nulls last'])}"

    # -- statements. A result is compared in order only if its statement ends with this comment.

    IN_ORDER = " -- in order"

    def form_expression(self):
        return f"select {self.expression(self.pick(list(TYPES)), 1)}"

    def form_nested(self):
        return f"select {self.expression(self.pick(list(TYPES)), self.random.randint(2, 3))}"

    def form_mixed_types(self):
        """An operand is converted for a comparison, and the result must not show that."""
        source, group = self.source("a"), self.pick([NUMBERS, ["date", "timestamp", "timestamptz"], ["text", "varchar", "char"]])
        left, right = (self.expression(self.pick(group), 0) for _ in range(2))
        return f"select id, nullif({left}, {right}), {left} is distinct from {right}, case {left} when {right} then 1 end from {source}"

    def form_filter(self):
        source = self.source("a")
        return f"select id, {self.fill('<any>', 1)} from {source} where {self.condition()}"

    def form_order(self):
        source = self.source("a")
        limit = self.pick(["", "limit 3", "limit 4 offset 2", "offset 5", "fetch first 2 rows only"])
        return f"select id, {self.fill('<any>')} from {source} where {self.condition()} order by {self.sort_key()}, id {limit}{self.IN_ORDER}"

    def form_join(self):
        text = self.source("a")
        for alias in "bc"[:self.random.randint(1, 2)]:
            other, kind = self.pick(self.aliases), self.pick(["join", "left join", "right join", "full join", "cross join"])
            text += f" {kind} {self.source(alias)}"
            if kind != "cross join":
                text += f" on {self.equality(other, alias)}" + self.pick(["", f" and {self.condition()}"])
        where = self.pick(["", f"where {self.condition()}"])
        return f"select {', '.join(alias + '.id' for alias in self.aliases)}, {self.fill('<any>')} from {text} {where}"

    def form_join_using(self):
        kind, column = self.pick(["", "left", "right", "full"]), f"c_{self.pick(EXACT)}"
        return f"select {column}, a.id, b.id from {self.source('a')} {kind} join {self.source('b')} using ({column})"

    def form_subquery(self):
        outer, inner, kind = self.source("a"), self.source("b"), self.pick(ORDERED[:-2])
        rest = f"from {inner} where {self.pick([self.equality('a', 'b'), self.condition()])}"
        test = self.pick([
            f"exists (select 1 {rest})", f"not exists (select 1 {rest})", f"a.c_{kind} in (select b.c_{kind} {rest})",
            f"a.c_{kind} not in (select b.c_{kind} {rest})", f"a.c_{kind} {self.fill('<comparison>')} all (select b.c_{kind} {rest})",
            f"(a.c_{kind}, a.id) {self.fill('<comparison>')} (select b.c_{kind}, b.id {rest} order by b.id limit 1)",
            f"(select count(*) {rest}) > 1", f"(select b.c_{kind} {rest} order by b.id limit 1) = a.c_{kind}"])
        return self.pick([f"select id, {test} from {outer}", f"select id from {outer} where {test}"])

    def correlation(self, outer, inner):
        """Returns a condition with at least one equality between an outer table and an inner one."""
        parts = [self.equality(*self.random.sample([outer, inner], 2))]
        for _ in range(self.pick([0, 0, 1, 1, 2])):
            parts.append(self.pick([self.equality(outer, inner), self.condition(), f"{inner}.id {self.fill('<comparison>')} {outer}.id"]))
        self.random.shuffle(parts)
        return " and ".join(parts)

    def correlated_rows(self, outer, inner):
        """Returns FROM and WHERE of a correlated subquery. Its table may be joined, or have a subquery of its own."""
        source, further = self.source(inner), ""
        condition = self.correlation(outer, inner)
        choice = self.random.random()
        if choice < 0.15:
            source += f" {self.pick(['join', 'left join'])} {self.pick(TABLES)} {inner}j on {inner}j.id = {inner}.c_int2"
        elif choice < 0.3 and inner == "b":
            further = f" and {self.subquery_test(self.pick([outer, inner]), 'c')}"
        return f"from {source} where {condition}{further}"

    def subquery_test(self, outer, inner):
        rest, kind, other = self.correlated_rows(outer, inner), self.pick(ORDERED[:-2]), self.pick(EXACT[:-2])
        self.aliases.remove(inner)
        comparison, negation = self.fill("<comparison>"), self.pick(["", "not"])
        pair, columns = f"({outer}.c_{kind}, {outer}.c_{other})", f"{inner}.c_{kind}, {inner}.c_{other}"
        return self.pick([
            f"{negation} exists (select 1 {rest} {self.pick(['', '', 'limit 1', 'offset 1'])})",
            f"{outer}.c_{kind} {negation} in (select {inner}.c_{kind} {rest})",
            f"{outer}.c_{kind} {comparison} {self.pick(['any', 'all'])} (select {inner}.c_{kind} {rest})",
            f"{pair} {negation} in (select {columns} {self.pick([rest, f'from {self.pick(TABLES)} {inner}'])})",
            f"{pair} {comparison} (select {columns} {rest} order by {inner}.id limit 1)",
            f"(select count({self.pick(['*', f'{inner}.c_{kind}'])}) {rest}) {comparison} {self.random.randint(0, 2)}"])

    def subquery_value(self, outer, inner):
        rest, column = self.correlated_rows(outer, inner), f"{inner}.c_{self.pick(EXACT[:-2])}"
        self.aliases.remove(inner)
        return self.pick([
            f"(select {self.pick(['count(*)', f'count({column}) + 1', f'sum({inner}.c_int2)', f'min({inner}.id)'])} {rest})",
            f"(select count(*) {rest} having count(*) > 1)", f"(select {column} {rest} order by {inner}.id desc limit 1)",
            f"array(select {column} {rest} order by {inner}.id)"])

    def form_correlated(self):
        source = self.source("a")
        test, guard, value = self.subquery_test("a", "b"), self.condition(), self.subquery_value("a", "b")
        return self.pick([
            f"select id from {source} where {test} or {guard}", f"select id from {source} where not ({guard} and {test})",
            f"select id, {test}, {value} from {source}", f"select id, case when {test} then {value} end from {source} where {guard}",
            f"select a.id, d.id from {source} join {self.pick(TABLES)} d on {self.equality('a', 'd')} where {test}"])

    def form_scalar_subquery(self):
        """The subquery can return several rows. No condition can fail, so 21000 is the only possible error."""
        outer, inner = self.source("a"), self.source("b")
        value = f"(select b.c_{self.pick(list(TYPES))} from {inner} where {self.equality('a', 'b')})"
        return f"select id, {self.pick([value, f'case when a.id % 4 = {self.random.randrange(4)} then {value} end'])} from {outer}"

    def form_lateral(self):
        outer, inner = self.source("a"), self.source("b")
        condition = self.pick([self.condition(), self.correlation("a", "b")])
        query = f"select b.id, {self.fill('<any>')} as v from {inner} where {condition} order by b.id limit 2"
        return f"select a.id, l.* from {outer} {self.pick(['left', ''])} join lateral ({query}) l on true"

    def form_set_operation(self):
        kind, parts = self.pick(EXACT), []
        for _ in range(2):
            self.aliases = []
            source = self.source("a")
            parts.append(f"select {self.column(kind)} from {source} where {self.condition()}")
        return f" {self.pick(['union', 'intersect', 'except'])} {self.pick(['', 'all'])} ".join(parts)

    def aggregate(self):
        call = self.fill(self.pick(grammar.AGGREGATES + grammar.ORDERED_AGGREGATES)).replace("{order}", f"order by {self.sort_key()}, a.id")
        return call + self.pick(["", "", f" filter (where {self.condition()})"])

    def form_aggregate(self):
        source = self.source("a")
        return f"select {self.aggregate()}, {self.aggregate()} from {source} where {self.condition()}"

    def form_group(self):
        source = self.source("a")
        having = self.pick(["", "having count(*) > 1", "having min(id) < 5"])
        return f"select {self.column(self.pick(EXACT))}, {self.aggregate()} from {source} group by 1 {having}"

    def form_distinct(self):
        source = self.source("a")
        return f"select distinct {self.fill('<exact>, <exact>')} from {source}"

    def form_distinct_on(self):
        source = self.source("a")
        key = self.column(self.pick(ORDERED))
        return f"select distinct on ({key}) id from {source} order by {key}, {self.sort_key()}, id{self.IN_ORDER}"

    def form_window(self):
        source = self.source("a")
        call = self.fill(self.pick(grammar.WINDOW_FUNCTIONS + [call for call in grammar.AGGREGATES if "distinct" not in call]))
        partition = self.pick(["", f"partition by {self.column(self.pick(ORDERED))}"])
        return (f"select id, {call} over ({partition} order by {self.sort_key()}, id {self.pick(grammar.FRAMES)}), "
                f"rank() over w, sum(id) over w from {source} window w as (order by {self.sort_key()})")

    def form_common_table(self):
        source = self.source("a")
        return f"with w as (select * from {source} where {self.condition()}) select a.id, b.id from w a join w b on {self.equality('a', 'b')}"

    def form_recursive(self):
        step = self.pick(["n + 1", "n * 2 + 1", "(n + 3) % 7"])
        return (f"with recursive r(n, depth) as (select id, 0 from {self.source('a')} where {self.condition()} "
                f"union {self.pick(['', 'all'])} select {step}, depth + 1 from r where depth < 4) select * from r")

    def form_values(self):
        return self.fill("select * from (values (<same>, <number>), (<same>, <number>), (null, 1)) v", 1, self.pick(list(TYPES)))

    def form_set_function(self):
        source = self.source("a")
        call = self.fill(self.pick(grammar.SET_FUNCTIONS))
        return self.pick([f"select id, {call} from {source}", f"select id, f.* from {source}, {call} with ordinality f"])

    def form_special_type(self):
        return scalar_forms.statement(self.random)

    # Modifications are rolled back by the caller.

    def form_insert(self):
        kind, key = self.pick(list(TYPES)), self.random.randint(1, 2 * self.rows)
        conflict = self.pick(["", "on conflict do nothing", f"on conflict (id) do update set c_{kind} = excluded.c_{kind} where a.id > 3"])
        return f"insert into t1 as a (id, c_{kind}) values ({key}, {self.expression(kind, 1)}) {conflict} returning *"

    def form_update(self):
        target, kind = self.source("a"), self.pick(list(TYPES))
        joined = self.pick(["where", f"from {self.pick(TABLES)} b where a.id = b.id + 1 and"])
        return f"update {target} set c_{kind} = {self.expression(kind, 1)} {joined} {self.condition()} returning a.*"

    def form_correlated_update(self):
        target = self.source("a")
        return f"update {target} set c_text = {self.subquery_value('a', 'b')}::text where {self.subquery_test('a', 'b')} returning a.id"

    def form_merge(self):
        source, kind = self.source("b"), self.pick(list(TYPES))
        insertion = f"insert (id, c_{kind}) values (b.id + {self.rows}, {self.expression(kind, 1)})"
        clauses = [f"when not matched and {self.condition()} then {action}" for action in (insertion, "do nothing")]
        target = self.source("a")
        actions = ("delete", "do nothing", "update set id = -a.id", f"update set c_{kind} = {self.expression(kind, 1)}")
        clauses += [f"when matched and {self.condition()} then {action}" for action in actions]
        chosen = self.random.sample(clauses, self.random.randint(1, 4))
        return f"merge into {target} using {source} on a.id = b.id + {self.random.randint(0, 5)} {' '.join(chosen)}"

    def form_delete(self):
        target, other = self.source("a"), self.source("b")
        return f"delete from {target} using {other} where {self.equality('a', 'b')} and {self.condition()} returning a.id"


class BatchGenerator(Generator):
    """Generates tables and expressions for which FileStore uses its kernels (Docs/Decisions/0098).

    A kernel needs a batch of 16 rows, and declines one that has a value beyond its range. So only t1 has such values.
    """

    rows = 24
    EXTREME = re.compile(r"nan|infinity|\de|^-?(3276.|65536|\d{10,}(\.\d+)?)$", re.IGNORECASE)

    def stored(self, kind, table):
        sql, values = TYPES[kind]
        if table == "t1" or kind not in NUMBERS + ["date", "timestamp", "timestamptz"]:
            return self.literal(kind)
        ordinary = [value for value in values if not self.EXTREME.search(value)]
        return f"null::{sql}" if self.random.random() < 0.08 else f"'{self.pick(ordinary)}'::{sql}"

    def statement(self):
        """Half of the statements compute an expression for all rows of a table."""
        self.aliases = []
        name = "projection" if self.random.random() < 0.5 else self.pick(sorted(self.forms))
        return name, self.forms[name]()

    def form_projection(self):
        source = self.source("a")
        kind = self.pick(self.pick([list(TYPES), ["bool", "int4", "numeric"], NUMBERS + ["text", "char", "date"]]))
        return f"select id, {self.expression(kind, self.pick([1, 1, 2]))} from {source}"
