"""The generator's forms for the collations of ICU."""

from grammar import PREDICATES

WORDS = ["", "a", "A", "ä", "Ä", "a\u0308", "ab", "a b", "B", "b9", "b10", "ss", "ß", "z", "Z", "_z", "ı", "I", "语"]
COLLATIONS = ['"C"', '"de-x-icu"', '"sv-x-icu"', '"tr-x-icu"', "caseless"]
# Each construct that has a collation or passes one on. `{}` stands for a string.
STRINGS = [
    "nullif({}, {})", "greatest({}, {})", "least({}, {}, {})", "coalesce({}, {})", "case when id % 2 = 0 then {} else {} end",
    "case {} when 'a' then {} else 'b' end", "{} || {}", "({} || id % 2)", "upper({})", "lower({})", "left({}, 1)", "concat({}, {})",
    "{}::varchar", "{}::text", "{}::varchar(1)", "(array[{}, {}])[1 + id % 2]", "(greatest(array[{}], array[{}]))[1]",
    "(nullif(array[{}::text], array[{}::text]))[1]", "(row(1, {})::tagged).label", "{}::word", "first_of({}, {})"]
# Each construct that compares strings. `<comparison>` stands for an operator.
COMPARISONS = [
    "{} <comparison> {}", "{} is distinct from {}", "{} in ({}, {})", "{} not in ({}, 'A', 'b')", "{} between {} and {}",
    "{} <comparison> any (array[{}, {}])", "{} <comparison> all (array[{}, {}])", "({}, id) <comparison> ({}, 5)",
    "array[{}::text] <comparison> array[{}::text]", "array[{}::text, {}] @> array[{}::text]",
    "array_position(array[{}, {}], {}) = 1", "nullif({}, {}) is null",
    "case 'ä' when {} then true when {} then false end", "{} in (select 'a' union all select 'B')",
    "{} <comparison> all (values ('a'), ('B'))", "({}, id) <comparison> (select 'ab', 5)"]


class CollationForms:
    # If set, `Generator.expression` applies this collation to some of its strings.
    collation = None

    def setup_collations(self):
        rows = ", ".join(f"({number}, '{word}', '{word}')" for number, word in enumerate(WORDS))
        return ["create collation caseless (provider = icu, locale = 'und-u-ks-level2-kn', deterministic = false)",
                'create table words (id int, german text collate "de-x-icu" primary key, loose varchar collate caseless)',
                f"insert into words values {rows}, (99, 'null', null)", "create index on words (loose desc)",
                'create index on words (german collate "sv-x-icu")', "create domain word as text",
                "create function first_of(text, text) returns text language sql immutable as 'select coalesce($1, $2)'"]

    def collated_string(self, column, clause, depth):
        """Returns a string that is computed from a column of `words`. Some of its parts get the COLLATE clause."""
        if depth == 0:
            value = self.pick([column, column, f"(select w.{column} from words w where w.id = words.id * 7 % 19)", f"'{self.pick(WORDS)}'::text"])
        else:
            value = self.with_strings(self.pick(STRINGS), column, clause, self.random.randrange(depth))
        return f"({value}{self.pick(['', '', '', clause])})"

    def with_strings(self, template, column, clause, depth):
        return self.fill(template).format(*(self.collated_string(column, clause, depth) for _ in range(template.count("{}"))))

    def collation_choice(self):
        """A statement has one column and at most one explicit collation, because PostgreSQL finds a conflict only if it evaluates it."""
        return self.pick(["german", "loose"]), self.pick(["", f" collate {self.pick(COLLATIONS)}"])

    def form_collated_construct(self):
        column, clause = self.collation_choice()
        value, test = self.collated_string(column, clause, 2), self.with_strings(self.pick(COMPARISONS), column, clause, 1)
        return self.pick([f"select id, {value}, {test} from words", f"select id, {value} from words where {test}",
                          f"select id, {value} < 'b', {value} = 'a' from words"])

    def form_collated_key(self):
        key = self.collated_string(*self.collation_choice(), 2)
        # FileStore cannot repeat a subquery of GROUP BY. PostgreSQL may not recognize a key with COLLATE once it has converted that to text.
        can_repeat = "select" not in key and not ("collate" in key and "::varchar" in key)
        repeated = f", nullif({key}, 'a') is null" if can_repeat else ""
        return self.pick([
            f"select array(select id from words order by {key} {self.pick(['', 'desc'])}, id)",
            f"select min(id), count(*){repeated} from words group by {key}",
            f"select count(distinct {key}), min({key}) = 'a', max({key}) > 'y', array_agg(id order by {key}, id) from words",
            f"select id, rank() over (order by {key}), count(*) over (partition by {key}) from words",
            f"select count(*) from (select distinct {key} from words) s",
            f"select a.id, b.id from (select id, {key} from words) a (id, word) join (select id, {key} from words) b (id, word) using (word)"])

    def form_collated_expression(self):
        """Applies a deterministic collation within the general grammar, many of whose functions refuse any other."""
        source = self.source("a")
        self.collation = self.pick(COLLATIONS[:-1])
        text, test = self.expression(self.pick(["text", "varchar", "char", "texts"]), 2), self.fill(self.pick(PREDICATES), 1, "text")
        self.collation = None
        return f"select id, {text}, {test} from {source}"

    def form_collated(self):
        """Results name rows by their ids, because SQL does not say which of several equal strings stands for a group."""
        def value():
            return self.pick(["german", "loose", "upper(german)"]) + self.pick(["", f" collate {self.pick(COLLATIONS)}"])

        word = f"'{self.pick(WORDS)}'"
        test = self.pick([f"{self.pick(['=', '<>', '<', '<=', '>', '>='])} {word}", f"in ({word}, 'A')", f"between 'a' and {word}"])
        source = f"from words where {value()} {test}"
        key = value()
        return self.pick([
            f"select array(select id {source} order by {key} {self.pick(['', 'desc'])}, id)",
            f"select array(select german {source} order by german {self.pick(['', 'desc'])} limit 5)",
            f"select min(id), count(distinct {value()}), max(german) {source} group by {key}",
            f"select id, rank() over (order by {key}), count(*) over (partition by {value()}) {source}",
            f"select id, other from words join (select id, {key} {source}) s (other, word) on {key} = word",
            f"select count(*) from (select {key} {source} {self.pick(['union', 'intersect', 'except all'])} select {word}) s"])
