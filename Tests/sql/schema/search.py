"""Runs many programs on the same servers, and groups what they find."""

import collections
import contextlib
from dataclasses import dataclass, field

from . import comparison, interleaving, steps
from .differences import Difference, Found
from .excuses import EXCUSES
from .generation import Generator
from .known import KNOWN
from .servers import FileStore, Postgres
from .shrinking import shrink


@dataclass
class Kind:
    """`first_program` is the number of programs that had run when the kind was found."""

    example: Difference
    first_program: int
    seeds: list = field(default_factory=list)


class Search(contextlib.ExitStack):
    """Owns the servers. `kinds` has the unexplained differences by name, and `uses` the descriptions of those that each rule has explained."""

    def __init__(self, sessions=1, nodes=1, accepts_known=True):
        super().__init__()
        self._sessions = sessions
        self._nodes = nodes
        self._rules = EXCUSES + KNOWN if accepts_known else EXCUSES
        self._cluster_cleanups = self.enter_context(contextlib.ExitStack())
        self._postgres = None
        self._filestore = None
        self.programs = 0
        self.steps = 0
        self.waits = 0
        self.kinds = {}
        self.uses = collections.defaultdict(list)

    def generate(self, seed):
        with self._reference().session() as session:
            return Generator(session, seed, self._sessions).program()

    def examine(self, label, program, shrinks=True):
        """Runs a program and records the result. Returns the `Kind` of its unexplained difference, or None."""
        uses = set()
        difference = self._run(program, uses)
        self.programs += 1
        self.steps += len(program)
        for rule, description in sorted(uses, key=lambda use: use[1]):
            self.uses[rule].append(f"{label}: {description}")
        if difference is None:
            return None
        # The message and the command of a false error identify its kind, so only its first occurrence is shrunk.
        if shrinks and not (difference.aspect == "outcome" and difference.kind() in self.kinds):
            waits = self.waits
            difference = shrink(difference, lambda smaller: self._run(smaller, set()))
            self.waits = waits
        kind = self.kinds.setdefault(difference.kind(), Kind(difference, self.programs))
        kind.seeds.append(label)
        return kind

    def _reference(self):
        self._postgres = self._postgres or Postgres(self.callback)
        return self._postgres

    def _run(self, program, uses):
        self._filestore = self._filestore or FileStore(self._cluster_cleanups.callback, self._nodes)
        try:
            if self._sessions == 1:
                comparison.compare(self._filestore, self._reference(), program, self._rules, uses)
            else:
                self.waits += interleaving.interleave(self._filestore, program, self._rules, uses)
            difference = None
        except Found as found:
            difference = found.difference
        try:
            self._filestore.clear()
        except (ConnectionError, RuntimeError) as error:
            difference = difference or Difference("failure of the cleanup", f"{error}\n{self._filestore.last_words()}", history=[*program, steps.CHECK])
            self._cluster_cleanups.close()
            self._filestore = None
        return difference

    def summary(self):
        lines = [f"{self.programs} programs, {self.steps} steps" + (f", {self.waits} lock waits" if self._sessions > 1 else "")]
        for title, rules in ("Excused differences", EXCUSES), ("Known differences", KNOWN):
            lines += ["", f"{title}:", *(f"{len(self.uses[rule]):7}  {rule.name}" for rule in rules if rule in self.uses)]
        lines += ["", "Unexplained differences (programs, first at program, kind, seeds):"]
        lines += [f"{len(kind.seeds):7} {kind.first_program:7}  {name}  {kind.seeds[:5]}" for name, kind in self.kinds.items()]
        counts = [count for power in range(20) if (count := 100 << power) < self.programs] + [self.programs]
        curve = ", ".join(f"{sum(kind.first_program <= count for kind in self.kinds.values())} after {count}" for count in counts)
        return "\n".join([*lines, "", f"Kinds against programs: {curve}"])
