"""Reads the pairs that do not work from the documents, and compares outcomes with them."""

import dataclasses
import pathlib
import re

PAGE = pathlib.Path(__file__).resolve().parents[3] / "Docs/Operating/Features-and-events.md"
# The kinds of outcome, and the sections that list them.
ERROR, DIFFERENCE = "error", "difference"
SECTIONS = {ERROR: "Pairs that give an error", DIFFERENCE: "Pairs that change without an error"}


@dataclasses.dataclass(frozen=True)
class Outcome:
    """Why a pair does not work: the text of an error, or the claim that no longer holds."""

    kind: str
    text: str
    detail: str = ""


def table_rows(page, title):
    """Returns the cells of each row of the table in a section."""
    section = page.split(f"\n## {title}\n")[1].split("\n## ")[0]
    return [[cell.strip() for cell in line.strip("|").split(" | ")] for line in section.splitlines() if line.startswith("| ")][1:]


def names(cell):
    return re.findall(r"`(.+?)`", cell)


def listed_events(page):
    return [event for row in table_rows(page, "Events") for event in names(row[0])]


def listed_pairs(page):
    """Returns the outcome of each listed pair of a feature and an event. The name of a script also stands for its typed variant."""
    pairs = {}
    for kind, title in SECTIONS.items():
        for features, events, text, _ in table_rows(page, title):
            for pair in ((feature, event) for feature in names(features) for event in names(events)):
                if pair in pairs:
                    raise ValueError(f"{pair} is listed twice")
                pairs[pair] = Outcome(kind, text.strip("`"))
    return pairs


def disagreement(pairs, feature, event, outcome):
    """Returns how an outcome contradicts the listed pairs, or None. The outcome of a pair that works is None.

    Several events, as in `rename+dump`, may have the listed outcome of any of them.
    """
    found = (pairs.get((feature, part)) or pairs.get((feature.partition("/")[0], part)) for part in event.split("+"))
    listed = [one for one in found if one]
    if outcome is None:
        return f'works, but is listed with the {listed[0].kind} "{listed[0].text}"' if listed else None
    if any(one.kind == outcome.kind and one.text in outcome.text for one in listed):
        return None
    return "\n    ".join([f"{outcome.kind}: {outcome.text}", outcome.detail, *(f"listed: {one.kind}: {one.text}" for one in listed)])
