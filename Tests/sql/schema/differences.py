"""What a program can find, and the rules that explain some of it."""

import enum
import re
from dataclasses import dataclass, field
from typing import Callable

from . import steps


@dataclass
class Difference:
    """An observation that needs an explanation.

    `aspect` says what was observed: `outcome`, `tag`, `rows` or `traces` of a step, `slot`, a part of the state such as
    `table contents`, or a broken invariant. `ours` and `theirs` are the observations in FileStore and PostgreSQL. They are
    `Result`s for the aspects `outcome`, `tag` and `rows`, and otherwise lists of the items that the other server lacks.
    """

    aspect: str
    ours: object
    theirs: object = ()
    # The steps that have run, of which the last one has shown the difference.
    history: list = field(default_factory=list)
    # The steps of the transaction to which that step belongs, including itself. Each EXECUTE is replaced by the statement that it runs.
    transaction: list = field(default_factory=list)
    # Returns the rows of a query on PostgreSQL's committed state. Only rules may call it, because the program then continues.
    ask: Callable | None = None
    # All items that FileStore and PostgreSQL have shown, of which `ours` and `theirs` are parts. For a slot, those of one table.
    whole: tuple = ((), ())

    @property
    def step(self):
        return self.history[-1]

    @property
    def statement(self):
        """The step, or for an EXECUTE the statement that it runs."""
        return self.transaction[-1] if self.transaction and self.step.startswith("execute ") else self.step

    @property
    def states(self):
        """The SQLSTATEs of FileStore and PostgreSQL if these differ, with None for success. Otherwise an empty tuple."""
        return (self.ours.state, self.theirs.state) if self.aspect == "outcome" else ()

    @property
    def is_internal_error(self):
        """Whether FileStore has reported an internal error or damaged data."""
        return getattr(self.ours, "state", None) in ("XX000", "XX001", "XX002", "internal")

    def step_has(self, pattern):
        return re.search(pattern, steps.without_hints(self.statement)) is not None

    def transaction_has(self, pattern):
        return any(re.search(pattern, steps.without_hints(step)) for step in self.transaction)

    def history_has(self, pattern):
        return any(re.search(pattern, steps.without_hints(step)) for step in self.history)

    def symptom(self):
        """Returns a summary without names and values. Shrinking preserves it."""
        if self.aspect.startswith("catalog") and self.ours and self.theirs:
            places = [str(place) for place, values in enumerate(zip(self.ours[0], self.theirs[0])) if len(set(values)) > 1]
            return f"{self.aspect}, property {' and '.join(places)}"
        if self.aspect.startswith("catalog"):
            return f"{self.aspect}, {'surplus' if self.ours else 'missing'} object"
        if self.aspect != "outcome":
            return self.aspect
        ours, theirs = (state or "success" for state in self.states)
        message = re.sub(r'"[^"]*"|\S*\d\S*', "_", self.ours.message or self.theirs.message)
        return f"{ours} instead of {theirs}: {message[:90]}"

    def shows_its_kind(self):
        """Returns whether the kind is known without shrinking the program."""
        return self.aspect == "outcome" or self.aspect.startswith("catalog")

    def kind(self):
        """Returns the name under which reports group differences."""
        if self.aspect.startswith("catalog"):
            return self.symptom()
        if self.aspect == "outcome":
            return f"{self.symptom()} [{steps.command(self.step)}]"
        last = next((step for step in reversed(self.history) if steps.command(step) not in ("check", "commit", "analyze", "comment")), self.step)
        return f"{self.symptom()} [{steps.command(last)}]"

    def describe(self):
        return f"-- {self.aspect}\n--   FileStore:  {_show(self.ours)}\n--   PostgreSQL: {_show(self.theirs)}"


def _show(observed):
    if hasattr(observed, "state"):
        return f"{observed.state} {observed.message}" if observed.state else f"{observed.tag} {list(observed.rows) or ''}"[:600]
    return str(observed).replace("\n", "\n--     ")[:1500]


class Remedy(enum.Enum):
    """How the two servers get back in step after an explained difference."""

    NONE = "they still have the same state"
    OMIT_STEP = "run the program again without the step"
    OMIT_PREVIOUS_STEP = "run the program again without the step before, whose effect this one has shown"
    END = "end the program"


@dataclass(frozen=True)
class Rule:
    name: str
    reason: str
    applies: Callable
    remedy: Remedy


class Rules(list):
    def rule(self, remedy):
        """Adds a predicate on a `Difference`. Its name is that of the rule, and its docstring is the reason."""

        def register(applies):
            self.append(Rule(applies.__name__.replace("_", " "), " ".join(applies.__doc__.split()), applies, remedy))
            return applies

        return register


def explanation(difference, rules):
    """Returns the first rule that applies, or None. No rule can explain an internal error of FileStore."""
    if difference.is_internal_error:
        return None
    return next((rule for rule in rules if rule.applies(difference)), None)


class Found(Exception):
    """Ends a program at a difference that no rule explains."""

    def __init__(self, difference):
        super().__init__(difference.symptom())
        self.difference = difference
