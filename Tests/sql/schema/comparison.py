"""Runs a program on both servers, in one session at a time, and compares everything that can be observed."""

import collections
import itertools
import re

from connection import Result

from . import changes, integrity, state, steps
from .differences import Difference, Found, Remedy, explanation

# The types of extensions have fixed OIDs from here on in FileStore, and those of users' objects in PostgreSQL.
FIRST_EXTENSION_OID = 15_000


class _Explained(Exception):
    """Ends a run of the program, because the servers are no longer in step."""

    def __init__(self, remedy, position):
        super().__init__(remedy)
        self.remedy = remedy
        self.position = position


def compare(filestore, postgres, program, rules, uses):
    """Raises `Found` at the first difference that no rule explains. Adds pairs of a rule and a description to the set `uses`."""
    program = list(program)
    while True:
        with filestore.sessions(2 if steps.SWITCH in program else 1) as ours, postgres.sessions() as theirs:
            try:
                _Run(filestore, postgres, ours, theirs, rules, uses).run(program)
                return
            except _Explained as explained:
                if explained.remedy is Remedy.END:
                    return
                position = explained.position - (explained.remedy is Remedy.OMIT_PREVIOUS_STEP)
                program[position:position + 1] = ["rollback"] if program[position] == "commit" else []
        filestore.clear()


def surplus(ours, theirs):
    """Returns the items that only the first multiset has, and those that only the second has."""
    ours = collections.Counter(ours)
    theirs = collections.Counter(theirs)
    return sorted((ours - theirs).elements(), key=str), sorted((theirs - ours).elements(), key=str)


def outcome(session, step):
    """Runs a step. An error that a block has handled counts as its result, because the block then has no effect either."""
    result = session.run_step(step)
    handled = next((trace for trace in session.traces if trace.startswith("handled ")), None)
    if handled is None or result.state:
        return result
    _, state, message = handled.split(" ", 2)
    return Result(state, message, context=step)


def built_in_types(result):
    return [oid if oid < FIRST_EXTENSION_OID else None for oid in result.types]


def may_have_computed_rows(result):
    """Returns whether a statement has failed in a way that is possible after its first row."""
    return result.state is not None and (result.state in ("42501", "42P17") or not result.state.startswith(("42", "25", "2B", "3F")))


