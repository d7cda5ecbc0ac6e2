"""The generator's forms for ranges, multiranges, their indexes, exclusion constraints and deferrable keys."""

# For the start of each type's name: the subtype, and ascending bounds that are spelled in one way only.
BOUNDS = {
    "int4": ("int4", "-2147483648 -17 0 1 2 3 16 300 70000".split()),
    "int8": ("int8", "-9223372036854775808 -1 0 1 255 256 5000000000 9223372036854775806".split()),
    "num": ("numeric", "-Infinity -1e30 -0.5 0 0.1 0.10000000000000000001 7 NaN".split()),
    "date": ("date", "-infinity 1999-12-31 2000-01-01 2000-01-02 2024-02-29 infinity".split()),
    "ts": ("timestamp", "-infinity 1969-12-31T23:59:59.5 2000-01-01 2000-01-01T00:00:01 2024-03-01 infinity".split()),
    "tstz": ("timestamptz", "-infinity 1999-12-31 2024-02-29T10:00 2024-02-29T10:00:00.000001 2024-03-01 infinity".split()),
    "word": ("text", "A a aaaaaaaaa aaaaaaaab b z".split()),
}
PREDICATES = "@> <@ && << >> &< &> -|-".split()
ACCESSORS = "lower upper isempty lower_inc upper_inc lower_inf upper_inf to_json".split()


class RangeForms:
    def setup_ranges(self):
        columns = [(prefix, shape) for prefix in BOUNDS for shape in ("range", "multirange")]
        rows = (f"({row}, {', '.join(self.ranges(*column) for column in columns)})" for row in range(30))
        return ["create type wordrange as range (subtype = text, collation = \"C\")",
                f"create table spans (id int primary key, {', '.join(f'c_{p}{s} {p}{s}' for p, s in columns)})",
                f"create index on spans using gist ({', '.join(f'c_{p}{s}' for p, s in columns)})",
                "create index on spans (c_numrange desc)", "create index on spans (c_datemultirange)",
                f"insert into spans values {', '.join(rows)}",
                "create table claims (n int unique deferrable, r numrange, exclude using gist (r with &&))",
                "insert into claims values (1, '[0,0.1)'), (2, '(7,NaN)')"]

    def range_text(self, prefix):
        if self.random.random() < 0.08:
            return "empty"
        values = BOUNDS[prefix][1]
        lower, upper = ("" if self.random.random() < 0.1 else bound for bound in sorted(self.random.choices(values, k=2), key=values.index))
        return f"{self.pick('[(')}{lower},{upper}{self.pick('])')}"

    def ranges(self, prefix, shape):
        several = "{" + ",".join(self.range_text(prefix) for _ in range(self.random.randint(0, 3))) + "}"
        return f"'{self.range_text(prefix) if shape == 'range' else several}'::{prefix}{shape}"

    def range_type(self):
        return self.pick(sorted(BOUNDS)), self.pick(["range", "multirange"])

    @staticmethod
    def comparable_range(value, prefix):
        """A user's type has another OID on each server."""
        return f"({value})::text" if prefix == "word" else value

    def form_range_value(self):
        kind = self.range_type()
        value = f"{self.ranges(*kind)} {self.pick('+-*')} {self.ranges(*kind)}"
        return f"select {self.comparable_range(value, kind[0])}, {self.pick(ACCESSORS)}({value})"

    def form_range_search(self):
        prefix, shape = self.range_type()
        column, (subtype, values) = f"c_{prefix}{shape}", BOUNDS[prefix]
        left, right = self.random.sample([column, self.ranges(prefix, self.pick(["range", "multirange"]))], 2)
        condition = self.pick([f"{left} {self.pick(PREDICATES)} {right}"] * 3 + [
            f"{column} @> '{self.pick(values)}'::{subtype}", f"{column} {self.fill('<comparison>')} {self.ranges(prefix, shape)}"])
        return f"select id from spans where {condition} order by {column}, id{self.IN_ORDER}"

    def form_range_aggregate(self):
        prefix, shape = self.range_type()
        value = self.comparable_range(f"{self.pick(['range_agg', 'range_intersect_agg'])}(c_{prefix}{shape})", prefix)
        return f"select {value}, count(distinct c_{prefix}{shape}) from spans group by id % {self.random.randint(5, 15)}"

    def form_exclusion(self):
        rows = ", ".join(f"(null, {self.ranges('num', 'range')})" for _ in range(2))
        return self.pick([
            f"insert into claims values {rows} {self.pick(['', 'on conflict on constraint claims_r_excl do nothing'])} returning r",
            f"update claims set n = {self.pick(['3 - n', 'n / n'])} returning n", "delete from claims where n is null"])
