"""A generator of the statements and expressions that PostgreSQL 16 to 18 have added. The reference must be a server of 18."""

from generator import TABLES, Generator
from grammar import ORDERED, TYPES
from json_forms import JSONForms

INTERVALS = ["'infinity'::interval", "'-infinity'::interval", "<interval>", "<interval>"]
EXPRESSIONS = """
    array_sort(<ints>, <bool>, <bool>); array_sort(<texts>); array_reverse(<texts>); array_sort(array_shuffle(<ints>)); to_bin(<int8>)
    to_oct(<int4>); crc32(<bytea>); crc32c(<bytea>); reverse(<bytea>); <int2>::bytea; <int8>::bytea::int8; <bytea>::int4
    <timestamptz> at local; <timestamp> at local; date_add(<timestamptz>, {interval}, <zone>); date_subtract(<timestamptz>, {interval})
    {interval} + {interval}; {interval} - {interval}; {interval} * <small>; <interval> * 'infinity'; {interval} < {interval}; isfinite({interval})
    <timestamp> + {interval}; <timestamp> - <timestamp>; <time> + {interval}; extract(epoch from {interval}); justify_days({interval})
    uuid_extract_version(<uuid>); pg_input_is_valid(<text>, '{type}'); (pg_input_error_info(<text>, '{type}')).sql_error_code
    {number}; -{number}; '{number}'::int4; ' -{number}'::numeric; pg_input_is_valid('{damaged}', 'int8'); pg_input_is_valid('{damaged}', 'numeric')"""


class NewerGenerator(JSONForms, Generator):
    """Its forms replace those of the same name, so that the caller treats them alike."""

    def __init__(self, seed):
        super().__init__(seed)
        self.forms = {name[5:]: getattr(self, name) for name in (*vars(NewerGenerator), *vars(JSONForms)) if name.startswith("form_")}

    def statement(self):
        self.aliases = []
        name = "expression" if self.random.random() < 0.4 else self.pick(sorted(self.forms))
        return name, self.forms[name]()

    def number(self):
        value = self.random.getrandbits(self.pick([4, 16, 31, 32, 63, 64, 90]))
        return self.pick(["{:_}", "{:#_x}", "{:#o}", "{:#_b}", "{:#X}"]).format(value)

    def form_expression(self):
        text = self.pick([template.strip() for line in EXPRESSIONS.strip().splitlines() for template in line.split(";")])
        while "{interval}" in text:
            text = text.replace("{interval}", self.pick(INTERVALS), 1)
        number = self.number()
        position = self.random.randrange(len(number) + 1)
        damaged = number[:position] + self.pick("_.x8g ") + number[position:]
        return "select " + self.fill(text.format(type=self.pick(list(TYPES.values()))[0], number=number, damaged=damaged))

    def form_unnamed_subquery(self):
        kind = self.pick(ORDERED)
        return (f"select id, any_value(c_{kind}), count(other) from (select id, c_{kind} from {self.pick(TABLES)} where {self.safe_condition()}) "
                f"left join (select id + 1 as other from {self.pick(TABLES)}) on id >= other group by id")

    def returning(self, *extra):
        kind = self.pick(list(TYPES))
        items = ["old.*", "new.*", "old::text", "new is null", f"old.c_{kind}", f"new.c_{kind}", "a.id", "new.id - old.id",
                 "(select max(x.id) from t2 x where x.id < old.id)", *extra]
        return "returning " + ", ".join(self.random.sample(items, self.random.randint(1, 3)))

    def assignment(self):
        kind = self.pick(list(TYPES))
        return self.pick([f"c_{kind} = {self.literal(kind)}", "id = -a.id", "c_int8 = a.c_int4, c_int4 = a.c_int2"])

    def form_insert(self):
        rows = ", ".join(f"({key})" for key in self.random.sample(range(1, 2 * self.rows), 3))
        conflict = self.pick(["on conflict do nothing", f"on conflict (id) do update set c_text = {self.literal('text')} where a.id > 3"])
        return f"insert into t1 as a (id) values {rows} {conflict} {self.returning()}"

    def form_update(self):
        return f"update {self.pick(TABLES)} a set {self.assignment()} where {self.safe_condition()} {self.returning()}"

    def form_delete(self):
        return f"delete from {self.pick(TABLES)} a where {self.safe_condition()} {self.returning()}"

    def form_merge(self):
        clauses = [f"when not matched and k % 3 > 0 then {action}" for action in (f"insert (id) values (k + {self.rows})", "do nothing")]
        for match in "matched", "not matched by source":
            actions = ("delete", "do nothing", f"update set {self.assignment()}")
            clauses += [f"when {match} and {self.safe_condition()} then {action}" for action in actions]
        chosen = " ".join(self.random.sample(clauses, self.random.randint(1, 5)))
        source = f"(select id + {self.random.randint(0, 5)} as k from {self.pick(TABLES)} where {self.safe_condition()}) b"
        condition = self.pick(["a.id = k", "a.id = k", f"a.id = k and {self.safe_condition()}"])
        return f"merge into {self.pick(TABLES)} a using {source} on {condition} {chosen} {self.returning('merge_action()', 'b::text', '*')}"

    def form_copy_where(self):
        """The third field of the data is no number."""
        options = self.random.sample(["on_error ignore", "default 'abc'", "log_verbosity silent"], self.random.randint(1, 3))
        column = self.pick(["c_text", "c_varchar", "c_int2", "c_bool"])
        return ";\n".join([f"alter table t3 alter {column} set default '1'", f"copy t3 (id, c_int4, {column}) from stdin ({', '.join(options)})",
                           f"select id, c_int4, {column} from t3"])
