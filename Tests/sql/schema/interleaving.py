"""Runs a program in several sessions of FileStore, and checks invariants that hold for every order of their statements.

One thread sends the steps in the program's order. It continues with the next step once the last one has finished or waits for a
lock. The steps of a waiting session are queued. A check first lets all sessions finish, and commits what they have left open.
"""

import collections
import time

from . import integrity, ledger, state, steps
from .differences import Difference, Found, explanation

# How long a step may run before the server is asked whether it waits for a lock.
POLL_SECONDS = 0.02
# A step that has not finished after this time is assumed to wait for something that is not a lock, such as older transactions.
SLOW_SECONDS = 3
STUCK_SECONDS = 120
INTERNAL_ERRORS = ("XX", "58", "08", "internal")


def interleave(filestore, program, rules, uses):
    """Raises `Found` at the first problem that no rule explains. Returns the number of steps that have waited."""
    count = 1 + max(int(steps.annotation(step, "session") or 0) for step in program)
    with filestore.sessions(count) as sessions:
        run = _Run(filestore, sessions, rules, uses)
        run.run(program)
        return run.waits


class _Explained(Exception):
    """Ends the program, because its later checks would only repeat the problem."""


class _Client:
    """A session, the step that it is running, and those that it has yet to run."""

    def __init__(self, session):
        self.session = session
        self.process_id = session.rows("select pg_backend_pid()")[0][0]
        self.running = None
        self.queue = collections.deque()


class _Run:
    def __init__(self, filestore, sessions, rules, uses):
        self._filestore = filestore
        self._clients = [_Client(session) for session in sessions]
        self._rules = rules
        self._uses = uses
        self._ledger = ledger.Ledger()
        self._history = []
        self._transcript = []
        self.waits = 0

    def run(self, program):
        try:
            for step in program:
                if step != steps.CHECK or self._history[-1:] != [step]:
                    self._history.append(step)
                    self._run_step(step)
            for problem in self._filestore.damage():
                self._explain(*problem)
        except (ConnectionError, RuntimeError) as error:
            raise Found(Difference("failure", f"{error}\n{self._filestore.last_words()}", history=self._history)) from error
        except _Explained:
            pass

    def _run_step(self, step):
        if step == steps.CHECK:
            self._finish_transactions()
            self._check()
        elif steps.annotation(step, "api"):
            self._filestore.call(step)
        elif steps.annotation(step, "job"):
            self._run_job(step)
        else:
            self._clients[int(steps.annotation(step, "session") or 0)].queue.append(step)
            self._advance()

    def _run_job(self, step):
        """A job waits for open transactions. It may fail, because the sessions can change or drop its table."""
        self._finish_transactions()
        result = self._filestore.run_job(step)
        if result.state and result.state.startswith(INTERNAL_ERRORS):
            self._explain("internal error", f"{result.state} {result.message}, in: {step}")

    def _advance(self):
        """Runs the queued steps, until each session is either idle or waiting."""
        while any([self._advance_client(client) for client in self._clients]):
            pass

    def _advance_client(self, client):
        """Returns whether a step has finished."""
        is_new = client.running is None
        if is_new:
            if not client.queue:
                return False
            client.running = client.queue.popleft()
            client.session.send(client.running)
        deadline = time.monotonic() + (SLOW_SECONDS if is_new else POLL_SECONDS * 10)
        while (result := client.session.receive(POLL_SECONDS)) is None:
            if self._is_blocked(client) or time.monotonic() > deadline:
                self.waits += is_new
                self._transcript += [f"waits: {client.running}"] * is_new
                return False
        step = client.running
        client.running = None
        self._examine(client, step, result)
        return True

    def _is_blocked(self, client):
        return self._filestore.observer.rows(f"select pg_blocking_pids({client.process_id})")[0][0] != "{}"

    def _examine(self, client, step, result):
        if steps.annotation(step, "session"):
            self._transcript.append(f"{result.state or result.tag}: {step}")
        self._ledger.record(client, step, result, client.session.is_idle)
        if result.state and result.state.startswith(INTERNAL_ERRORS):
            self._explain("internal error", f"{result.state} {result.message}")
        if " returning " in step and result.state is None and result.tag.split()[-1] != str(len(result.rows)):
            self._explain("count disagrees with effect", f"{result.tag} has returned {len(result.rows)} rows")
        if step.endswith(ledger.SUM_QUERY):
            for problem in ledger.check_sum(result):
                self._explain(*problem)

    def _finish_transactions(self):
        deadline = time.monotonic() + STUCK_SECONDS
        while busy := [client for client in self._clients if client.running or client.queue or not client.session.is_idle]:
            for client in busy:
                if not client.running and not client.queue:
                    client.queue.append("commit")
            self._advance()
            if time.monotonic() > deadline:
                raise RuntimeError(f"these steps do not end: {[client.running for client in busy]}")

    def _check(self):
        observer = self._filestore.observer
        objects = state.Objects(observer)
        has_cascades = any("on delete cascade" in step for step in self._history)
        for problem in self._ledger.audit(observer, objects, has_cascades) + integrity.problems(observer, objects):
            self._explain(*problem)
        self._transcript = []

    def _explain(self, aspect, evidence):
        difference = Difference(aspect, "\n".join([evidence, *self._transcript]), history=list(self._history))
        rule = explanation(difference, self._rules)
        if rule is None:
            raise Found(difference)
        self._uses.add((rule, difference.describe()))
        raise _Explained
