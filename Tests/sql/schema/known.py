"""The faults of FileStore that have not been fixed. A search continues past them. Delete a rule together with its fault."""

import re

from .differences import Remedy, Rules
from .excuses import violated_constraint

KNOWN = Rules()
rule = KNOWN.rule


@rule(Remedy.OMIT_STEP)
def schema_change_runs_unrelated_deferred_checks(difference):
    """A change of a type or of a table's partitions first runs all deferred checks of the transaction."""
    is_violation = difference.states[:1] in (("23503",), ("23505",), ("23P01",))
    return is_violation and difference.step_has(r"^alter .* (type|detach) ") and difference.history_has("deferred") and len(difference.transaction) > 2


@rule(Remedy.OMIT_STEP)
def pending_trigger_of_a_partition_blocks_its_parent(difference):
    """The pending events of a partition block every ALTER TABLE of its parent, also those that PostgreSQL allows."""
    return difference.states[:1] == ("55006",) and difference.step_has("^alter table") and difference.history_has("partition by")


@rule(Remedy.OMIT_STEP)
def undone_schema_changes_fail_a_serializable_commit(difference):
    """In a colocation group, a schema change after a rollback to a savepoint makes the transaction's own snapshot look outdated."""
    is_lost_lock = difference.states[:1] == ("40001",) and "lost a lock" in difference.ours.message
    return is_lost_lock and difference.transaction_has("serializable") and difference.transaction_has("^rollback to")


@rule(Remedy.END)
def deferred_trigger_sees_an_old_name(difference):
    """TG_TABLE_NAME and TG_TABLE_SCHEMA are those of the time when the statement was planned."""
    if difference.aspect not in ("traces", "table contents") or not difference.history_has("rename to|set schema"):
        return False
    ours, theirs = (sorted(re.sub(r" on \S+ as ", " ", str(trace)) for trace in traces) for traces in (difference.ours, difference.theirs))
    return ours == theirs


@rule(Remedy.OMIT_STEP)
def match_full_is_checked_at_once(difference):
    """A key that is partly null fails when it is extracted, even if its check is deferred or its constraint is not valid."""
    if difference.states != ("23503", None) or "insert or update" not in difference.ours.message:
        return False
    return difference.history_has(rf"{violated_constraint(difference)} foreign key [^k]*, [^k]*match full") and difference.history_has("deferrable|not valid")


@rule(Remedy.NONE)
def copy_reports_a_missing_privilege_as_a_conflict(difference):
    """COPY is not repeated when the check of privileges asks for a new plan."""
    return difference.states == ("40001", "42501") and difference.step_has("^copy")


@rule(Remedy.OMIT_STEP)
def replica_identity_is_checked_by_the_planner(difference):
    """So PREPARE and CREATE FUNCTION fail, and the error precedes that of a missing privilege."""
    if difference.states[:1] not in (("55000",), ("42P10",)) or "which is in publication" not in difference.ours.message:
        return False
    return difference.theirs.state == "42501" or difference.step_has("^(prepare|create or replace function)")


@rule(Remedy.OMIT_STEP)
def prepare_checks_the_arbiter(difference):
    """PREPARE reports an unusable target of ON CONFLICT, which PostgreSQL reports only at EXECUTE."""
    return difference.states in (("55000", None), ("42P10", None), ("42704", None)) and difference.step_has("^prepare .* on conflict")


@rule(Remedy.NONE)
def arbiter_without_an_index(difference):
    """ON CONFLICT ON CONSTRAINT says that a check or a foreign key does not exist, instead of that it has no index."""
    return difference.states == ("42704", "42809") and difference.step_has("on conflict on constraint")


@rule(Remedy.END)
def generated_name_of_a_domain_check(difference):
    """PostgreSQL avoids the names of all constraints in the schema, and FileStore only those of the domain."""
    is_name_missing = difference.states[:1] == ("42704",) and difference.step_has("^alter domain")
    return (is_name_missing or difference.aspect == "catalog of constraints" and re.search(r" y\d+_check", str([difference.ours, difference.theirs]))
            ) and difference.history_has(r"alter type \S+ (rename to|set schema)")


@rule(Remedy.END)
def key_of_a_new_partition_is_merged(difference):
    """A unique constraint in CREATE TABLE PARTITION OF is left out if the parent has a key on the same columns."""
    return difference.symptom() == "catalog of relations, missing object" and "_key" in difference.theirs[0][0] and difference.history_has(
        r"partition of \S+ \(\w+ unique")


@rule(Remedy.OMIT_STEP)
def set_constraints_ignores_a_namesake(difference):
    """SET CONSTRAINTS accepts a name if one constraint with it is deferrable. PostgreSQL requires that of all."""
    return difference.states == (None, "42809") and difference.step_has("^set constraints")
