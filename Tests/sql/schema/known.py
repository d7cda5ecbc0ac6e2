"""The faults of FileStore that have not been fixed. A search continues past them. Delete a rule together with its fault."""

import re

from .differences import Remedy, Rules

KNOWN = Rules()
rule = KNOWN.rule


@rule(Remedy.NONE)
def printed_constant_with_a_nested_modifier(difference):
    """In a constant array or record, a value of a domain over `numeric(4,1)` or `char(3)` is printed as it was written, without padding."""
    if not difference.aspect.startswith("catalog") or not re.search(r"[)}]'::(\w+\.)?[ytv]\d", str(difference.ours)):
        return False
    return re.sub(r'\.?0\b|[ "()\\]', "", str(difference.ours)) == re.sub(r'\.?0\b|[ "()\\]', "", str(difference.theirs))


@rule(Remedy.END)
def new_type_of_a_column_with_a_domain(difference):
    """PostgreSQL stores the cast from a domain to its base type in a check, and so can still apply it after the column has got another type."""
    is_refused = difference.states == ("42883", None) and difference.step_has(r"alter column \w+ type")
    return is_refused and difference.history_has("^create domain") and difference.history_has(r"\bcheck \(")


@rule(Remedy.END)
def view_of_a_whole_row(difference):
    """Such a view depends on all columns of the table, so none can get another type or be dropped without it (Docs/SQL/Views.md)."""
    history = "\n".join(difference.history)
    views = re.findall(r"^create .*view (?:\w+\.)?(\w+) .*to_jsonb\(x\)", history, re.MULTILINE)
    if missing := missing_relation(difference):
        cascade = rf"view (\w+\.)?{missing} .*drop (column|attribute|type|domain) [^\n]*cascade"
        return missing in views and re.search(cascade, history, re.DOTALL)
    is_refused = difference.states[:1] == ("0A000",) and "used by a view" in difference.ours.message
    is_kept = difference.states == ("2BP01", None) and difference.step_has("drop (column|attribute)")
    return bool(views) and (is_refused or is_kept)


def missing_relation(difference):
    """Returns the unqualified name of the relation that FileStore lacks, according to its catalog or its error, or None."""
    if difference.symptom() == "catalog of relations, missing object":
        return difference.theirs[0][0].split(".")[-1]
    named = difference.states[:1] == ("42P01",) and re.search(r'"(?:\w+\.)?(\w+)" does not exist', difference.ours.message)
    return named[1] if named else None


@rule(Remedy.OMIT_STEP)
def removal_needs_execute_on_an_index_function(difference):
    """FileStore computes the index entries of a removed row, and checks the privilege as for any call (Docs/Operating/Access-control.md)."""
    if difference.states != ("42501", None) or "permission denied for function im" not in difference.ours.message:
        return False
    return difference.history_has(r"^create (unique )?index .*im\d") and difference.step_has(r"delete|update|^call|fn\d")


@rule(Remedy.OMIT_STEP)
def empty_index_needs_no_execute(difference):
    """FileStore checks the privilege when it calls a function, so an index that gets no row needs none. PostgreSQL checks it first."""
    if difference.states != (None, "42501") or "permission denied for function im" not in difference.theirs.message:
        return False
    table = re.match(r"create (?:unique )?index .*?on (?:only )?(\S+)", difference.step)
    if not table or not difference.transaction_has("^(alter|truncate|lock|create table|drop)"):
        return bool(table) and not difference.ask(f"select from {table[1]}")
    # Another session would wait for the transaction's locks, so the steps have to show that the table is empty.
    name = re.escape(table[1])
    steps = [step for step in difference.history if re.search(rf"(table|truncate .*|into|copy|partition) ?{name}\b(?! owner)", step)]
    return bool(steps) and re.match(rf"truncate |create table {name} \(", steps[-1]) is not None


@rule(Remedy.OMIT_STEP)
def cascade_precedes_the_check_of_an_older_key(difference):
    """Of two foreign keys on the same columns, the one that cascades can act first. PostgreSQL takes them in the order of their creation."""
    name = difference.states == (None, "23503") and re.match(r'update or delete .* constraint "(\w+)"', difference.theirs.message)
    history = "\n".join(difference.history)
    key = name and re.search(rf"constraint {name[1]} (foreign key \([^)]*\) references \S+)", history)
    return bool(key) and re.search(rf"{re.escape(key[1])}[^\n]* cascade", history[key.end():]) is not None


@rule(Remedy.OMIT_STEP)
def type_of_a_row_that_a_partitioned_table_uses(difference):
    """FileStore can accept ALTER TYPE although a column of a partitioned table has the table's row type."""
    user = difference.states == (None, "0A000") and re.search(r'because column "(\w+)\.\w+" uses its row type', difference.theirs.message)
    return bool(user) and difference.history_has(rf"^create table {user[1]} .*partition by")


@rule(Remedy.OMIT_STEP)
def constraint_of_a_typed_table_gets_a_name(difference):
    """PostgreSQL refuses to rename such a constraint, with an error about columns."""
    return difference.states == (None, "42809") and "column of typed table" in difference.theirs.message and difference.step_has("rename constraint")


@rule(Remedy.OMIT_STEP)
def two_columns_of_a_view_for_one_of_its_table(difference):
    """An INSERT that names both fails as if it had named one twice. PostgreSQL accepts it if one of them has only DEFAULT."""
    if difference.states[:1] != ("42701",) or not difference.step_has(r"insert into (\w+\.)?v\d"):
        return False
    return difference.theirs.state is not None or difference.step_has(r"\bdefault\b")


@rule(Remedy.END)
def commit_after_the_removal_of_former_storage(difference):
    """On a follower, a session's first insert after another session has rewritten the table can leave its transaction tied to the former storage.

    If that storage is removed before the commit, which takes at least `history-retention`, the commit fails. A retry succeeds.
    """
    if difference.states != ("40001", None) or "dropped or rewritten concurrently" not in difference.ours.message:
        return False
    return difference.step == "commit" and difference.history_has("switch") and difference.transaction_has("^insert")