class _Run:
    def __init__(self, filestore, postgres, ours, theirs, rules, uses):
        self._filestore = filestore
        self._postgres = postgres
        self._turns = itertools.cycle(zip(ours, theirs))
        self._ours, self._theirs = next(self._turns)
        self._rules = rules
        self._uses = uses
        self._history = []
        self._transaction = []
        # The text of each prepared statement, by PostgreSQL's session and the name.
        self._prepared = {}
        self._slots = []
        self._has_failed_since_alignment = False

    def run(self, program):
        try:
            for step in program:
                self._run_step(step)
            self._report(self._filestore.damage())
        except (ConnectionError, RuntimeError) as error:
            raise Found(Difference("failure", f"{error}\n{self._filestore.last_words()}", history=self._history)) from error

    def _run_step(self, step):
        self._history.append(step)
        statement = self._statement_of(step)
        self._transaction = [statement] if self._theirs.is_idle else [*self._transaction, statement]
        is_outside_session = step in (steps.CHECK, steps.SWITCH) or any(steps.annotation(step, name) for name in ("slot", "api", "job"))
        if is_outside_session and not self._theirs.is_idle:
            # Only shrinking can put such a step into a transaction, for whose locks it would then wait.
            return
        if step == steps.CHECK:
            self._compare_state()
        elif step == steps.SWITCH:
            self._ours, self._theirs = next(self._turns)
        elif plugin := steps.annotation(step, "slot"):
            self._slots = [state.Slot(server.observer, plugin) for server in (self._filestore, self._postgres)]
        elif steps.annotation(step, "job"):
            self._compare_job(step)
        else:
            compare_step = self._compare_call if is_outside_session else self._compare_statement
            compare_step(step)
            self._align_sequences()
            if self._slots and self._theirs.is_idle:
                self._compare_slots()

    def _statement_of(self, step):
        """Returns the prepared statement with its argument if the step executes one, and otherwise the step."""
        call = re.match(r"execute (\w+) \((\d+)\)", step)
        prepared = call and self._prepared.get((self._theirs, call[1]))
        return prepared.replace("$1", call[2]) if prepared else step

    def _compare_statement(self, step):
        ours = outcome(self._ours, step)
        theirs = outcome(self._theirs, step)
        if theirs.state is None and (prepared := re.match(r"prepare (\w+) \(int\) as (.*)", step)):
            self._prepared[self._theirs, prepared[1]] = prepared[2]
        self._has_failed_since_alignment |= may_have_computed_rows(theirs)
        if ours.state != theirs.state or (ours.state or "").startswith("XX") or self._ours.has_failed != self._theirs.has_failed:
            self._explain("outcome", ours, theirs)
        elif ours.state is None:
            if ours.tag != theirs.tag:
                self._explain("tag", ours, theirs)
            if ours.names != theirs.names or any(surplus(ours.rows, theirs.rows)):
                self._explain("rows", ours, theirs)
            if built_in_types(ours) != built_in_types(theirs):
                self._explain("types of the result", ours.types, theirs.types)
            self._compare_sets("traces", self._ours.traces, self._theirs.traces)

    def _compare_call(self, step):
        ours = self._filestore.call(step)
        theirs = self._postgres.call(step)
        self._has_failed_since_alignment |= theirs.state is not None
        # The row API has its own error codes.
        if (ours.state is None) != (theirs.state is None) or ours.state == "internal":
            self._explain("outcome", ours, theirs)

    def _compare_job(self, step):
        ours = self._filestore.run_job(step)
        theirs = self._postgres.call(step)
        # A job looks for obstacles before it reads a row, so it can have another error.
        if (ours.state is None) != (theirs.state is None) or (ours.state or "").startswith("XX"):
            self._explain("outcome", ours, theirs)
        # The rules for a blocking rewrite do not apply. A job sends nothing.
        if self._slots and (sent := self._slots[0].read()):
            raise Found(Difference("slot after a job", sent, history=list(self._history)))

    def _compare_slots(self):
        """Compares each table by itself, so that a rule for one cannot hide the changes of another."""
        ours, theirs = (changes.by_table(slot.read(), self._transaction) for slot in self._slots)
        for table in sorted(ours.keys() | theirs.keys()):
            self._compare_sets("slot", ours[table], theirs[table])

    def _align_sequences(self):
        """After a failed statement, gives PostgreSQL's sequences the values of FileStore's if a rule allows them to differ."""
        if not self._has_failed_since_alignment or self._theirs.has_failed:
            return
        self._has_failed_since_alignment = False
        query = "select * from tester.sequences()"
        if theirs := self._theirs.rows(query):
            ours, theirs = surplus(self._ours.rows(query), theirs)
            if ours:
                self._explain("sequences after an error", ours, theirs)
            for name, value in ours:
                self._theirs.require(f"select tester.set_sequence('{name}', {value or 'null'})")

    def _compare_state(self):
        sides = [(server.observer, state.Objects(server.observer)) for server in (self._filestore, self._postgres)]
        ours, theirs = (state.catalog(*side, self._history) for side in sides)
        for part in theirs:
            only_ours, only_theirs = surplus(ours[part], theirs[part])
            for name in sorted({row[0] for row in only_ours + only_theirs}):
                named = ([row for row in rows if row[0] == name] for rows in (only_ours, only_theirs))
                self._explain(f"catalog of {part}", *named, whole=(ours[part], theirs[part]))
        self._compare_sets("table contents", *(state.contents(*side) for side in sides))
        # Rows that equal PostgreSQL's need no check of their constraints.
        self._report(integrity.index_problems(*sides[0]))

    def _report(self, problems):
        for name, evidence in integrity.without_intended(problems, self._history):
            self._explain(name, evidence, ())

    def _verify_accepted_step(self):
        """Commits a step that only FileStore has accepted. A rule may excuse that, but never any damage that it does."""
        self._ours.run("commit")
        self._history += ["commit", steps.CHECK]
        observer = self._filestore.observer
        self._report(integrity.problems(observer, state.Objects(observer)) + self._filestore.damage())

    def _compare_sets(self, aspect, ours, theirs):
        only_ours, only_theirs = surplus(ours, theirs)
        if only_ours or only_theirs:
            self._explain(aspect, only_ours, only_theirs, whole=(ours, theirs))

    def _explain(self, aspect, ours, theirs, whole=((), ())):
        """Returns if the program can continue."""
        difference = Difference(aspect, ours, theirs, list(self._history), list(self._transaction), self._postgres.observer.rows, whole)
        rule = explanation(difference, self._rules)
        if rule is None:
            raise Found(difference)
        self._uses.add((rule, f"{difference.step}\n{difference.describe()}"))
        # Two errors have the same effect, whatever their SQLSTATEs are.
        have_both_failed = aspect == "outcome" and all(difference.states)
        if rule.remedy is not Remedy.NONE and not (have_both_failed and rule.remedy is Remedy.OMIT_STEP):
            position = len(self._history) - 1
            if difference.states[:1] == (None,):
                self._verify_accepted_step()
            elif rule.remedy is Remedy.END:
                self._report(self._filestore.damage())
            raise _Explained(rule.remedy, position)
