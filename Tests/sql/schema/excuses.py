"""The differences from PostgreSQL that are not faults. Each is either documented, or left open by PostgreSQL itself."""

import collections
import re

from . import steps
from .changes import deletes_inserted_row, inserts_all_rows, is_insertion, table_of
from .differences import Remedy, Rules

EXCUSES = Rules()
rule = EXCUSES.rule

# The errors that depend on a row: data exceptions, constraints, check options, policies, cardinality, and those of triggers.
ROW_ERRORS = ("21", "22", "23", "27", "44", "P0")
DEFINITION_ERRORS = ("0A", "2B", "3F", "42", "55000")


def is_row_error(result):
    is_moved_by_trigger = result.state == "0A000" and re.match("moving (a )?row to another partition", result.message) is not None
    return result.state is not None and (result.state.startswith(ROW_ERRORS) or "row-level security" in result.message or is_moved_by_trigger)


def refuses(difference, *messages):
    """Returns whether FileStore has answered 0A000 with one of these messages."""
    return difference.states[:1] == ("0A000",) and any(message in difference.ours.message for message in messages)


# -- online rewrites (Docs/Operating/Rewrites.md and Docs/SQL/Distributed-tables.md)


def distributions(difference):
    """Returns the column of each table that the program has distributed and not yet gathered, by the table's name without its schema."""
    columns = {}
    last_job = ""
    for step in difference.history:
        if found := re.search(r"fs_distribute\('\{\w+\.(\w+):(\w+)", step):
            columns[found[1]] = found[2]
        elif steps.annotation(step, "job") == steps.FINISH_JOB and "fs_undistribute" in last_job:
            columns.clear()
        last_job = steps.annotation(step, "job") or last_job
    return columns


@rule(Remedy.END)
def rewrite_of_a_type_that_a_temporary_table_uses(difference):
    """A job runs in its own session, which the temporary objects of other sessions do not hinder (Docs/SQL/Temporary-tables.md)."""
    user = difference.states == (None, "0A000") and re.search(r'because column "(\w+)\.\w+" uses its row type', difference.theirs.message)
    return bool(user) and difference.step_has("fs_rewrite") and difference.history_has(rf"^create temp table {user[1]} ")


@rule(Remedy.END)
def replica_identity_of_a_replaced_key(difference):
    """A job's new primary key stays the replica identity. PostgreSQL has to drop the old key first (Docs/Operating/Rewrites.md)."""
    if difference.symptom() != "catalog of indexes, property 4" or difference.ours[0][4] != "t":
        return False
    replacement = r"replica identity using index (\w+)\b.*drop constraint \1, add constraint \w+ primary key [^\n]*fs_rewrite"
    return re.search(replacement, "\n".join(difference.history), re.DOTALL) is not None


@rule(Remedy.OMIT_STEP)
def obstacle_to_an_online_rewrite(difference):
    """A job refuses what it cannot do while writers continue, and a table that could not be partitioned."""
    if not difference.step_has(r"/\*job call") or difference.states[1:] != (None,):
        return False
    if difference.ours.state == "55000" and re.fullmatch("index .* is not valid", difference.ours.message):
        return True
    if difference.step_has("fs_distribute"):
        # 42704: the type has no hash function. 42P17: the column is generated.
        return difference.ours.state in ("0A000", "42704", "42P17") or (difference.ours.state == "42P16" and "NO INHERIT" in difference.ours.message)
    if difference.step_has("fs_rewrite"):
        is_inheritance = difference.ours.message.endswith("has a parent or a child") and difference.history_has("inherit")
        return (difference.step_has("^alter table") or is_inheritance) and difference.ours.state == "0A000"
    return not distributions(difference) and bool(re.search("is not distributed|has no hash partition", difference.ours.message))


@rule(Remedy.OMIT_STEP)
def new_primary_key_with_the_same_columns(difference):
    """A job keeps what depends on a key if the columns stay the same. The statement that stands for the job has to drop the key."""
    replaced = re.search(r"^alter table (\S+) drop constraint .*fs_rewrite\(.*add primary key \(([^)]*)\)", difference.step)
    if not replaced or difference.states != (None, "2BP01"):
        return False
    columns = difference.ask(f"""select attname from pg_index join pg_attribute on attrelid = indrelid and attnum = any (indkey)
        where indisprimary and indrelid = '{replaced[1]}'::regclass""")
    return sorted(row[0] for row in columns) == sorted(replaced[2].split(", "))


@rule(Remedy.OMIT_STEP)
def new_primary_key_after_an_omitted_step(difference):
    """The statement that stands for the job drops the former key by its name, which an omitted step should have given it."""
    replaced = re.search(r"^alter table \S+ drop constraint (\w+), .*fs_rewrite\('[^']*', 'add primary key", difference.step)
    return bool(replaced) and difference.states == (None, "42704") and difference.theirs.message.startswith(f'constraint "{replaced[1]}" of')


@rule(Remedy.OMIT_STEP)
def new_type_of_a_key_whose_partition_is_referenced(difference):
    """A job keeps a foreign key to a partition. PostgreSQL drops the key of the parent first, and fails because of that foreign key."""
    if difference.states != (None, "2BP01") or not re.search(r"fs_rewrite\('[^']*', 'alter column \w+ type", difference.step):
        return False
    return bool(difference.ask("select from pg_constraint join pg_class c on c.oid = confrelid where relispartition and conparentid = 0"))


@rule(Remedy.NONE)
def comment_on_a_replaced_primary_key(difference):
    """A job passes the comment of a primary key on to the new one. The statement that stands for the job drops it with the old key."""
    if difference.symptom() != "catalog of constraints, property 6":
        return False
    identity, definition, *_, comment = difference.ours[0]
    if not definition.startswith("PRIMARY KEY") or comment != "note" or difference.theirs[0][-1] is not None:
        return False
    table, _, name = identity.split()
    (root,), = difference.ask(f"select relname from pg_class where oid = coalesce(pg_partition_root('{table}'), '{table}')")
    steps_in_order = rf"comment on constraint {name} on .*fs_rewrite\('\w+\.{root}', [^\n]*add primary key"
    return re.search(steps_in_order, "\n".join(difference.history), re.DOTALL)


@rule(Remedy.OMIT_STEP)
def stored_statement_that_names_the_physical_table(difference):
    """In a distributed table, `tableoid` is that of a partition."""
    tables = "|".join(distributions(difference))
    if not tables or difference.aspect not in ("rows", "tag", "traces"):
        return False
    return difference.history_has(rf"^(prepare|declare|create) .*tableoid.* from (only )?(\w+\.)?({tables})\b")


def may_move_rows(difference):
    """Returns whether a table is distributed, and the transaction can update its distribution column."""
    columns = "|".join(distributions(difference).values())
    if not columns:
        return False
    assigns = rf"\bset (?:(?! where ).)*\b({columns})\b(?:[\w, ]*\))? = "
    has_action = difference.history_has("on (update|delete) (cascade|set )") and difference.transaction_has(r"\b(update|delete|merge)\b")
    is_indirect = difference.transaction_has(r"^call |\bfn\d") or difference.history_has("^create .*trigger")
    return difference.transaction_has(assigns) or has_action or (is_indirect and difference.history_has(assigns))


@rule(Remedy.NONE)
def moved_row_in_a_slot(difference):
    """An update that moves a row to another generated partition is sent as a deletion and an insertion."""
    if difference.aspect != "slot" or not may_move_rows(difference):
        return False
    ours, theirs = (collections.Counter(change.split(": ")[1][0] for change in side) for side in (difference.ours, difference.theirs))
    is_distributed = table_of((difference.ours + difference.theirs)[0]).split(".")[-1] in distributions(difference)
    return is_distributed and set(theirs) == {"U"} and ours == {"D": theirs["U"], "I": theirs["U"]}


@rule(Remedy.OMIT_STEP)
def triggers_of_a_moved_row(difference):
    """An update that moves a row to another generated partition fires the row triggers of DELETE and INSERT instead of AFTER UPDATE."""
    if difference.aspect != "traces" or not may_move_rows(difference):
        return False
    table = rf" on \w+\.({'|'.join(distributions(difference))}) "
    return any(re.search(f"ROW (DELETE|INSERT){table}", trace) for trace in difference.ours) or any(
        re.search(f"AFTER ROW UPDATE{table}", trace) for trace in difference.theirs)


@rule(Remedy.OMIT_STEP)
def trigger_that_changes_the_distribution_column(difference):
    """The partition of a new row is chosen before its triggers run."""
    return bool(distributions(difference)) and difference.states[:1] == ("0A000",) and is_row_error(difference.ours)


# -- what PostgreSQL leaves open


@rule(Remedy.NONE)
def order_of_errors_in_rows(difference):
    """The rows violate several rules, and the first error depends on the order of rows and checks."""
    if not difference.states or not is_row_error(difference.ours) or not is_row_error(difference.theirs):
        return False
    if difference.theirs.state != "42501" or not difference.ours.state.startswith("23"):
        return True
    # A policy must reject a row before a constraint can reveal that row or a hidden one. So the errors must come from different rows.
    is_before_policies = re.search("domain|no partition of relation|partition constraint", difference.ours.message)
    return bool(is_before_policies) or may_write_several_rows(difference)


def may_write_several_rows(difference):
    """Returns False if the text of the step shows that it writes at most one row, or rows that get the same constants."""
    if difference.step_has("^copy"):
        return difference.step_has(r"/\*data [^*]*\|")
    if difference.step_has(r"^insert into \S+ (as \w+ )?(\([^)]*\) )?(overriding \w+ value )?(default )?values|^merge .* using \(values"):
        return difference.step_has(r"\), \(")
    return not difference.step_has(r"^update \S+ set \w+ = [\w.']+ where id = \d+( /\*|$)")


