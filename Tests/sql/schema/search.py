"""Runs many programs on the same servers, and groups what they find."""

import collections
import contextlib
import threading
from dataclasses import dataclass, field

from . import comparison, interleaving, steps
from .differences import Difference, Found
from .excuses import EXCUSES
from .generation import Generator
from .known import KNOWN
from .servers import FileStore, Postgres, is_release_1_2
from .shrinking import shrink

# PostgreSQL's backends become several times slower in the course of a few thousand uses, although its catalogs are vacuumed.
USES_OF_ONE_REFERENCE = 300


class Testbed(contextlib.ExitStack):
    """Owns the servers, and starts them when they are first needed. A cluster that has failed is replaced."""

    def __init__(self, sessions=1, nodes=1, accepts_known=True):
        super().__init__()
        self._sessions = sessions
        self._nodes = nodes
        self._rules = KNOWN + EXCUSES if accepts_known else EXCUSES
        self._cluster_cleanups = self.enter_context(contextlib.ExitStack())
        self._reference_cleanups = self.enter_context(contextlib.ExitStack())
        self._reference_uses = 0
        self._postgres = None
        self._filestore = None

    def generate(self, seed):
        reference = self._reference()
        with reference.sessions() as connections:
            return Generator(connections, reference.observer, seed, self._sessions, has_jobs=not is_release_1_2()).program()

    def run(self, program):
        """Returns the program's `Outcome`."""
        self._filestore = self._filestore or FileStore(self._cluster_cleanups.callback, self._nodes)
        outcome = Outcome()
        try:
            if self._sessions == 1:
                comparison.compare(self._filestore, self._reference(), program, self._rules, outcome.uses)
            else:
                outcome.waits = interleaving.interleave(self._filestore, program, self._rules, outcome.uses)
        except Found as found:
            outcome.difference = found.difference
        try:
            self._filestore.clear()
        except (ConnectionError, RuntimeError) as error:
            failure = Difference("failure of the cleanup", f"{error}\n{self._filestore.last_words()}", history=program)
            outcome.difference = outcome.difference or failure
            self._cluster_cleanups.close()
            self._filestore = None
        return outcome

    def _reference(self):
        if self._reference_uses % USES_OF_ONE_REFERENCE == 0:
            self._reference_cleanups.close()
            self._postgres = Postgres(self._reference_cleanups.callback)
        self._reference_uses += 1
        return self._postgres


@dataclass
class Outcome:
    """`uses` has pairs of a rule and a description of the difference that it has explained."""

    difference: Difference | None = None
    uses: set = field(default_factory=set)
    waits: int = 0


@dataclass
class Kind:
    """`first_program` is the number of programs that had run when the kind was found."""

    example: Difference
    first_program: int
    labels: list = field(default_factory=list)


class Search:
    """Collects the results of one or more testbeds, each of which has its own thread.

    `kinds` has the unexplained differences by name, and `uses` the label and the description of each one that a rule has explained.
    """

    def __init__(self, shrinks=True):
        self.is_stopping = False
        self.programs = 0
        self.kinds = {}
        self.uses = collections.defaultdict(list)
        self._shrinks = shrinks
        self._steps = 0
        self._waits = 0
        self._lock = threading.Lock()

    def examine(self, testbed, label, program):
        """Runs a program, and records the result. Returns its difference if that is the first of its kind."""
        outcome = testbed.run([*program, steps.CHECK])
        with self._lock:
            self.programs += 1
            self._steps += len(program)
            self._waits += outcome.waits
            number = self.programs
            for rule, description in sorted(outcome.uses, key=lambda use: use[1]):
                self.uses[rule].append((label, description))
        difference = outcome.difference
        if difference is None:
            return None
        if self._shrinks and not (difference.shows_its_kind() and difference.kind() in self.kinds):
            difference = shrink(difference, lambda smaller: None if self.is_stopping else testbed.run(smaller).difference)
        with self._lock:
            kind = self.kinds.setdefault(difference.kind(), Kind(difference, number))
            kind.labels.append(label)
        return difference if kind.example is difference else None

    def summary(self):
        lines = [f"{self.programs} programs, {self._steps} steps" + (f", {self._waits} of which have waited" if self._waits else "")]
        for title, rules in ("Excused differences", EXCUSES), ("Known differences", KNOWN):
            lines += ["", f"{title} (uses, rule, seeds):"]
            lines += [f"{len(uses):7}  {rule.name}  {[label for label, _ in uses[:3]]}" for rule in rules if (uses := self.uses.get(rule))]
        lines += ["", "Unexplained differences (programs, first at program, kind, seeds):"]
        lines += [f"{len(kind.labels):7} {kind.first_program:7}  {name}  {kind.labels[:5]}" for name, kind in self.kinds.items()]
        counts = [count for power in range(20) if (count := 100 << power) < self.programs] + [self.programs]
        curve = ", ".join(f"{sum(kind.first_program <= count for kind in self.kinds.values())} after {count}" for count in counts)
        return "\n".join([*lines, "", f"Unexplained kinds against programs: {curve}"])
