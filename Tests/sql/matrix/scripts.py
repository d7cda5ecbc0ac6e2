"""Reads the scripts of features. Docs/Internals/Feature-matrix.md describes their format."""

import dataclasses
import pathlib
import re

FOLDER = pathlib.Path(__file__).with_name("features")
PHASES = ("set up", "first change", "second change", "validate")
FLAGS = ("eventually", "indexed", "pgoutput", "source", "verbatim")
VALUED_OPTIONS = ("as", "save", "session")


@dataclasses.dataclass
class Step:
    """A statement, a request or a command. `claim` is the last comment before it. Without `expected`, it only has to succeed."""

    place: str
    claim: str
    text: str
    options: dict
    headers: dict
    expected: list | None = None


@dataclasses.dataclass
class Script:
    """`pages` are paths below Docs. A script with `also_typed` runs a second time, on tables in the typed format."""

    name: str
    pages: list = dataclasses.field(default_factory=list)
    also_typed: bool = False
    phases: dict = dataclasses.field(default_factory=dict)

    @property
    def features(self):
        return [self.name, f"{self.name}/typed"] if self.also_typed else [self.name]


def parse_step(line, place, claim):
    listed, text = re.fullmatch(r"(?:\[(.*?)\] )?(.*)", line).groups()
    step = Step(place, claim, text, options={}, headers={})
    for option in listed.split(", ") if listed else ():
        name, _, value = option.partition(" ")
        if name.endswith(":"):
            step.headers[name[:-1]] = value
        elif name in (VALUED_OPTIONS if value else FLAGS):
            step.options[name] = value
        else:
            raise ValueError(f"{place}: unknown option: {option}")
    return step


def parse(name, text):
    """Raises `ValueError` if the script is malformed, or if its last phase checks nothing."""
    script, steps, claim = Script(name), None, ""
    for number, line in enumerate(text.splitlines(), 1):
        place = f"{name}.txt:{number}"
        if not line:
            continue
        if line.startswith("# "):
            claim = line[2:]
        elif line.startswith("== "):
            steps = script.phases.setdefault(line[3:], [])
            claim = ""
        elif steps is None and line.startswith("page: "):
            script.pages.append(line.removeprefix("page: "))
        elif steps is None and line == "also typed":
            script.also_typed = True
        elif steps and line.startswith("=> "):
            steps[-1].expected = (steps[-1].expected or []) + ([] if line == "=> nothing" else [line[3:]])
        elif steps and line.startswith("  "):
            steps[-1].text += " " + line.strip()
        elif steps is not None and not line.startswith(("=>", " ")):
            steps.append(parse_step(line, place, claim))
        else:
            raise ValueError(f"{place}: unexpected line: {line}")
    if tuple(script.phases) != PHASES or not all(script.phases.values()):
        raise ValueError(f"{name}.txt needs steps in these phases: {', '.join(PHASES)}")
    if all(step.expected is None for step in script.phases["validate"]):
        raise ValueError(f"{name}.txt validates nothing")
    return script


def read_all():
    return [parse(path.stem, path.read_text(encoding="utf-8")) for path in sorted(FOLDER.glob("*.txt"))]