@rule(Remedy.OMIT_STEP)
def time_at_which_an_arbiter_is_rejected(difference):
    """PostgreSQL computes the constants before it looks for an arbiter, and rejects a deferrable one only when a row reaches it."""
    if difference.states[:1] == ("55000",) and re.match("ON CONFLICT .* deferrable constraint", difference.ours.message):
        return not difference.step_has("^prepare")
    if difference.states[1:] == ("55000",) and "deferrable unique constraints" in difference.theirs.message:
        return is_row_error(difference.ours) and may_write_several_rows(difference)
    return difference.states[:1] == ("42P10",) and "ON CONFLICT" in difference.ours.message and is_row_error(difference.theirs)


@rule(Remedy.NONE)
def order_of_errors_in_a_definition(difference):
    """A schema change violates several rules, and the servers check them in different orders."""
    is_invalid = [bool(state) and state.startswith(DEFINITION_ERRORS + ROW_ERRORS) for state in difference.states]
    # The rows must not be examined for a role that may not make the change.
    if is_invalid == [True, True] and is_row_error(difference.ours) and difference.theirs.state == "42501":
        return False
    return is_invalid == [True, True] and difference.step_has("^(create|alter|drop|truncate|refresh) ")


@rule(Remedy.NONE)
def order_of_errors_in_the_targets_of_a_write(difference):
    """PostgreSQL finds an assignment to a generated column only after it has analyzed the whole statement, but before it looks for an arbiter."""
    if difference.states == ("42P10", "428C9"):
        return "ON CONFLICT" in difference.ours.message
    return difference.states[:1] == ("428C9",) and (difference.theirs.state or "").startswith(("22", "42"))


@rule(Remedy.NONE)
def order_of_a_view_that_is_not_updatable_and_its_missing_column(difference):
    """PostgreSQL looks up the target columns before it finds that their view is not updatable, and FileStore afterwards."""
    view = difference.states == ("55000", "42703") and re.fullmatch(r'cannot (?:insert into|update) view "(\w+)"', difference.ours.message)
    return bool(view) and difference.theirs.message.endswith(f'of relation "{view[1]}" does not exist')


@rule(Remedy.NONE)
def order_of_a_relation_that_copy_refuses_and_its_columns(difference):
    """PostgreSQL examines the list of columns before it finds that COPY does not accept this kind of relation, and FileStore afterwards."""
    return difference.states in (("42809", "42P10"), ("42809", "42703")) and difference.ours.message.startswith("cannot copy ")


@rule(Remedy.NONE)
def order_of_a_missing_replica_identity_and_another_error(difference):
    """FileStore checks the replica identity while it binds the statement, and PostgreSQL when the statement starts."""
    return bool(difference.states) and all(difference.states) and "which is in publication" in difference.ours.message


@rule(Remedy.NONE)
def order_of_a_denied_call_and_an_error_in_a_row(difference):
    """FileStore checks EXECUTE on the function of a stored expression when it calls it, and PostgreSQL before the first row."""
    return difference.states[1:] == ("42501",) and "for function" in difference.theirs.message and is_row_error(difference.ours)


@rule(Remedy.NONE)
def order_of_a_missing_privilege_and_another_error(difference):
    """The statement would fail for another reason even with the privilege."""
    return "42501" in difference.states and all(state and state.startswith((*DEFINITION_ERRORS, "25001", "25006")) for state in difference.states)


@rule(Remedy.NONE)
def order_of_a_child_of_another_owner_and_a_violated_check(difference):
    """FileStore validates the rows of a table before it visits the children, and so before it finds a child that the role does not own."""
    if difference.states != ("23514", "42501") or not difference.step_has("^alter table .* check"):
        return False
    validated = re.search(r'of relation "(\w+)" is violated', difference.ours.message)
    denied = re.fullmatch(r"must be owner of table (\w+)", difference.theirs.message)
    return bool(validated and denied) and validated[1] != denied[1] and not difference.step_has(rf"^alter table (only )?(\w+\.)?{denied[1]} ")


@rule(Remedy.NONE)
def order_of_a_missing_privilege_and_an_invalid_constant(difference):
    """PostgreSQL converts the constants of a statement before it checks the privileges."""
    if difference.states[:1] != ("42501",) or not difference.ours.message.startswith("permission denied"):
        return False
    return (difference.theirs.state or "").startswith("22") or (is_row_error(difference.theirs) and "domain" in difference.theirs.message)


@rule(Remedy.NONE)
def order_of_a_denied_view_and_a_long_constant(difference):
    """PostgreSQL checks the privileges on a view before it converts the constants, and those on a table afterwards."""
    if difference.states != ("22001", "42501") or not difference.theirs.message.startswith("permission denied for view"):
        return False
    length = re.search(r"\((\d+)\)$", difference.ours.message)
    return bool(length) and any(len(constant) > int(length[1]) for constant in re.findall("'([^']*)'", difference.statement))


@rule(Remedy.NONE)
def order_of_a_denied_sequence_and_an_error_in_a_row(difference):
    """FileStore computes the defaults of several rows before it checks the first one."""
    return difference.states[:1] == ("42501",) and "denied for sequence" in difference.ours.message and is_row_error(difference.theirs)


@rule(Remedy.NONE)
def order_of_a_violated_domain_and_a_denied_sequence(difference):
    """FileStore converts the given values of a row before it computes the defaults, and PostgreSQL goes by the order of the columns."""
    return difference.states[1:] == ("42501",) and "denied for sequence" in difference.theirs.message and (
        is_row_error(difference.ours) and re.match("(value for )?domain ", difference.ours.message) is not None)


@rule(Remedy.NONE)
def order_of_a_read_only_transaction_and_another_error(difference):
    """The statement would fail for another reason even in a transaction that can write."""
    is_invalid = all(state and state.startswith((*DEFINITION_ERRORS, "22", "25001", "25006")) for state in difference.states)
    return "25006" in difference.states and is_invalid and difference.transaction_has("read only")


@rule(Remedy.NONE)
def order_of_a_changed_result_type_and_another_error(difference):
    """PostgreSQL compares the result type of a prepared statement before it plans that again, and FileStore afterwards."""
    if difference.states[1:] != ("0A000",) or "cached plan must not change result type" not in difference.theirs.message:
        return False
    return (difference.ours.state or "").startswith((*DEFINITION_ERRORS, "22"))


@rule(Remedy.OMIT_STEP)
def order_of_rows_under_a_unique_key(difference):
    """Uniqueness is checked after each row, so the outcome of an update of several rows depends on their order."""
    if set(difference.states) != {None, "23505"}:
        return False
    # An update that gives all of its rows the same constants has the same outcome in any order.
    computed = r"\bupdate\b.* set .*(\w [-+*%] \w|\w\(|= \(|= default|\b\w+ = (\w+\.)?([a-e]|id|key)\b.* where)"
    context = difference.ours.context + difference.theirs.context
    if re.search(r"\bupdate\b|SQL function", context, re.IGNORECASE):
        return bool(re.search(computed, context)) or difference.history_has(f"^create .*(function|procedure) .*{computed}|on update cascade")
    tag = difference.ours.tag or difference.theirs.tag
    return difference.step_has(r"\bupdate\b") and tag not in ("UPDATE 0", "UPDATE 1", "MERGE 1", "INSERT 0 1")


@rule(Remedy.NONE)
def sequence_values_of_a_failed_statement(difference):
    """A statement computes several rows at once, so one that fails can have taken other values."""
    return difference.aspect == "sequences after an error"


@rule(Remedy.OMIT_PREVIOUS_STEP)
def order_in_which_a_new_column_is_numbered(difference):
    """A sequence numbers the existing rows in the order of the scan."""
    return difference.aspect == "rows" and difference.step_has("^table ") and has_same_columns(difference) and bool(
        re.search(r"add column .*(serial|identity|nextval)", difference.history[-2]))


@rule(Remedy.END)
def order_in_which_a_statement_numbers_rows(difference):
    """MERGE, UPDATE and the actions of foreign keys take the values of a sequence in the order of their plan."""
    takes_values = difference.history_has("serial|identity|nextval") and difference.history_has("^merge|= default|(update|delete) set default")
    return takes_values and has_exchanged_numbers(difference)


@rule(Remedy.OMIT_STEP)
def order_of_actions_that_take_keys_from_a_sequence(difference):
    """SET DEFAULT can give a row a key that the same statement removes. Whether that is noticed at once depends on the order of the rows."""
    if difference.states != ("23503", None) or difference.theirs.tag in ("DELETE 0", "DELETE 1", "UPDATE 0", "UPDATE 1"):
        return False
    name = re.match(r'update or delete on table "\w+" violates foreign key constraint "(\w+)"', difference.ours.message)
    is_deferred_action = name and difference.history_has(rf"constraint {name[1]} foreign key .* set default.* deferrable")
    return bool(is_deferred_action) and difference.history_has("serial|identity|nextval")


@rule(Remedy.END)
def order_in_which_hidden_rows_are_numbered(difference):
    """A sequence numbers the rows for a new column in the order of the scan, and a policy can hide them from the query that follows."""
    hidden = r"alter table (?:only )?(\S+) [^\n]*(?<!no) force row level security.*alter table (only )?\1 add column [^\n]*(serial|identity|nextval)"
    return re.search(hidden, "\n".join(difference.history), re.DOTALL) and has_exchanged_numbers(difference)


def has_exchanged_numbers(difference):
    """Returns whether the rows or changes of both servers have the same numbers in each place, and are equal apart from those."""
    if difference.aspect not in ("rows", "traces", "slot", "table contents"):
        return False
    ours, theirs = ([str(item) for item in getattr(side, "rows", side)] for side in (difference.ours, difference.theirs))
    if difference.aspect == "table contents":
        # The numbers decide which rows a materialized view selects.
        ours, theirs = ([text for text in texts if not re.match(r"\('(\w+\.)?m\d", text)] or texts for texts in (ours, theirs))
    number = r"(?<![\w.])-?\d+(?:\.\d+)?"

    def shapes(texts):
        return collections.Counter(re.sub(number, "#", text) for text in texts)

    def places(texts):
        return collections.Counter(place for text in texts for place in enumerate(re.findall(rf"{number}|\b(?:None|null)\b", text)))

    return shapes(ours) == shapes(theirs) and places(ours) == places(theirs)


