"""The generator's forms for the collations of ICU."""

WORDS = ["", "a", "A", "ä", "Ä", "a\u0308", "ab", "a b", "B", "b9", "b10", "ss", "ß", "z", "Z", "_z", "ı", "I", "语"]
COLLATIONS = ['"C"', '"de-x-icu"', '"sv-x-icu"', '"tr-x-icu"', "caseless"]


class CollationForms:
    def setup_collations(self):
        rows = ", ".join(f"({number}, '{word}', '{word}')" for number, word in enumerate(WORDS))
        return ["create collation caseless (provider = icu, locale = 'und-u-ks-level2-kn', deterministic = false)",
                'create table words (id int, german text collate "de-x-icu" primary key, loose varchar collate caseless)',
                f"insert into words values {rows}, (99, 'null', null)", "create index on words (loose desc)",
                'create index on words (german collate "sv-x-icu")']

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
