"""Accounts for the writes of concurrent sessions, without predicting their order or their effects.

Every table has the column `trail`. An insertion gives each row a unique trail such as `#17.0`, in which 17 is the statement's
signature. An update appends its signature, as in `#17.0 #23`. So the rows show which statements have been applied to them.

The schema `bank` has a table of accounts whose sum never changes, and a table that no other step uses.
"""

import collections
import re
from dataclasses import dataclass

from . import steps
from .catalog import TRAIL

TOTAL = "300"
SUM_QUERY = "select sum(balance) from bank.account"
SETUP = [
    "create schema bank",
    "create table bank.account (id int primary key, balance int)",
    "insert into bank.account values (1, 100), (2, 100), (3, 100)",
    "create table bank.unrelated as select 1 as id"]


def bank_step(choose):
    payer, payee = choose.random.sample((1, 2, 3), 2)
    transfer = f"update bank.account set balance = balance - 7 where id = {payer}; update bank.account set balance = balance + 7 where id = {payee}"
    change = choose.one(f"alter column balance type {choose.one('int', 'bigint')}",
                        "add unique (balance, id)", "/*filestore set (colocation = 'x'),*/ set without oids")
    return choose.one(transfer, transfer, f"do $$ begin {transfer}; end $$", SUM_QUERY, f"alter table bank.account {change}")


def unrelated_change(choose):
    return choose.one("analyze bank.unrelated", f"comment on table bank.unrelated is '{choose.number()}'",
                      f"alter table bank.unrelated add column c{choose.number()} int", f"create table bank.t{choose.number()} ()")


@dataclass
class Statement:
    """A statement that has succeeded. `count` is the number of rows that its command tag reports, if any."""

    text: str
    count: int | None

    @property
    def signature(self):
        # The hint `Rows` has the same notation for a count.
        found = re.search(r"#\d+", re.sub(r"/\*\+.*?\*/", "", self.text))
        return found and found[0]

    @property
    def may_remove_rows(self):
        is_deletion = re.search(r"delete from|then delete", self.text) and self.count != 0
        return bool(is_deletion or re.match(r"truncate|drop |alter .* drop ", self.text))


class Ledger:
    """Follows the transactions of all sessions. `audit` compares those that have committed since its last call with the rows."""

    def __init__(self):
        self._trails = {}
        self._committed = []
        self._pending = collections.defaultdict(list)

    def record(self, session, step, result, is_idle):
        """Notes a step's result. `is_idle` says whether the session is outside a transaction block afterwards."""
        pending = self._pending[session]
        text = steps.for_filestore(step)
        if result.state is None and text.startswith("rollback to"):
            savepoint = text.replace("rollback to", "savepoint")
            del pending[max(place for place, statement in enumerate(pending) if statement.text == savepoint) + 1:]
        elif result.state is None and text.startswith("release"):
            savepoint = text.replace("release", "savepoint")
            next(statement for statement in reversed(pending) if statement.text == savepoint).text = "released"
        elif result.state is None:
            count = re.fullmatch(r"(?:INSERT 0|UPDATE|DELETE|MERGE|COPY) (\d+)", result.tag)
            pending.append(Statement(text + (steps.annotation(step, "data") or ""), int(count[1]) if count else None))
        if is_idle:
            if result.state is None and result.tag != "ROLLBACK":
                self._committed += [statement for statement in pending if "bank." not in statement.text]
            pending.clear()

    def audit(self, observer, objects, has_cascades):
        """Returns pairs of the name of a broken invariant and its evidence. No transaction may be open."""
        trails = _read_trails(observer, objects)
        before = self._trails
        self._trails = {trail[0]: trail for trail in trails}
        problems = [*_repetitions(trails), *_signatures(before, self._trails, self._committed), *_removals(before, self._trails, self._committed, has_cascades)]
        self._committed = []
        total = observer.run(SUM_QUERY)
        return problems + list(check_sum(total))


def check_sum(result):
    """A sum over no rows is not wrong: the accounts have not been opened yet, or an old snapshot has met a rewrite."""
    if result.state is None and result.rows[0][0] not in (TOTAL, None):
        yield "broken sum", f"{result.rows[0][0]} instead of {TOTAL}"


def _read_trails(observer, objects):
    """Returns the trail of each row, as a list of words."""
    query = f"select attrelid::regclass from pg_attribute where attrelid in ({objects.relations}) and attname = '{TRAIL}'"
    parts = [f"select {TRAIL} from only {name}" for (name,) in observer.rows(query) if objects.stored.get(name) == "r"]
    return [trail.split() for (trail,) in observer.rows(" union all ".join(parts))] if parts else []


def _repetitions(trails):
    origins = collections.Counter(trail[0] for trail in trails)
    for trail in trails:
        if origins[trail[0]] > 1 or len(set(trail)) < len(trail):
            yield "statement applied twice", " ".join(trail)


def _signatures(before, after, committed):
    signed = collections.Counter()
    for origin, trail in after.items():
        old = before.get(origin, [])
        if trail[:len(old)] != old:
            yield "lost update", f"{old} has become {trail}"
        signed.update(word.partition(".")[0] for word in trail[len(old):])
    is_complete = not any(statement.may_remove_rows for statement in committed)
    for statement in committed:
        found = signed.pop(statement.signature, 0)
        if statement.signature and statement.count is not None and (found > statement.count or found < statement.count and is_complete):
            yield "count disagrees with effect", f"{found} rows instead of {statement.count} show: {statement.text}"
    for signature in signed:
        yield "effect of an uncommitted statement", signature


def _removals(before, after, committed, has_cascades):
    """Compares the rows that have disappeared with the counts of DELETE, if no other statement can have removed them."""
    removers = [statement for statement in committed if statement.may_remove_rows]
    if not all(statement.text.startswith("delete") for statement in removers):
        return
    deleted = sum(statement.count for statement in removers)
    gone = sorted(before.keys() - after.keys())
    # A row can also have been both inserted and deleted since the last audit.
    has_insertions = any(re.search(r"insert|^copy", statement.text) for statement in committed)
    if len(gone) > deleted and not (has_cascades and deleted) or len(gone) < deleted and not has_insertions:
        yield "count disagrees with effect", f"DELETE has reported {deleted} rows, and these are gone: {gone}"