def has_same_columns(difference):
    ours, theirs = ([sorted(column, key=str) for column in zip(*result.rows)] for result in (difference.ours, difference.theirs))
    return ours == theirs


# -- oddities of PostgreSQL


@rule(Remedy.OMIT_STEP)
def owner_that_does_not_change(difference):
    """PostgreSQL checks no right if a type or a routine already has the new owner."""
    if difference.states != ("42501", None) or not difference.step_has(r"^alter (type|routine|schema) \S+ owner to"):
        return False
    *_, owner = difference.step.split()
    return owner == "admin" or any(re.search(rf"(role|owner to|owned by \S+ to) {owner}$", step) for step in difference.history[:-1])


@rule(Remedy.OMIT_STEP)
def prepared_name_in_a_schema_without_usage(difference):
    """FileStore checks USAGE on a schema for the role that executes a statement, and PostgreSQL only when it parses it (Docs/SQL.md)."""
    name = re.match(r"execute (\w+)", difference.step)
    schema = difference.states[:1] == ("42501",) and re.fullmatch(r"permission denied for schema (\w+)", difference.ours.message)
    if not name or not schema or not difference.history_has(rf"^prepare {name[1]} .*\b{schema[1]}\."):
        return False
    return re.search(rf"prepare {name[1]} .*set (local )?(role|session authorization)", "\n".join(difference.history), re.DOTALL)


@rule(Remedy.OMIT_STEP)
def typed_table_without_usage(difference):
    """PostgreSQL 15 checks USAGE on the type for CREATE TABLE … OF, but not for ALTER TABLE … OF (Docs/SQL/Types.md)."""
    is_denied = difference.states == ("42501", None) and difference.ours.message.startswith("permission denied for type")
    return is_denied and difference.step_has(r"^alter table \S+ of \S+$")


@rule(Remedy.OMIT_STEP)
def revocation_that_reaches_the_system_columns(difference):
    """PostgreSQL repeats a REVOKE for each column, and fails if the role's only privileges are those that columns lack, such as DELETE."""
    return difference.states == (None, "42501") and difference.step_has("^revoke") and 'for column "tableoid"' in difference.theirs.message


@rule(Remedy.OMIT_STEP)
def generated_column_of_a_partition(difference):
    """PostgreSQL 15 lets a partition have a default or a plain column where its parent's column is generated. Later versions refuse, as FileStore does."""
    return difference.states in (("42611", None), ("42804", None)) and "generat" in difference.ours.message and difference.step_has("partition")


@rule(Remedy.NONE)
def type_of_a_copied_identity(difference):
    """LIKE INCLUDING IDENTITY gives the new sequence the type `bigint` in PostgreSQL 15, and the column's type in FileStore."""
    return difference.symptom() == "catalog of sequences, property 1" and difference.history_has(r"like .*including (identity|all)")


@rule(Remedy.OMIT_STEP)
def validation_under_forced_row_security(difference):
    """PostgreSQL validates a foreign key only for the rows that the policies show to the table's owner, and so accepts orphans."""
    if difference.states != ("23503", None) or not difference.step_has("^alter table .*(foreign key|references|validate|tach partition)"):
        return False
    return difference.history_has("(?<!no) force row level security") and difference.history_has("set (local )?role u")


@rule(Remedy.END)
def foreign_key_to_a_detached_partition(difference):
    """DETACH PARTITION makes PostgreSQL 15 drop the inherited copies of a foreign key that refers to that very partition."""
    if difference.states[:1] == ("23503",):
        name = violated_constraint(difference)
    elif difference.symptom() == "catalog of constraints, surplus object":
        name = difference.ours[0][0].split()[-1]
    else:
        return False
    return re.search(rf"constraint {name} [^\n]*?references (\S+).* detach partition \1\b", "\n".join(difference.history), re.DOTALL)


@rule(Remedy.OMIT_STEP)
def detachment_of_a_directly_referenced_partition(difference):
    """PostgreSQL 15 takes the inherited copies of a foreign key to that very partition for keys to its parent, and refuses (Docs/SQL/Partitioning.md)."""
    removal = difference.states == (None, "23503") and re.fullmatch(r'removing partition "(\w+)" .* constraint "(\w+)"', difference.theirs.message)
    return bool(removal) and difference.history_has(rf"constraint {removal[2]} (foreign key \([^)]*\) )?references (\w+\.)?{removal[1]}\b")


@rule(Remedy.END)
def implied_check_of_a_concurrent_detachment(difference):
    """PostgreSQL adds no check if the table's constraints imply the bound of the partition (Docs/SQL/Partitioning.md)."""
    if difference.symptom() != "catalog of relations, property 11":
        return False
    detached = re.findall(r"detach partition (?:\w+\.)?(\w+) concurrently", "\n".join(difference.history))
    ours, theirs = difference.ours[0], difference.theirs[0]
    return ours[0].split(".")[-1] in detached and int(ours[11]) == int(theirs[11]) + 1


@rule(Remedy.OMIT_STEP)
def copy_of_a_partitioned_table_with_policies(difference):
    """PostgreSQL 15 turns it into a query that omits the partitions, and so returns no rows instead of the usual error (Docs/SQL.md)."""
    is_refused = difference.states == ("42809", None) and "cannot copy from partitioned table" in difference.ours.message
    return is_refused and difference.theirs.tag == "COPY 0" and difference.history_has("row level security")


@rule(Remedy.END)
def check_of_a_concurrent_detachment_on_another_column(difference):
    """PostgreSQL 15 copies that check to a subpartition with its parent's column numbers (findings/postgres-concurrent-detach-checks-wrong-column.sh)."""
    if difference.symptom() != "catalog of constraints, property 1":
        return False
    detached = re.findall(r"detach partition (?:\w+\.)?(\w+) concurrently", "\n".join(difference.history))
    name = difference.ours[0][0].split()[-1]
    # The definitions of the check and of all its copies.
    ours, theirs = ({row[1] for row in rows if row[0].endswith(f" {name}")} for rows in difference.whole)
    return name.split("_")[0] in detached and len(ours) == 1 and len(theirs) > 1


@rule(Remedy.END)
def assigned_column_of_an_inherited_foreign_key(difference):
    """PostgreSQL 15 gives a partition's copy the parent's column numbers after ON DELETE SET, so its definition can name another column."""
    if difference.symptom() != "catalog of constraints, property 1" or difference.ours[0][5] != "t":
        return False
    ours, theirs = ([re.sub(r"(ON DELETE SET \w+) \(.*?\)", r"\1", row[1]) for row in rows] for rows in (difference.ours, difference.theirs))
    return ours == theirs


@rule(Remedy.OMIT_STEP)
def outdated_bound_below_a_default_partition(difference):
    """A session of PostgreSQL keeps the old constraint of a default partition's partitions when its parent gets or loses another one."""
    if set(difference.states) != {"23514", None} or "partition constraint" not in difference.ours.message + difference.theirs.message:
        return False
    return difference.history_has(" default partition by") or difference.history_has("attach partition .* default")


@rule(Remedy.OMIT_STEP)
def default_partition_beside_a_list_with_null(difference):
    """ATTACH PARTITION in PostgreSQL 15 searches the default partition only for the null of such a list, and so strands its other rows."""
    is_refused = difference.states[:1] == ("23514",) and "for default partition" in difference.ours.message
    return is_refused and difference.step_has(r"attach partition \S+ for values in \((null, |.*, null\b)")


@rule(Remedy.OMIT_STEP)
def pruning_of_a_nested_default_partition(difference):
    """PostgreSQL 15 can prune one that has matching rows (findings/postgres-pruning-drops-nested-default.sh). Without pruning, it has FileStore's rows."""
    if difference.aspect != "tag" or len(difference.transaction) > 1 or not difference.step_has("^select .* or ") or difference.step_has(r"fn\d|tester\.|nextval"):
        return False
    if not difference.history_has(r"partition of \S+ default|attach partition .* default"):
        return False
    rows = difference.ask(f"set local enable_partition_pruning = off; {steps.without_hints(difference.statement)}")
    return collections.Counter(rows) == collections.Counter(difference.ours.rows)


@rule(Remedy.OMIT_STEP)
def foreign_key_of_a_new_column_with_an_implicit_default(difference):
    """PostgreSQL validates the key of a new column only if that has a DEFAULT clause. An identity or a domain's default then leaves orphans."""
    if difference.states != ("23503", None):
        return False
    name = violated_constraint(difference)
    return difference.step_has(rf"add column (if not exists )?\w+ (\w+ generated [a-z ]+ identity( \([^)]*\))?|(\w+\.)?y\d+)( not null| unique)* "
                               rf"constraint {name} references")


@rule(Remedy.OMIT_STEP)
def invalid_foreign_key_in_a_row_that_is_written_twice(difference):
    """PostgreSQL checks an unchanged key if the same transaction has written the row, and so finds an old orphan (Docs/SQL.md)."""
    violated = difference.states == (None, "23503") and re.match(r'insert or update on table "(\w+)" .* constraint "(\w+)"', difference.theirs.message)
    columns = violated and columns_of_invalid_key(difference, violated[2])
    if not columns:
        return False
    statements = list(difference.transaction)
    if context := difference.theirs.context.strip():
        checked = re.findall(r'^SQL statement "(.*)"$', context, re.MULTILINE)[:1]
        statements += [nested for nested in checked if nested not in difference.statement]
    elif difference.step_has("^(commit|set constraints)"):
        checked = [statement for statement in statements if re.search(rf"\b(into|update|copy) (only )?(\w+\.)?{violated[1]}\b", statement)]
    else:
        checked = [difference.statement]
    updates = [statement for statement in statements if re.search(r"\bupdate\b", statement)]
    return len(updates) > 1 and bool(checked) and all(updates_other_columns(statement, columns) for statement in checked)


