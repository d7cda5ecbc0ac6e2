"""Random values and conditions of the extensions ltree and intarray. The alphabets are small, so that many patterns match."""

LABELS = ["a", "b", "ab", "A", "a_b", "B_ab", "_", "É", "é"]


def path(random):
    return ".".join(random.choices(LABELS, k=random.randrange(6)))


def label_pattern(random):
    return random.choice(LABELS) + "".join(modifier for modifier in "*@%" if random.random() < 0.2)


def path_pattern(random):
    def level():
        quantifier = random.choice(["", "", "", "", "", "{0}", "{2}", "{,1}", "{1,}", "{1,3}", "{,}"])
        if random.random() < 0.4:
            return "*" + quantifier
        return random.choice(["", "", "", "!"]) + "|".join(label_pattern(random) for _ in range(random.choice([1, 1, 3]))) + quantifier

    return ".".join(level() for _ in range(random.randint(1, 4)))


def boolean_query(random, operand, depth=3):
    if depth == 0 or random.random() < 0.3:
        return operand(random)
    parts = [boolean_query(random, operand, depth - 1) for _ in range(2)]
    return random.choice(["!{0}", "({0})", "{0}&{1}", "{0} & {1}", "{0}|{1}", "({0} | {1})"]).format(*parts)


def number(random):
    return str(random.randint(-2, 6))


def array(random, element):
    return "{" + ",".join(f'"{element(random)}"' for _ in range(random.randrange(4))) + "}"


VALUES = {
    "ltree": path, "lquery": path_pattern, "ltxtquery": lambda random: boolean_query(random, label_pattern),
    "ltree[]": lambda random: array(random, path), "lquery[]": lambda random: array(random, path_pattern),
    "int4": number, "int4[]": lambda random: array(random, number), "query_int": lambda random: boolean_query(random, number),
}
# For each type of a column, the conditions that its GiST or GIN index serves. `v` is the column.
CONDITIONS = {
    "ltree": """v = {ltree}; v @> {ltree}; v <@ {ltree}; {ltree} @> v; v <@ {ltree[]}; v @> {ltree[]}; {ltree[]} @> v; v ~ {lquery}; {lquery} ~ v
        v ? {lquery[]}; {lquery[]} ? v; v @ {ltxtquery}; {ltxtquery} @ v; v ~ any({lquery[]})""",
    "ltree[]": "v @> {ltree}; v <@ {ltree}; {ltree} @> v; {ltree} <@ v; v ~ {lquery}; v ? {lquery[]}; v @ {ltxtquery}",
    "int4[]": "v @> {int4[]}; v <@ {int4[]}; {int4[]} @> v; v && {int4[]}; v = {int4[]}; v @@ {query_int}; {query_int} ~~ v",
}
EXPRESSIONS = """
    {lquery}; {ltxtquery}; {query_int}; {ltree} < {ltree}; sign(ltree_cmp({ltree}, {ltree})); {ltree} || {ltree}; 'a.b'::text || {ltree}
    nlevel({ltree}); subltree({ltree}, {int4}, {int4}); subpath({ltree}, {int4}); subpath({ltree}, {int4}, {int4}); lca({ltree[]})
    lca({ltree}, {ltree}, {ltree}); index({ltree}, subpath({ltree} || 'a', 0, 1), {int4}); {ltree} ^~ {lquery}; {ltree[]} ?@> {ltree}
    {ltree[]} ?<@ {ltree}; {ltree[]} ?~ {lquery}; {ltree[]} ?@ {ltxtquery}; {ltree[]} @> {ltree[]}; lquery_send({lquery})
    {int4[]} + {int4}; {int4[]} + {int4[]}; {int4[]} - {int4}; {int4[]} - {int4[]}; {int4[]} | {int4}; {int4[]} | {int4[]}; {int4[]} & {int4[]}
    # {int4[]}; {int4[]} # {int4}; sort({int4[]}); sort_desc({int4[]}); uniq({int4[]}); subarray({int4[]}, {int4}); subarray({int4[]}, {int4}, {int4})
"""


def forms(text):
    return [form.strip() for line in text.strip().splitlines() for form in line.split(";")]


def literal(random, type):
    return f"('{VALUES[type](random)}'::{type})"


def fill(random, form):
    """Replaces each {type} with a literal."""
    head, *rest = form.split("{")
    return head + "".join(literal(random, type) + tail for type, tail in (part.split("}") for part in rest))
