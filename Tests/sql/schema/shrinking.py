"""Reduces a program while it keeps its symptom."""

import re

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
        # The tester can add a step to a program, so an attempt must also make progress.
        if found is None or found.symptom() != symptom or _size(found.history) >= _size(difference.history):
            return False
        difference = found
        return True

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


def _size(program):
    return sum(map(len, program))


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