def columns_of_invalid_key(difference, name):
    """Returns the names of a foreign key's columns, perhaps with former ones. The set is empty unless the key was declared NOT VALID."""
    history = "\n".join(difference.history)
    declarations = re.findall(rf"constraint {name} foreign key \(([^)]*)\).* not valid", history)
    if not declarations:
        return set()
    is_committed = not difference.transaction_has("^alter ")
    query = f"select attname from pg_constraint join pg_attribute on attrelid = conrelid and attnum = any(conkey) where conname = '{name}'"
    if is_committed and (rows := difference.ask(query)):
        return {column for (column,) in rows}
    columns = set(declarations[-1].split(", "))
    for old, new in re.findall(r"rename column (\w+) to (\w+)", history[history.rindex(f"constraint {name} foreign key"):]):
        if old in columns:
            columns.add(new)
    return columns


def updates_other_columns(statement, columns):
    """Returns whether the statement is an UPDATE that assigns to the columns at most themselves, or the numbers that its condition requires."""
    assignments, *condition = re.sub("'[^']*'", "", statement).partition(" set ")[2].rsplit(" where ", 1)
    required = condition[0].split(" and ") if condition and re.fullmatch(r"\w+ = \d+( and \w+ = \d+)*", condition[0]) else []
    changes = " ".join(assignment for assignment in assignments.split(", ")
                       if assignment not in required and not re.fullmatch(r"(\w+) = \1", assignment))
    return statement.startswith("update ") and columns.isdisjoint(re.findall(r"\w+", changes))


@rule(Remedy.END)
def moved_rows_in_a_transition_table_of_merge(difference):
    """PostgreSQL 15 shows a row that MERGE moves to another partition to the statement triggers for INSERT and DELETE, instead of UPDATE."""
    if difference.aspect != "traces" or not difference.step_has("^merge .* then update") or not difference.history_has("partition by"):
        return False
    if len(difference.ours) != len(difference.theirs):
        return False
    # A trace is split into its rows and the text that describes the trigger.
    ours, theirs = ([set(re.split(r" (?:old|new) rows ?| (?=\{)", trace)) - {""} for trace in traces] for traces in (difference.ours, difference.theirs))
    if all(re.search(" STATEMENT UPDATE .* rows", trace) for trace in difference.theirs):
        return all(any(other < own for other in theirs) for own in ours)
    is_other_event = all(re.search(" STATEMENT (INSERT|DELETE) .* rows", trace) for trace in difference.theirs)
    return is_other_event and all(any(own < other for other in theirs) for own in ours)


@rule(Remedy.END)
def generated_name_of_a_copied_index(difference):
    """PostgreSQL names a copy after the former names of columns and functions, and names a partition's index again when a type changes (Docs/SQL.md)."""
    if difference.aspect != "catalog of relations" or bool(difference.ours) == bool(difference.theirs):
        return False
    name, kind, *_ = (difference.ours or difference.theirs)[0]
    ours, theirs = (collections.Counter(row[1:] for row in rows) for rows in difference.whole)
    is_renamed = difference.history_has("rename column|^alter (function|routine) .* rename to")
    is_copied = is_renamed and difference.history_has(r"partition by|like .*including (indexes|all)")
    is_rebuilt = difference.history_has("partition by") and difference.history_has(r"alter column \w+ type")
    return kind in "iI" and ours == theirs and (is_copied or is_rebuilt)


@rule(Remedy.END)
def generated_name_of_a_constraint(difference):
    """PostgreSQL avoids the names of all constraints of the schema, and FileStore only those of the same table (Docs/SQL.md)."""
    if difference.symptom() != "catalog of constraints, surplus object":
        return False
    identity, *properties = difference.ours[0]
    is_numbered = any(re.fullmatch(re.escape(identity.rstrip("0123456789")) + r"\d+", row[0]) and list(row[1:]) == properties for row in difference.whole[1])
    return is_numbered and re.search(r"_(check|fkey)\d*$", identity) and difference.history_has(" rename | set schema |like |partition of|inherits")


@rule(Remedy.END)
def adopted_index_with_another_order(difference):
    """PostgreSQL adopts a partition's index that sorts in the other direction. FileStore builds another (Docs/SQL/Partitioning.md)."""
    if difference.symptom() != "catalog of relations, surplus object" or difference.ours[0][1] not in "iI" or difference.ours[0][3] != "t":
        return False
    return difference.history_has(r"^create (unique )?index .*\b(desc|nulls first)\b") and difference.history_has("partition by")


@rule(Remedy.END)
def inherited_check_whose_column_the_parent_has_dropped(difference):
    """If the child keeps the column and the check, PostgreSQL still counts the parent's check, which is gone. So it refuses to drop the child's."""
    if refused := difference.states == (None, "42P16") and re.match(r'cannot drop inherited constraint "(\w+)" of relation "(\w+)"', difference.theirs.message):
        # `ask` cannot see a parent's check that the open transaction has added.
        return len(difference.transaction) <= 1 and difference.history_has("drop column") and not difference.ask(
            f"select from pg_constraint join pg_inherits on inhparent = conrelid join pg_class child on child.oid = inhrelid "
            f"where conname = '{refused[1]}' and child.relname = '{refused[2]}'")
    if difference.symptom() != "catalog of constraints, property 4" or not difference.ours[0][1].startswith("CHECK"):
        return False
    return int(difference.ours[0][4]) < int(difference.theirs[0][4]) and difference.history_has("drop column") and difference.history_has("inherit")


@rule(Remedy.END)
def incomplete_index_after_a_change_of_a_type(difference):
    """PostgreSQL creates the indexes of the column again, without their ONLY, and so gives them to all partitions (Docs/SQL/Partitioning.md)."""
    if difference.symptom() != "catalog of relations, missing object" or difference.theirs[0][1] not in "iI":
        return False
    name, _, _, is_partition, *_ = difference.theirs[0]
    steps_in_order = r"(index (\w+ )?on only |alter table only [^\n]*(unique|primary key)).*alter column \w+ type"
    if is_partition != "t":
        # The generated name of the index begins with that of its table.
        steps_in_order += rf".* detach partition (\w+\.)?{name.split('.')[-1].split('_')[0]}\b"
    return re.search(steps_in_order, "\n".join(difference.history), re.DOTALL)


@rule(Remedy.END)
def incomplete_index_without_partitions_after_a_change_of_a_type(difference):
    """PostgreSQL creates the index again, and so it becomes valid if no partition is left (Docs/SQL/Partitioning.md)."""
    if difference.symptom() != "catalog of indexes, property 2" or difference.ours[0][2] != "f":
        return False
    return re.search(rf"index {difference.ours[0][0].split('.')[-1]} on only .*alter column \w+ type", "\n".join(difference.history), re.DOTALL)


@rule(Remedy.END)
def constraint_of_a_renamed_trigger(difference):
    """PostgreSQL names the constraint in a new partition after the trigger, and FileStore after the parent's constraint (Docs/SQL/Triggers.md)."""
    if difference.symptom() != "catalog of constraints, surplus object" or difference.ours[0][1] != "TRIGGER":
        return False
    ours, theirs = (collections.Counter((row[0].split()[0], *row[1:]) for row in rows) for rows in difference.whole)
    return ours == theirs and difference.history_has(rf"^alter trigger {difference.ours[0][0].split()[-1]} .* rename to")


@rule(Remedy.END)
def adopted_key_with_another_timing(difference):
    """PostgreSQL adopts a partition's key even if only that or only the parent's is deferrable. FileStore builds another (Docs/SQL/Partitioning.md)."""
    if difference.symptom() != "catalog of relations, property 3" or difference.ours[0][1] not in "iI" or difference.ours[0][3] != "f":
        return False
    ours, theirs = difference.whole
    return len(ours) > len(theirs) and difference.history_has("(unique|primary key) .*deferrable")


@rule(Remedy.END)
def inherited_default_of_an_identity(difference):
    """PostgreSQL stores the parent's default for a child's identity column too, and does not use it."""
    if difference.symptom() != "catalog of columns, property 8":
        return False
    _, _, _, _, identity, _, _, parents, default, *_ = difference.ours[0]
    return identity != "" and parents != "0" and default is None


@rule(Remedy.END)
def inherited_check_after_a_change_of_a_type(difference):
    """PostgreSQL creates the checks of the column again, and so a child's valid copy becomes NOT VALID like the parent's check."""
    if difference.symptom() != "catalog of constraints, property 1 and 2" or not difference.history_has(r"alter column \w+ type"):
        return False
    _, ours, _, _, parents, *_ = difference.ours[0]
    return ours.startswith("CHECK") and parents != "0" and difference.theirs[0][1] == f"{ours} NOT VALID"


@rule(Remedy.NONE)
def unlogged_partition_of_a_published_table(difference):
    """PostgreSQL lists it in `pg_publication_tables`, although neither server publishes its changes."""
    if difference.symptom() != "catalog of publications, missing object":
        return False
    _, table = difference.theirs[0][0].split()
    return bool(difference.ask(f"select from pg_class where oid = '{table}'::regclass and relispartition and relpersistence = 'u'"))


@rule(Remedy.END)
def sequence_after_a_rollback_of_its_persistence(difference):
    """PostgreSQL gives the sequence new storage, so the rollback also returns the values that were taken since. FileStore leaves a gap."""
    if difference.symptom() != "catalog of sequences, property 7" or difference.ours[0][7] is None:
        return False
    has_gap = difference.theirs[0][7] is None or (int(difference.ours[0][7]) - int(difference.theirs[0][7])) * int(difference.ours[0][5]) > 0
    return has_gap and re.search(r" set (un)?logged\n((?!commit\n).*\n)*rollback", "\n".join(difference.history))


