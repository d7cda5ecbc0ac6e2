"""The generator's forms for SQL/JSON and for the methods of `jsonpath`, which PostgreSQL 16 and 17 have added."""

import json

SCALARS = [None, True, False, 0, 1, -7, 2.5, 70000, 5000000000, "", "a", "12", " 3 ", "1.50", "true", "off", "{1,2}", "long text",
           "2024-02-29", "10:30:00.256", "23:59:59+05:30", "2024-02-29 10:30:00", "2024-02-29T23:30:00.5-08", "2024-02-29T10:30:00Z"]
STEPS = """.a .a .b .c [0] [1] [*] [*] [last] .* .**{1} .size() .type()""".split() + [
    "[0 to 1]", " ? (@ > 0)", " ? (@ == $x)", ' ? (@.type() == "string")', " ? (exists (@.a))", "[0x1]", " ? (@ < 1_000)"]
METHODS = """bigint() boolean() decimal() decimal(3,1) decimal(+2,-1) integer() number() string() double() datetime() date() time() time(1)
    timestamp() timestamp(0) timestamp_tz() timestamp_tz(2) datetime().string() date().type()""".split()
# For each type that can be returned: a default.
SCALAR_TYPES = {"text": "'none'", "int": "-1", "int2": "1 + 1", "numeric(4,1)": "0.5", "bool": "false", "float8": "'NaN'", "varchar(3)": "'x'",
                "char(4)": "'y'", "date": "'2000-01-01'", "timestamptz": "'2000-01-01'", "time(0)": "'12:00'"}
DOCUMENT_TYPES = {"jsonb": "'{}'", "json": "'[ ]'", "text": "'none'", "varchar(8)": "'x'", "int[]": "'{0}'", "text[]": "null", "int": "0"}
VALUE_KINDS = "int4 text bool numeric date timestamptz ints jsonb uuid".split()


