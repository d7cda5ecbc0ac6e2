"""Random hints for a statement (Docs/SQL/Hints.md). Many cannot be followed. PostgreSQL ignores them, and none may change a result."""

import re

INDEX_SCANS = ("IndexScan", "IndexOnlyScan", "BitmapScan")
OTHER_SCANS = ("SeqScan", "NoSeqScan", "NoIndexScan", "NoIndexOnlyScan", "NoBitmapScan")
JOINS = ("NestLoop", "HashJoin", "NoNestLoop", "NoHashJoin")
KINDS = (*INDEX_SCANS, *OTHER_SCANS, *JOINS, "DisableIndex", "Leading", "Rows")
MISTAKES = ("MergeJoin(x y)", "SeqScan(nothing)", "Set(enable_sort off)", "Leading((x))", "TidScan(x)", "IndexScan(", '"', "Rows(x y #nan)")
TABLE = re.compile(r"(?:\b(?:from|join|update|into|using) |, )(?:only )?(?:\w+\.)?(\w+)\b(?![.(])(?= (?:as )?(\w+)|)")
SUBQUERY = re.compile(r"\) (?:as )?([a-z]\d?)\b")
KEYWORDS = set("cross except fetch for from full group having inner intersect join left limit natural offset on order returning right "
               "select set tablesample union using values when where window".split())


def relations(statement, indexes):
    """Returns the indexes of each alias that the statement seems to have."""
    found = {alias: [] for alias in SUBQUERY.findall(statement)}
    for table, alias in TABLE.findall(statement):
        if table in indexes:
            found[alias if alias and alias not in KEYWORDS else table] = indexes[table]
    return found


def scan(random, alias, indexes):
    kind = random.choice((*INDEX_SCANS, *INDEX_SCANS, *OTHER_SCANS, "SeqScan", "DisableIndex"))
    count = 0 if kind in OTHER_SCANS else random.choice((1, 3) if kind == "DisableIndex" else (0, 1, 1, 3))
    return f"{kind}({' '.join([alias, *random.sample(indexes, min(count, len(indexes)))])})"


def pairs(random, aliases):
    """Returns a tree of pairs. Most have a single alias on one side, which FileStore needs."""
    if len(aliases) == 1:
        return aliases[0]
    cut = random.choice((1, len(aliases) - 1, len(aliases) - 1, len(aliases) // 2))
    return f"({pairs(random, aliases[:cut])} {pairs(random, aliases[cut:])})"


def joins(random, aliases):
    order = random.sample(aliases, random.randint(2, min(5, len(aliases))))
    drawn = [f"Leading({random.choice((' '.join(order), pairs(random, order)))})"] * (random.random() < 0.6)
    for count in range(2, len(order) + 1):
        joined = " ".join(order[:count])
        if random.random() < 0.6:
            drawn.append(f"{random.choice(JOINS)}({joined})")
        if random.random() < 0.15:
            drawn.append(f"Rows({joined} {random.choice(('#0', '#1e12', '+500', '-500', '*0.001', '*1e300'))})")
    return drawn


def draw(random, statement, indexes, inner_tables=()):
    """Returns hints without the marks of a comment. `indexes` has those of each relation. `inner_tables` are read by views and policies."""
    found = relations(statement, indexes)
    aliases = sorted(found)
    for table in inner_tables:
        if random.random() < 0.2:
            found.setdefault(table, indexes[table])
    drawn = [scan(random, alias, found[alias]) for alias in sorted(found) if random.random() < (0.4 if len(aliases) > 1 else 1)]
    if len(found) > 1:
        drawn += joins(random, aliases if len(aliases) > 1 else sorted(found))
    if random.random() < 0.05:
        drawn.append(random.choice(MISTAKES))
    return " ".join(drawn)