@rule(Remedy.END)
def trigger_on_a_generated_column_in_an_upsert_or_a_merge(difference):
    """In MERGE and INSERT … ON CONFLICT DO UPDATE, PostgreSQL 15 counts every generated column as updated, and so fires the triggers for UPDATE OF it."""
    if difference.aspect != "traces" or difference.ours or not difference.step_has("on conflict .*do update|^merge .* then update"):
        return False
    generated = "|".join(re.findall(r"(\w+) \w+ generated always as \(", " ".join(difference.history)))
    watches = (rf"trigger {trace.split()[0]} .*update of [\w, ]*\b({generated})\b" for trace in difference.theirs)
    return bool(generated) and all(" UPDATE " in trace for trace in difference.theirs) and all(map(difference.history_has, watches))


@rule(Remedy.END)
def generated_value_in_a_trigger(difference):
    """A BEFORE trigger must not read a generated column of NEW. PostgreSQL also omits it from a transition table if it has converted the row."""
    if difference.aspect != "traces" or not all(re.search(" BEFORE ROW UPDATE |STATEMENT INSERT .* new rows .*null", trace) for trace in difference.theirs):
        return False
    names = "|".join(re.findall(r"(\w+) \w+ generated always as \(", " ".join(difference.history)))
    ours, theirs = (sorted(re.sub(rf'"({names})": [^,}}]+', "", trace) for trace in traces) for traces in (difference.ours, difference.theirs))
    return ours == theirs


@rule(Remedy.END)
def merge_inserts_for_each_lost_match(difference):
    """A source row of MERGE that waits for several matches, which then cease to match, is inserted once for each. PostgreSQL does the same."""
    inserted = difference.aspect == "statement applied twice" and re.match(r"(#\d+\.)\w{32}\n", difference.ours)
    return bool(inserted) and re.search(rf"^waits: .* merge .* when matched .* then insert .*'{re.escape(inserted[1])}'", difference.ours, re.MULTILINE)


@rule(Remedy.END)
def copy_of_a_renamed_constraint_trigger(difference):
    """PostgreSQL names the constraint of a new partition's copy after the trigger, so SET CONSTRAINTS with the constraint's name misses it."""
    names = re.findall(r"set constraints (g\d+)", " ".join(difference.transaction))
    is_renamed = any(difference.history_has(rf"(alter trigger {name} on .* rename to|rename constraint \w+ to {name})") for name in names)
    return difference.aspect == "traces" and is_renamed and difference.history_has("partition by")


@rule(Remedy.OMIT_STEP)
def domain_of_a_column_that_copy_omits(difference):
    """COPY in PostgreSQL 15 stores a null there without checking the domain."""
    return difference.states[:1] in (("23514",), ("23502",)) and "domain" in difference.ours.message and difference.step_has("^copy")


@rule(Remedy.END)
def internal_error_in_postgresql(difference):
    """There is nothing to compare with."""
    return difference.states[1:] == ("XX000",) and difference.ours.state != "XX000"


# -- limits of the tester


@rule(Remedy.END)
def outdated_equivalent_of_a_call(difference):
    """The statement for a call of the row API names the columns that the generator has seen. An omitted step can have renamed one."""
    return difference.states == (None, "42703") and difference.step_has(r"^/\*api ")


@rule(Remedy.OMIT_STEP)
def job_for_a_missing_table(difference):
    """PostgreSQL lacks the job's table or column too, but runs an empty statement for the job. The step that made it has failed or was omitted."""
    target = re.search(r"/\*job call \w+\('\{?([\w.]+)(?::(\w+))?", difference.step)
    if not target or difference.states not in (("42P01", None), ("42703", None)):
        return False
    columns = [name for (name,) in difference.ask(f"select attname from pg_attribute where attrelid = to_regclass('{target[1]}')")]
    return not columns if difference.ours.state == "42P01" else target[2] not in (None, *columns)


# -- documented behavior


@rule(Remedy.OMIT_STEP)
def table_with_an_open_cursor(difference):
    """A table can be altered, truncated and dropped while a cursor reads it (Docs/SQL.md)."""
    return difference.states[1:] == ("55006",) and "active queries" in difference.theirs.message


@rule(Remedy.OMIT_STEP)
def table_with_pending_checks(difference):
    """A table can be altered, truncated and dropped while checks of its constraints are pending, which are not triggers (Docs/SQL.md)."""
    is_pending = difference.states[1:] == ("55006",) and "pending trigger events" in difference.theirs.message
    return is_pending and difference.history_has(r"(key|unique|exclude|references|alter constraint) .*deferrable")


@rule(Remedy.OMIT_STEP)
def change_that_pending_events_do_not_prevent(difference):
    """CREATE INDEX, OWNER TO and storage hints leave the rows as the events have them (Docs/SQL/Triggers.md)."""
    is_pending = difference.states[1:] == ("55006",) and "pending trigger events" in difference.theirs.message
    return is_pending and difference.step_has(r"^create (unique )?index |^alter table \S+ (owner to \w+|set (un)?logged|set \(fillfactor[^)]*\))$")


@rule(Remedy.OMIT_STEP)
def expression_of_a_tree_with_three_levels(difference):
    """PostgreSQL 15 refuses DROP EXPRESSION if a child has children, as if the statement had ONLY."""
    is_refused = difference.states == (None, "0A000") and "DROP EXPRESSION must be applied to child tables" in difference.theirs.message
    return is_refused and not difference.step_has("^alter table (if exists )?only ")


@rule(Remedy.OMIT_STEP)
def concurrent_refresh_by_an_owner_without_privileges(difference):
    """PostgreSQL changes the rows with statements that need the owner's privileges. FileStore refreshes as usual (Docs/SQL/Views.md)."""
    view = re.match(r"refresh materialized view concurrently (?:\w+\.)?(\w+)", difference.step)
    is_denied = view and difference.states == (None, "42501") and difference.theirs.message == f"permission denied for materialized view {view[1]}"
    return bool(is_denied) and difference.history_has(rf"^revoke .* on .*\b({view[1]}|all tables)\b")


@rule(Remedy.END)
def orphan_that_a_deferred_trigger_removes(difference):
    """Deferred foreign keys are checked after the deferred triggers, and in PostgreSQL between them (Docs/SQL/Triggers.md)."""
    violated = difference.states == (None, "23503") and re.match(r'insert or update on table "(\w+)"', difference.theirs.message)
    if not violated or not difference.step_has("^(commit|set constraints)"):
        return False
    function = re.search(rf"function (tf\d)\(\) returns trigger .* then delete from (only )?{violated[1]}\b", "\n".join(difference.history))
    return bool(function) and difference.history_has(rf"^create constraint trigger .*defer.* function {function[1]}\(")


@rule(Remedy.OMIT_STEP)
def new_enum_label(difference):
    """A label can be used in the transaction that has added it (Docs/SQL.md)."""
    return difference.states[1:] == ("55P04",)


@rule(Remedy.OMIT_STEP)
def exclusion_at_the_end_of_the_statement(difference):
    """An exclusion constraint is checked after the statement, and not after each row (Docs/SQL/Ranges.md)."""
    return difference.states == (None, "23P01") and difference.step_has(r"\bupdate\b") and difference.ours.tag != "UPDATE 1"


@rule(Remedy.OMIT_STEP)
def privileges_for_the_check_of_a_foreign_key(difference):
    """The check of a foreign key needs no privilege, whereas PostgreSQL runs it as an ordinary query (Docs/SQL.md)."""
    query = r'(^|SQL statement ")(SELECT 1 FROM .* FOR KEY SHARE OF x|SELECT fk\.)'
    return difference.states[1:] == ("42501",) and re.search(query, difference.theirs.context)


@rule(Remedy.OMIT_STEP)
def privileges_for_a_foreign_key_whose_column_changes(difference):
    """A change of type keeps the key, whereas PostgreSQL creates it again, and needs the privileges for that (Docs/SQL.md)."""
    if difference.states != (None, "42501") or not difference.step_has(r"^alter table .*alter column \w+ type") or difference.step_has("references"):
        return False
    denied = re.fullmatch(r"permission denied for (?:table|schema) (\w+)", difference.theirs.message)
    if not denied or difference.theirs.context.strip():
        return False
    is_altered_table = difference.step_has(rf"\b{denied[1]}\b")
    return difference.history_has(rf"\breferences (\w+\.)?{denied[1]}\b" if is_altered_table else r"\breferences [\w.]*t\d")


@rule(Remedy.OMIT_STEP)
def privileges_for_the_partitions_of_a_cascade(difference):
    """TRUNCATE needs the privilege on a partitioned table and not on its partitions, also if a cascade reaches that table (Docs/SQL.md)."""
    if difference.states != (None, "42501") or not difference.step_has("^truncate .*cascade"):
        return False
    denied = re.fullmatch(r"permission denied for table (\w+)", difference.theirs.message)
    if not denied or difference.step_has(rf"\b{denied[1]}\b"):
        return False
    # A key that the partition has declared itself does need the privilege.
    history = "\n".join(difference.history)
    is_partition = re.search(rf"table (\w+\.)?{denied[1]} partition of|attach partition (\w+\.)?{denied[1]}\b", history)
    return bool(is_partition) and not re.search(rf"table (only )?(\w+\.)?{denied[1]} .*references", history)


@rule(Remedy.OMIT_STEP)
def stored_call_in_a_write_without_rows(difference):
    """EXECUTE on the function of a table's expression is checked when it is called (Docs/Operating/Access-control.md)."""
    if difference.states != (None, "42501") or "denied for function im" not in difference.theirs.message or difference.step_has(r"\bim\d"):
        return False
    is_stored = difference.history_has(r"^(create|alter) (temp |unlogged |unique )?(table|index|domain) .*\bim\d")
    return is_stored and re.fullmatch("(INSERT 0|UPDATE|MERGE|COPY) 0", difference.ours.tag)


@rule(Remedy.OMIT_STEP)
def denied_call_in_a_query_without_rows(difference):
    """FileStore requires EXECUTE for each call in a query, and PostgreSQL not if its planner has removed the scan (Docs/Operating/Access-control.md)."""
    denied = difference.states == ("42501", None) and re.fullmatch(r"permission denied for function (\w+)", difference.ours.message)
    if not denied or difference.theirs.tag != "SELECT 0" or not difference.step_has(rf" where .*\b{denied[1]}\("):
        return False
    return difference.history_has(rf"^revoke .*\b({denied[1]}|all (functions|routines))\b.* from .*public") and difference.history_has("partition by")


