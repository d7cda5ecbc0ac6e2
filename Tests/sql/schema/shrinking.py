"""Reduces a program while it keeps its symptom."""

import re

# Kinds of steps that can usually be removed all at once.
IDLE_STEPS = (r"/\*(check|slot|switch)|select \*|select [a-z]+ ?,|table |fetch|move|analyze|comment|lock|vacuum",
              r".*\b(role|grant|revoke|owner|policy)\b", r".*publication")
# The optional clauses of definitions, and the annotations that place a table.
CLAUSES = re.compile(
    r" /\*filestore with .*?\*/| isolation level .*| returning \S+$| (?:not valid|match full|nulls not distinct|cascade$|concurrently|not null)"
    r"| deferrable(?: initially deferred)?| on (?:delete|update) (?:cascade|set \w+|restrict|no action)| default [^ ,()]+| when \(.*?\)(?= execute)")


def shrink(difference, reproduce):
    """Returns the difference of a smaller program. `reproduce` runs a program, and returns its `Difference` or None."""
    symptom = difference.symptom()

    def attempt(program):
        nonlocal difference
        found = reproduce(program)
        if found is None or found.symptom() != symptom:
            return False
        difference = found
        return True

    for pattern in IDLE_STEPS:
        if (kept := [step for step in difference.history[:-1] if not re.match(pattern, step)]) != difference.history[:-1]:
            attempt([*kept, difference.step])
    # Most steps concern other objects, and can go together.
    for name in sorted(set(re.findall(r"\b(?:[tvmy]|cur|st|fn|tf)\d\b", " ".join(difference.history))), reverse=True):
        kept = [step for step in difference.history if not re.search(rf"\b{name}\b", step)]
        if len(kept) < len(difference.history) and not re.search(rf"\b{name}\b", difference.step):
            attempt(kept)
    for size in (8, 3, 1, 2, 1):
        end = len(difference.history) - 1
        while end > 0:
            start = max(end - size, 0)
            attempt(difference.history[:start] + difference.history[end:])
            end = min(start if size != 2 else end - 1, len(difference.history) - 1)
    for position in reversed(range(len(difference.history))):
        while position < len(difference.history) and any(
                attempt([*difference.history[:position], shorter, *difference.history[position + 1:]]) for shorter in _shorter(difference.history[position])):
            pass
    return difference


def _shorter(step):
    """Yields the step without one of its clauses, or without one element of a table's definition."""
    if "/*api" in step:
        return
    if definition := re.match(r"create (?:temp )?table \S+ \(", step):
        start = definition.end()
        depth = 0
        for position in range(start, len(step)):
            depth += {"(": 1, ")": -1}.get(step[position], 0)
            if depth < 0 or depth == 0 and step[position] == ",":
                if step[start] == "," and "trail" not in step[start:position]:
                    yield step[:start] + step[position:]
                start = position
            if depth < 0:
                break
    for clause in CLAUSES.finditer(step):
        yield step[:clause.start()] + step[clause.end():]