class JSONForms:
    def maybe(self, *clauses):
        return " " + self.pick(clauses) if self.random.random() < 0.5 else ""

    def json_tree(self, depth):
        kind = self.pick(["scalar", "array", "object", "object"]) if depth else "scalar"
        if kind == "array":
            return [self.json_tree(depth - 1) for _ in range(self.random.randint(0, 3))]
        if kind == "object":
            return {key: self.json_tree(depth - 1) for key in self.random.sample("abc", self.random.randint(1, 3))}
        return self.pick(SCALARS)

    def json_documents(self):
        """Returns an item of FROM with several documents, so that a batch has items, empty results and errors."""
        if self.random.random() < 0.15:
            # Stored documents are read in place. The next comment says why there is no null.
            return "(select c_jsonb, id from t1 where c_jsonb is not null) d (doc, n)"
        texts = [f"'{json.dumps(self.json_tree(self.random.randint(0, 3)))}'" for _ in range(self.pick([1, 4, 20]))]
        # Null comes first, because PostgreSQL 17.10 applies ON ERROR to a null document if the previous one had an error.
        return f"unnest(array[null, {', '.join(texts)}]::{self.pick(['jsonb', 'jsonb', 'json', 'text'])}[]) with ordinality d (doc, n)"

    def json_path(self):
        steps = "".join(self.random.choices(STEPS, k=self.random.randint(0, 2)))
        method = "." + self.pick(METHODS) if self.random.random() < 0.25 else ""
        return f"'{self.pick(['', '', '', 'strict '])}${steps}{method}'"

    def json_passing(self):
        return f"passing {self.pick(['1', '2.5', 'true', 'null::int', 'text $$a$$', 'jsonb $$12$$', '$$[1]$$ format json'])} as x"

    def json_behaviors(self, *behaviors):
        return "".join(self.maybe(*[f"{behavior} on {condition}" for behavior in behaviors * 4 + ("error",)]) for condition in ("empty", "error"))

    def json_clauses(self):
        """Returns the name of a query function, its type, and the clauses that follow that."""
        kind = self.pick(["exists", "value", "value", "query", "query"])
        if kind == "exists":
            return kind, self.pick(["bool", "int", "text"]), self.maybe("true on error", "unknown on error", "false on error")
        name, default = self.pick(sorted((SCALAR_TYPES if kind == "value" else DOCUMENT_TYPES).items()))
        if kind == "value":
            return kind, name, self.json_behaviors("null", f"default {default}")
        shape = self.pick([" with wrapper", " with conditional wrapper", " without wrapper", " omit quotes", " keep quotes"])
        empty = ("empty array", "empty object") if name in ("json", "jsonb", "text") else ()
        return kind, name, shape + self.json_behaviors("null", f"default {default}", *empty)

    def form_json_query(self):
        kind, name, clauses = self.json_clauses()
        returning = "" if kind == "exists" else f" returning {name}"
        return f"select n, json_{kind}(doc, {self.json_path()} {self.json_passing()}{returning}{clauses}) from {self.json_documents()}"

    def json_columns(self, prefix, depth):
        columns = [f"{prefix}n for ordinality"] * self.random.randint(0, 1)
        for number in range(self.random.randint(1, 3)):
            kind, name, clauses = self.json_clauses()
            columns.append(f"{prefix}{number} {name}{' exists' * (kind == 'exists')} path {self.json_path()}{clauses}")
        for letter in "xy"[:self.random.randint(0, depth)]:
            columns.append(f"nested {self.json_rows()} {self.json_columns(prefix + letter, depth - 1)}")
        self.random.shuffle(columns)
        return f"columns ({', '.join(columns)})"

    def json_rows(self):
        return self.pick(["'$'", "'$[*]'", "'$.*'", "'$.a[*]'", "'strict $.b[*]'", self.json_path()])

    def form_json_table(self):
        table = f"json_table(doc, {self.json_rows()} {self.json_passing()} {self.json_columns('c', 2)}{self.maybe('empty on error')}) j"
        return f"select n, j.* from {self.json_documents()} {self.pick([f', {table}', f'left join {table} on true'])}"

    def form_json_method(self):
        path = f"'$[*].{self.pick(METHODS)}'"
        items = ", ".join(f"'{json.dumps(item)}'" for item in self.random.sample(SCALARS, 8))
        return f"select item, jsonb_path_query_array_tz(item, {path}, silent => true), {path}::jsonpath from unnest(array[{items}]::jsonb[]) item"

    def json_container_clauses(self, is_object):
        unique = self.maybe("with unique keys", "without unique") if is_object else ""
        return self.maybe("null on null", "absent on null") + unique + self.maybe(*(f"returning {name}" for name in ("json", "jsonb", "text", "bytea")))

    def form_json_constructor(self):
        values = [self.pick([f"c_{self.pick(VALUE_KINDS)}"] * 5 + ["'[1,  2]' format json"]) for _ in range(self.random.randint(1, 3))]
        members = ", ".join(f"{self.pick(['id', repr('k'), repr(str(number))])}: {value}" for number, value in enumerate(values))
        return (f"select id, json_array({', '.join(values)}{self.json_container_clauses(False)}), json_scalar({values[0].split(' format')[0]}), "
                f"json_object({members}{self.json_container_clauses(True)}) from t1")

    def form_json_aggregate(self):
        value = f"c_{self.pick(VALUE_KINDS)}"
        named = self.pick(["json", "jsonb"]) + "_object_agg_" + self.pick(["strict", "unique", "unique_strict"])
        return (f"select json_arrayagg({value} order by id{self.json_container_clauses(False)}), json_agg_strict({value} order by id), "
                f"json_objectagg(id: {value}{self.maybe('absent on null')} returning jsonb), {named}(id, {value} order by id), "
                f"json_array(select {value} from t2 order by id) from t1 group by id % {self.pick([1, 3])}")

    def form_json_test(self):
        texts = [json.dumps(self.json_tree(2)).replace('"b"', self.pick(['"a"', '"b"'])) for _ in range(6)]
        texts = ", ".join(f"'{text[:self.pick([None, None, -1])]}'" for text in texts)
        test = f"is{self.maybe('not')} json{self.maybe('value', 'object', 'array', 'scalar')}{self.maybe('with unique keys')}"
        return f"select t, t{self.pick(['', '::bytea', '::varchar'])} {test} from unnest(array[{texts}]) t"