@rule(Remedy.OMIT_STEP)
def denied_source_without_partitions(difference):
    """FileStore requires SELECT on each table of a MERGE, even on a partitioned one that can have no rows."""
    denied = difference.states == ("42501", None) and re.fullmatch(r"permission denied for table (\w+)", difference.ours.message)
    if not denied or difference.theirs.tag != "MERGE 0" or not difference.step_has(rf"using \(select .* from (\w+\.)?{denied[1]}\b"):
        return False
    return difference.history_has(rf"^create table (\w+\.)?{denied[1]} .*partition by") and not difference.history_has(rf"^grant .*\b{denied[1]}\b")


@rule(Remedy.OMIT_STEP)
def generated_column_in_a_replica_identity(difference):
    """A published table with such an identity rejects updates and deletes (Docs/SQL/Publications.md)."""
    if difference.states != ("42P10", None) or "which is in publication" not in difference.ours.message:
        return False
    return "replica identity has a generated column" in difference.ours.detail


@rule(Remedy.OMIT_STEP)
def row_filter_that_a_published_schema_overrides(difference):
    """Such a filter has no effect, but PostgreSQL still requires its columns to be in the replica identity (Docs/SQL/Publications.md)."""
    if difference.states[1:] != ("42P10",) or "publication WHERE expression" not in difference.theirs.detail:
        return False
    table = re.search(r'table "(\w+)"', difference.theirs.message)[1]
    filters = difference.ask(f"""select (prpubid, relnamespace) in (select pnpubid, pnnspid from pg_publication_namespace)
        from pg_publication_rel join pg_class c on c.oid = prrelid where relname = '{table}' and prqual is not null""")
    return {is_overridden for (is_overridden,) in filters} == {"t"}


@rule(Remedy.OMIT_STEP)
def index_on_values_that_cannot_be_compared(difference):
    """PostgreSQL accepts an index on arrays or composite values with points or polygons, and fails only when it compares them (Docs/SQL.md)."""
    if difference.states != ("42704", None):
        return False
    refused = re.fullmatch(r'data type (?:\w+\.)?(\w+)(?:\[])? has no default operator class for access method "(?:btree|hash)"', difference.ours.message)
    return bool(refused) and has_planar_values(difference, refused[1])


def has_planar_values(difference, name):
    """Returns whether a type is `point` or `polygon`, or is defined with one of them, perhaps through other types."""
    names = [name]
    for outer in names:
        definitions = (step for step in difference.history if re.match(rf"(create|alter) (domain|type|table) (\w+\.)?{outer}\b", step))
        text = " ".join(definitions)
        sources_of_columns = re.findall(r"(?:partition of |inherits \(|like )(?:\w+\.)?(t\d+)", text)
        names += {*re.findall(r"\b(?:point|polygon|y\d+)\b", text), *sources_of_columns}.difference(names)
    return "point" in names or "polygon" in names


@rule(Remedy.OMIT_STEP)
def merge_without_an_action_in_a_read_only_transaction(difference):
    """MERGE counts as a write even if all its clauses are DO NOTHING (Docs/SQL.md)."""
    return difference.states == ("25006", None) and difference.step_has("^merge") and not difference.step_has("then (insert|update|delete)")


@rule(Remedy.OMIT_STEP)
def invalid_foreign_key_under_a_new_primary_key(difference):
    """An update of a row's primary key checks its NOT VALID foreign keys, even if their columns are unchanged (Docs/SQL.md)."""
    if difference.states[:1] != ("23503",) or "insert or update" not in difference.ours.message or not difference.transaction_has(r"\bupdate\b|fn\d"):
        return False
    return difference.history_has(rf"{violated_constraint(difference)} foreign key .* not valid") and difference.history_has(r"primary key")


@rule(Remedy.OMIT_STEP)
def cascade_that_rounds_to_the_old_key(difference):
    """PostgreSQL leaves an orphan if a referencing column rounds a new key to the old one (Docs/SQL/Foreign-keys.md)."""
    return difference.states == ("23503", None) and "cannot store the new key exactly" in difference.ours.detail


@rule(Remedy.OMIT_STEP)
def new_key_that_no_row_receives(difference):
    """With a custom plan, PostgreSQL casts the new key of a cascade even if no row has the old one (Docs/SQL/Foreign-keys.md)."""
    if difference.states not in ((None, "22001"), (None, "22003"), (None, "0A000")):
        return False
    return re.match(r'\s*SQL statement "UPDATE .* = \$1.* OPERATOR\(pg_catalog\.=\)', difference.theirs.context) is not None


def violated_constraint(difference):
    found = re.search(r'constraint "(\w+)"', difference.ours.message)
    return found and found[1]


@rule(Remedy.OMIT_STEP)
def trigger_that_updates_a_row_to_the_same_values(difference):
    """Such an update does not count as a change of a row that the statement is about to change (Docs/SQL/Triggers.md)."""
    if difference.states != (None, "27000") or difference.transaction_has("^savepoint"):
        return False
    updates = re.findall(r"returns trigger .* then update (?:only )?(\S+) set (\w+) = (\d+|'\w*'|null)(?: where|;)", "\n".join(difference.history))
    assigns_itself = difference.history_has(r"returns trigger .* then update (?:only )?\S+ set (\w+) = \1(?: where|;)")
    return assigns_itself or any(has_committed_value(difference, *update) for update in updates)


def has_committed_value(difference, table, column, constant):
    if not difference.ask(f"select from pg_attribute where attrelid = to_regclass('{table}') and attname = '{column}'"):
        return False
    return bool(difference.ask(f"select from {table} where {column}::text is not distinct from {constant}::text"))


@rule(Remedy.END)
def statement_trigger_of_a_cascade(difference):
    """It fires once for each table and kind of change, and in PostgreSQL sometimes once for each level (Docs/SQL/Triggers.md)."""
    if difference.aspect != "traces" or difference.ours or not difference.history_has("on (delete|update) (cascade|set)"):
        return False
    ours, _ = difference.whole
    fired = {trace.partition(" as ")[0] for trace in ours}
    return all(re.search(" STATEMENT (UPDATE|DELETE) [^{]*$", trace) and trace.partition(" as ")[0] in fired for trace in difference.theirs)


@rule(Remedy.OMIT_STEP)
def duplicate_that_an_after_trigger_removes(difference):
    """Deferrable keys are checked before the statement's AFTER triggers, and in PostgreSQL between them (Docs/SQL/Triggers.md)."""
    if difference.states not in (("23505", None), ("23P01", None)) or not difference.history_has("(unique|primary key|exclude) .*deferrable"):
        return False
    deferrable = difference.ask(f"select conrelid::regclass from pg_constraint where conname = '{violated_constraint(difference)}' and condeferrable")
    removes = any(difference.history_has(rf"returns trigger .* then (delete from|update) (only )?{table}\b") for (table,) in deferrable)
    return removes and difference.history_has(r"trigger \w+ after .* for each row .*tf\d")


@rule(Remedy.OMIT_STEP)
def descendant_without_a_replica_identity(difference):
    """A statement on the parent fails only when it changes a row of that table (Docs/SQL/Publications.md)."""
    if difference.states[1:] not in (("55000",), ("42P10",)) or not difference.history_has("partition by|inherit"):
        return False
    table = re.match(r'cannot (?:update|delete from) table "(\w+)"', difference.theirs.message)
    return bool(table) and not difference.step_has(rf"(update|delete from|^merge into|^insert into) (only )?(\w+\.)?{table[1]}\b")


@rule(Remedy.NONE)
def cursor_across_a_change_of_a_type(difference):
    """A cursor computes its remaining rows before a schema change (Docs/SQL.md), so they have the old attributes and labels."""
    if difference.aspect != "rows" or not difference.step_has("^fetch") or difference.ours.tag != difference.theirs.tag:
        return False
    return difference.history_has("^alter type .* (attribute|rename value)")


@rule(Remedy.OMIT_STEP)
def lock_in_a_read_only_transaction(difference):
    """Such a transaction takes no locks (Docs/SQL.md)."""
    return difference.states[:1] == ("25006",) and difference.step_has("^(lock table|analyze|reindex)")


@rule(Remedy.OMIT_STEP)
def deferrable_key_without_triggers(difference):
    """PostgreSQL checks such a constraint with a trigger, which can be turned off (Docs/SQL.md)."""
    if difference.states == (None, "42501"):
        return re.search('"(PK|Unique)_ConstraintTrigger.* is a system trigger', difference.theirs.message) and difference.step_has("able trigger all")
    if difference.states[:1] not in (("23505",), ("23P01",)) or not difference.history_has("(unique|primary key|exclude) .*deferrable"):
        return False
    return difference.history_has("session_replication_role = replica|disable trigger all")


@rule(Remedy.OMIT_STEP)
def domain_in_a_literal(difference):
    """PostgreSQL checks the elements and fields of a literal when it parses them, and FileStore when it uses the value (Docs/SQL/Types.md)."""
    if difference.states[1:] == ("23502",) and difference.theirs.message.startswith("domain "):
        # Only the parser's errors have a position.
        has_stored_nothing = difference.ours.state is not None or not re.match(r"(INSERT 0|UPDATE|MERGE) [1-9]", difference.ours.tag)
        return difference.theirs.position is not None and has_stored_nothing and difference.step_has(r"'[{(].*[)}]'")
    return difference.states[1:] == ("23514",) and "value for domain" in difference.theirs.message and difference.step_has(r"'[{(].*[)}]'")


@rule(Remedy.OMIT_STEP)
def prepared_literal_of_a_changed_type(difference):
    """A prepared statement reads its literals again after a type has gained or lost a field. PostgreSQL waits for another reason (Docs/SQL/Types.md)."""
    name = re.match(r"execute (\w+)", difference.step)
    literal = difference.states[:1] == ("22P02",) and re.fullmatch('malformed record literal: "(.*)"', difference.ours.message)
    if not name or not literal:
        return False
    prepared = [place for place, step in enumerate(difference.history) if step.startswith(f"prepare {name[1]} ") and literal[1] in step]
    change = r"alter (type|table) .* (add|drop) (attribute|column)|drop .* cascade"
    return bool(prepared) and any(re.match(change, step) for step in difference.history[prepared[-1]:])


@rule(Remedy.OMIT_STEP)
def cascade_to_a_column_with_pending_events(difference):
    """A pending event has its rows with all their columns, so a cascade cannot drop one. PostgreSQL checks only ALTER TABLE (Docs/SQL/Triggers.md)."""
    if difference.states != ("55006", None) or not re.match("cannot ALTER TABLE .* pending trigger events", difference.ours.message):
        return False
    has_written = difference.transaction_has(r"\b(insert|update|delete|merge|copy|call|fn\d)\b")
    return difference.step_has("^drop .* cascade") and has_written and difference.history_has("^create constraint trigger .*defer")


@rule(Remedy.OMIT_STEP)
def move_of_a_partitioned_table(difference):
    """A move to another colocation group, which PostgreSQL lacks, also changes the partitions, which have their own owners and pending events."""
    is_move = difference.step_has(r"^alter table .*filestore (re)?set \(colocation")
    return difference.states in (("42501", None), ("55006", None)) and is_move and difference.history_has("partition by")


@rule(Remedy.OMIT_STEP)
def large_value_in_a_key(difference):
    """A key has at most 4 KiB, and is not compressed (Docs/SQL.md)."""
    return difference.states[:1] == ("54000",) and "index row size" in difference.ours.message and difference.history_has(r"tester\.(large|medium)")


@rule(Remedy.OMIT_STEP)
def medium_value_in_an_index(difference):
    """PostgreSQL limits an index row to 2,704 bytes after compression. Here, only the key is limited, to 4 KiB (Docs/SQL.md)."""
    return difference.states[1:] == ("54000",) and "index row" in difference.theirs.message and difference.history_has(r"tester\.medium")


@rule(Remedy.OMIT_STEP)
def column_privileges_from_an_option_on_the_table(difference):
    """They depend on that grant option, whereas PostgreSQL leaves them in place (Docs/SQL.md)."""
    return difference.states == ("2BP01", None) and difference.step_has("^revoke") and difference.history_has(r"^grant \w+ \(")


@rule(Remedy.OMIT_STEP)
def row_type_that_changes_under_a_held_cursor(difference):
    """A held cursor has printed its rows at the commit. PostgreSQL prints them at each FETCH, with the attributes that have been added since."""
    if difference.aspect != "rows" or not difference.step_has("^fetch") or not difference.history_has("^declare .* with hold"):
        return False
    ours, theirs = ([[value and re.sub(r",+\)", ")", value) for value in row] for row in result.rows] for result in (difference.ours, difference.theirs))
    return ours == theirs and difference.history_has("add (column|attribute)")


@rule(Remedy.END)
def generated_column_that_a_cascade_drops_only_from_the_parent(difference):
    """The child's column becomes local. PostgreSQL still counts it as inherited, although no parent has it."""
    if difference.symptom() != "catalog of columns, property 6 and 7" or not difference.history_has(r"^alter table only \S+ drop column .*cascade"):
        return False
    return all(row[5:8] == ("s", "t", "0") for row in map(tuple, difference.ours))


@rule(Remedy.END)
def check_that_is_dropped_with_a_column_only_from_the_parent(difference):
    """The child's check becomes local. PostgreSQL still counts it as inherited, although no parent has it."""
    if difference.symptom() != "catalog of constraints, property 3 and 4" or not difference.history_has(r"^alter table only \S+ drop column"):
        return False
    if not all(row[1].startswith("CHECK") and tuple(row[3:5]) == ("t", "0") for row in difference.ours):
        return False
    return not any(difference.ask(f"""select from pg_inherits join pg_constraint on conrelid = inhparent
        where inhrelid = to_regclass('{table}') and conname = '{name}'""") for table, _, name in (row[0].split() for row in difference.ours))


@rule(Remedy.OMIT_STEP)
def unchanged_type_in_a_row_type_in_use(difference):
    """While a column has a table's row type, PostgreSQL refuses every change of a type in that table, and FileStore only one to another type."""
    if difference.states != (None, "0A000") or "uses its row type" not in difference.theirs.message:
        return False
    # The committed type must still be the column's.
    if any(step.startswith("alter table") for step in difference.transaction[:-1]):
        return False
    change = re.fullmatch(r"alter table (?:only )?(\S+) alter column (\w+) type (\w+)( using [^,]*)?", difference.step)
    return bool(change) and bool(difference.ask(f"""select from pg_attribute where attrelid = to_regclass('{change[1]}')
        and attname = '{change[2]}' and atttypid = to_regtype('{change[3]}') and atttypmod = -1"""))


@rule(Remedy.OMIT_STEP)
def default_of_an_identity_through_a_view(difference):
    """PostgreSQL replaces DEFAULT by the view's default, and then rejects that value. FileStore takes the next one of the identity."""
    assigned = difference.states == (None, "428C9") and re.fullmatch(r'column "(\w+)" can only be updated to DEFAULT', difference.theirs.message)
    if not assigned or not difference.step_has(rf"^update (\w+\.)?v\d+ .*\b{assigned[1]} = default\b"):
        return False
    return not re.search(rf"\b{assigned[1]} = (?!default)", difference.statement.partition(" where ")[0])


@rule(Remedy.OMIT_STEP)
def check_option_on_a_computed_view(difference):
    """A view with aggregates or only computed columns can have a check option, and is not writable (Docs/SQL/Triggers.md)."""
    return difference.states == (None, "0A000") and "WITH CHECK OPTION is supported only" in difference.theirs.message


# -- features that FileStore refuses


@rule(Remedy.OMIT_STEP)
def temporary_and_permanent_objects(difference):
    """A permanent object cannot depend on a temporary one (Docs/SQL/Temporary-tables.md)."""
    return refuses(difference, "depends on a temporary one", "temporary")


@rule(Remedy.OMIT_STEP)
def transition_tables_with_inheritance(difference):
    """A table with a parent or a child cannot have a row trigger with transition tables (Docs/SQL/Inheritance.md)."""
    return refuses(difference, "transition tables")


@rule(Remedy.OMIT_STEP)
def upsert_of_a_row_outside_the_view(difference):
    """ON CONFLICT DO UPDATE does not reach a row that the view hides (Docs/SQL.md)."""
    return refuses(difference, "cannot update a row that view")


@rule(Remedy.OMIT_STEP)
def row_api_call_that_a_trigger_cancels(difference):
    """Such a call fails, because it could not report what has happened (Docs/SQL/Triggers.md)."""
    return difference.states == ("invalid-argument", None) and "has cancelled the change" in difference.ours.message


@rule(Remedy.OMIT_STEP)
def row_locks_through_a_set_operation(difference):
    """FOR UPDATE fails on a view with a set operation, for which PostgreSQL silently locks nothing (Docs/SQL.md)."""
    return refuses(difference, "FOR SHARE with VALUES or a set operation") and difference.history_has(r"view .* (union|intersect|except) ")


@rule(Remedy.OMIT_STEP)
def view_of_itself(difference):
    """A view cannot refer to itself (Docs/SQL/Views.md)."""
    return refuses(difference, "refers to itself")


@rule(Remedy.OMIT_STEP)
def change_under_a_standard_body(difference):
    """Some changes of a table are refused while a function with BEGIN ATOMIC writes to it or reads its whole rows (Docs/SQL/Functions.md)."""
    uses_whole_row = refuses(difference, "used by a function") and difference.history_has("begin atomic .*to_jsonb")
    return uses_whole_row or refuses(difference, "unquoted body")


@rule(Remedy.OMIT_STEP)
def attribute_of_a_type_in_use(difference):
    """The attributes of a composite type cannot change while an index or a stored expression depends on them (Docs/SQL/Types.md)."""
    return refuses(difference, "depends on its fields", "because an expression of")


@rule(Remedy.OMIT_STEP)
def replacement_needs_no_execute(difference):
    """PostgreSQL checks a new body only for a role that may execute the routine, even if that role is its owner (Docs/SQL/Functions.md)."""
    name = re.match(r"create or replace (?:function|procedure) (?:\w+\.)?(\w+)", difference.step)
    return bool(name) and difference.states == (None, "42501") and difference.theirs.message == f"permission denied for function {name[1]}"


@rule(Remedy.OMIT_STEP)
def two_changes_of_one_type(difference):
    """PostgreSQL refuses to change a column's type twice in one statement too, unless the first change keeps the type."""
    return refuses(difference, "twice")


# -- catalogs


@rule(Remedy.NONE)
def printed_form_of_an_expression(difference):
    """FileStore omits the cast from a domain to its base type, and qualifies the columns of a policy that has a subquery."""
    if not difference.aspect.startswith("catalog") or not difference.ours or not difference.theirs:
        return False
    ours, theirs = (re.sub(r"\b[tv]\d+\.|(?<=\.\*\))::[\w.]+", "", str(rows)) for rows in (difference.ours, difference.theirs))
    if difference.history_has("create domain"):
        ours, theirs = (without_casts(text) for text in (ours, theirs))
    return without_needless_parentheses(ours) == without_needless_parentheses(theirs)


@rule(Remedy.NONE)
def printed_list_of_a_detached_partition(difference):
    """The check that DETACH CONCURRENTLY adds has `ARRAY[1, 2]` where PostgreSQL's has a constant array (Docs/SQL/Partitioning.md)."""
    if difference.symptom() != "catalog of constraints, property 1" or not difference.history_has("detach partition .* concurrently"):
        return False
    ours, theirs = (re.sub(r"ARRAY|[][{} ]", "", without_casts(rows[0][1])) for rows in (difference.ours, difference.theirs))
    return without_needless_parentheses(ours, operators="AND|OR") == without_needless_parentheses(theirs, operators="AND|OR")


@rule(Remedy.NONE)
def printed_bound_of_a_boolean_domain(difference):
    """PostgreSQL prints such a bound as a string, and FileStore like that of a boolean."""
    if difference.symptom() != "catalog of relations, property 4" or not difference.history_has(r"create domain \S+ as boolean"):
        return False
    return all(ours[4] == theirs[4].replace("'f'", "false").replace("'t'", "true") for ours, theirs in zip(difference.ours, difference.theirs))


def without_casts(text):
    """Also removes the quotes, which depend on the type of a constant."""
    type_name = r"character varying|double precision|time(stamp)? with(out)? time zone|[\w.]+"
    return re.sub(rf"::({type_name})(\([\d,]+\))?(\[])?", "", text.replace('"', "").replace("'", ""))


def without_needless_parentheses(text, operators=r" ([-+*/%<>=|&@~]+|AND|OR|IS) |NOT "):
    """Removes the parentheses that have no operator directly within them. The others, which show precedence, become angle quotes."""
    while group := re.search(r"\(([^()]*)\)", text):
        outermost = group[1]
        while re.search("«[^«»]*»", outermost):
            outermost = re.sub("«[^«»]*»", "", outermost)
        replacement = f"«{group[1]}»" if re.search(operators, outermost) else group[1]
        text = text[:group.start()] + replacement + text[group.end():]
    return text


@rule(Remedy.NONE)
def function_of_a_temporary_table(difference):
    """A function that depends on a temporary table is temporary itself (Docs/SQL/Temporary-tables.md)."""
    is_missing = difference.aspect == "catalog of routines" and not difference.ours
    return is_missing and difference.history_has("create temp") and difference.history_has("begin atomic|returns setof")


# -- slots


@rule(Remedy.NONE)
def materialized_view_in_a_slot(difference):
    """PostgreSQL's test_decoding shows the first rows of a materialized view, but not those of a refresh. FileStore shows neither."""
    return difference.aspect == "slot" and not difference.ours and all(re.match(r"table \w+\.m\d", change) for change in difference.theirs)


@rule(Remedy.NONE)
def rewrite_and_write_in_one_transaction(difference):
    """The slot gets a truncation and all rows if a transaction rewrites a table and changes its rows (Docs/SQL/Replication-slots.md)."""
    if difference.aspect != "slot" or not difference.transaction_has(r"^alter (table|type)"):
        return False
    ours, _ = difference.whole
    insertions = [change for change in ours if is_insertion(change)]
    truncated = {table_of(change) for change in ours if ": TRUNCATE: " in change}
    # A table that the transaction has created needs no truncation.
    created = {table_of(change) for change in insertions if is_created(difference, change)}
    tables = {table_of(change) for change in ours}
    if not tables or tables != truncated | created or not all(is_insertion(change) or ": TRUNCATE: " in change for change in ours):
        return False
    is_test_decoding = difference.history_has("slot test_decoding")
    return all(inserts_all_rows([change for change in insertions if table_of(change) == table], table, is_test_decoding, difference.ask) for table in tables)


def is_created(difference, change):
    return difference.transaction_has(rf"^create table (\w+\.)?{table_of(change).split('.')[-1]}\b")


@rule(Remedy.NONE)
def old_row_under_a_root_with_another_identity(difference):
    """The old row has the columns of the root's replica identity, and not those of the partition's (Docs/SQL/Publications.md)."""
    if difference.aspect != "slot" or not difference.history_has("publish_via_partition_root") or not difference.history_has("replica identity full"):
        return False
    ours, theirs = (sorted(re.findall(r"'[^']*'|None|[^ ,()]+", change) for change in changes) for changes in (difference.ours, difference.theirs))
    if len(ours) != len(theirs) or any(len(our) != len(their) or "'K'" not in our for our, their in zip(ours, theirs)):
        return False
    # Only a value of the old row, which precedes 'N', may be missing.
    return all(own == other or own == "None" and "'N'" not in our[:place]
               for our, their in zip(ours, theirs) for place, (own, other) in enumerate(zip(our, their)))


@rule(Remedy.NONE)
def unchanged_key_under_a_root_with_another_identity(difference):
    """An update has no old row unless it changes the root's replica identity, even if the partition's is FULL (Docs/SQL/Publications.md)."""
    if difference.aspect != "slot" or not difference.history_has("publish_via_partition_root") or not difference.history_has("replica identity full"):
        return False
    unchanged = r"U: \('K', (\(.*\)), 'N', \1\)$"
    return bool(difference.theirs) and sorted(difference.ours) == sorted(re.sub(unchanged, r"U: ('N', \1)", change) for change in difference.theirs)


@rule(Remedy.NONE)
def old_row_under_a_root_with_a_full_identity(difference):
    """An update has the whole old row if the root's replica identity is FULL, even if the partition's key is unchanged (Docs/SQL/Publications.md)."""
    if difference.aspect != "slot" or not difference.history_has("publish_via_partition_root") or not difference.history_has("replica identity full"):
        return False
    return bool(difference.ours) and sorted(difference.theirs) == sorted(re.sub(r"U: \('O', \(.*\), 'N'", "U: ('N'", change) for change in difference.ours)


@rule(Remedy.NONE)
def old_row_under_a_root_without_a_key(difference):
    """If the root that is published lacks the replica identity of a partition, the whole old row serves as one (Docs/SQL/Publications.md)."""
    if difference.aspect != "slot" or not difference.history_has("publish_via_partition_root"):
        return False
    return bool(difference.theirs) and sorted(change.replace(": ('O', ", ": ('K', ") for change in difference.ours) == sorted(difference.theirs)


@rule(Remedy.END)
def list_of_all_columns_after_one_was_dropped(difference):
    """A list of all columns equals no list. PostgreSQL 15 counts the dropped columns too, and so ends the stream."""
    if difference.aspect != "slot" or list(difference.theirs) != ["error 0A000"]:
        return False
    return bool(difference.ask("""select from pg_publication_rel listed join pg_class on pg_class.oid = prrelid
        where cardinality(prattrs::int2[]) < relnatts and not exists (
            select from pg_publication_rel join pg_attribute on attrelid = prrelid
            where prrelid = listed.prrelid and attnum > 0 and not attisdropped and attnum <> all (prattrs::int2[]))
        and prattrs is not null"""))


@rule(Remedy.NONE)
def writes_before_a_table_is_published(difference):
    """The earlier writes of a transaction that publishes a table, or attaches it to a published one, can be sent too (Docs/SQL/Publications.md)."""
    write_then_publication = r"\b(insert|update|delete|merge|copy|call|truncate|fn\d)\b.*(alter publication|attach partition|set schema)"
    if difference.aspect != "slot" or not re.search(write_then_publication, " ".join(difference.transaction)):
        return False
    # The net effect is an update if an earlier write has freed the key of an inserted row.
    return all(": I: " in change and change.replace(": I: ", ": U: ", 1) in difference.ours for change in difference.theirs)


@rule(Remedy.NONE)
def deletion_of_a_row_that_was_inserted_before_its_table_was_published(difference):
    """Such a transaction has net effects, and this row has none. The consumer has never got it (Docs/SQL/Publications.md)."""
    if difference.aspect != "slot" or difference.ours or not all(": D: " in change for change in difference.theirs):
        return False
    names = {table_of(change).split(".")[-1] for change in difference.theirs}
    transaction = " ".join(difference.transaction)
    if not all(re.search(rf"insert into (\w+\.)?{name}\b.*alter publication .*delete from", transaction) for name in names):
        return False
    # A consumer that has got the row must also get its deletion.
    ours, _ = difference.whole
    return not any(deletes_inserted_row(deletion, change) for deletion in difference.theirs for change in ours if is_insertion(change))


@rule(Remedy.NONE)
def writes_before_a_rewritten_table_is_truncated(difference):
    """Such a table has net effects. The truncation of a published table in the typed format is a rewrite too (Docs/SQL/Replication-slots.md)."""
    if difference.aspect != "slot" or difference.ours or not difference.transaction_has("^truncate"):
        return False
    names = {table_of(change).split(".")[-1] for change in difference.theirs}
    is_typed = all(difference.history_has(rf'api POST /v1/tables {{"name": "{name}"') for name in names)
    return is_typed or difference.transaction_has(r"^alter table .*(colocation| type |primary key|add column)")


@rule(Remedy.NONE)
def changes_of_a_dropped_table(difference):
    """A slot returns none of the changes of a table that the same transaction drops (Docs/SQL/Replication-slots.md)."""
    if difference.aspect != "slot" or difference.ours or not difference.transaction_has("^drop (table|schema|owned|type)"):
        return False
    return all(kind_of_table(difference, change) is None or difference.transaction_has(rf"(create table|rename to) (\w+\.)?{table_of(change).split('.')[-1]}\b")
               for change in difference.theirs)


@rule(Remedy.NONE)
def changes_of_a_table_that_becomes_unlogged(difference):
    """A slot returns none of the changes that the same transaction has made to it (Docs/SQL/Replication-slots.md)."""
    names = {table_of(change).split(".")[-1] for change in difference.theirs} if difference.aspect == "slot" and not difference.ours else ()
    return bool(names) and all(difference.transaction_has(rf"\b{name} set unlogged") for name in names)


@rule(Remedy.NONE)
def truncation_of_a_partitioned_table(difference):
    """The truncation of a partitioned table names only its leaves (Docs/SQL/Output-plugins.md)."""
    if difference.aspect != "slot" or difference.ours or not difference.history_has("slot test_decoding") or not difference.history_has("partition by"):
        return False
    return all("TRUNCATE" in change and kind_of_table(difference, change) in ("p", None) for change in difference.theirs)


def kind_of_table(difference, change):
    """Returns the `relkind` of the table that now has the name in a change, or None."""
    return difference.ask(f"select (select relkind from pg_class where oid = to_regclass('{table_of(change)}'))")[0][0]
