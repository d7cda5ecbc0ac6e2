"""Privileges, owners and policies."""

from ..catalog import unqualified
from ..choices import ROLES, Inapplicable, listed
from . import objects
from .registry import Purpose, operation


def grantee(choose):
    return choose.one(*ROLES, *ROLES, "public")


def privileges(choose, relation):
    if relation.kind == "S":
        return choose.one("all", "usage", "select", "update")
    if choose.chance(0.25):
        return f"{choose.one('select', 'insert', 'update', 'references', 'all')} ({listed(choose.some(relation.columns, 3))})"
    return choose.one("all", ", ".join(choose.some(("select", "select", "insert", "update", "delete", "truncate", "references", "trigger"), 4)))


@operation(Purpose.BUILD, 3, "roles")
def grant(choose):
    relation = choose.relation("rpvmS")
    return f"grant {privileges(choose, relation)} on {relation.name} to {grantee(choose)}{choose.maybe(' with grant option', 0.2)}"


@operation(Purpose.CHANGE, 1, "roles")
def revoke(choose):
    relation = choose.relation("rpvmS")
    start = f"revoke {choose.maybe('grant option for ', 0.15)}{privileges(choose, relation)}"
    return f"{start} on {relation.name} from {grantee(choose)}{choose.maybe(' cascade', 0.3)}"


@operation(Purpose.CHANGE, 3, "roles")
def change_owner(choose):
    return f"alter {objects.any_object(choose)[0]} owner to {choose.one(*ROLES, *ROLES, 'admin')}"


@operation(Purpose.CHANGE, 1, "roles")
def change_other_rights(choose):
    options = ["grant u1 to u2", "revoke u1 from u2", f"reassign owned by {choose.role()} to {choose.one(*ROLES, 'admin')}",
               f"grant all on all {choose.one('tables', 'sequences')} in schema public to {grantee(choose)}"]
    # For another role, PostgreSQL keeps the privileges that it could not revoke itself (Docs/SQL.md).
    options += [f"drop owned by {choose.role()}{choose.maybe(' cascade')}"] * (choose.has("drops") and choose.catalog.user == "admin")
    options += [f"revoke usage on type {name} from public" for name in choose.catalog.types][:1]
    options += [f"revoke {choose.one('usage', 'create')} on schema {name} from public" for name in choose.catalog.schemas][:1]
    return choose.pick(options)


def rights_on_other_object(choose):
    """Returns privileges and an object that is not a relation, as in GRANT."""
    options = [f"{choose.one('usage', 'create', 'all')} on schema {name}" for name in choose.catalog.schemas]
    options += [f"usage on type {name}" for name in choose.catalog.types]
    return choose.pick(options + [f"execute on routine {name}" for name in choose.catalog.routines])


@operation(Purpose.CHANGE, 1.5, "roles")
def change_rights_on_other_object(choose):
    rights = rights_on_other_object(choose)
    return choose.one(f"grant {rights} to {choose.role()}{choose.maybe(' with grant option', 0.3)}", f"revoke {rights} from public",
                      f"revoke {rights} from {choose.role()}{choose.maybe(' cascade')}")


def change_rights_of(choose, role):
    """Returns steps that give a role some of the rights on an object, or take some away."""
    change = choose.one("own", "own", "own all", "all", "all but some", "all but some", "some", "some", "other")
    if change == "other":
        return f"revoke {rights_on_other_object(choose)} from public, {role}"
    if change == "own all":
        return [f"alter table {table.name} owner to {role}" for table in choose.catalog.of_kind("rpvm") if choose.chance(0.8)]
    relation = choose.relation("rpvmS")
    revocation = f"revoke {privileges(choose, relation)} on {relation.name} from public, {role}{choose.maybe(' cascade')}"
    if change == "own":
        return [f"alter table {relation.name} owner to {role}", *[revocation] * choose.chance(0.4)]
    if change == "some":
        return [f"revoke all on {relation.name} from public, {role}", f"grant {privileges(choose, relation)} on {relation.name} to {role}"]
    everything = f"grant all on {choose.one(relation.name, 'all tables in schema public')} to {role}{choose.maybe(' with grant option', 0.3)}"
    return [everything, *[revocation] * (change != "all")]


@operation(Purpose.CHANGE, 0.5, "roles")
def change_default_privileges(choose):
    if choose.has("temporary"):
        raise Inapplicable
    scope = choose.maybe(f" for role {choose.role()}") + choose.maybe(f" in schema {choose.one('public', *choose.catalog.schemas)}", 0.4)
    change = choose.one(f"grant {choose.one('select', 'insert, update', 'all')} on tables to {grantee(choose)}",
                        f"grant usage on sequences to {grantee(choose)}", "revoke insert on tables from public", "revoke execute on functions from public")
    return f"alter default privileges{scope} {change}"


@operation(Purpose.CHANGE, 0.5, "roles")
def change_role(choose):
    return choose.one(f"alter role {choose.role()} {choose.one('bypassrls', 'nobypassrls')}", f"alter role u2 {choose.one('noinherit', 'inherit')}",
                      *(f"alter schema {name} owner to {choose.role()}" for name in choose.catalog.schemas))


@operation(Purpose.ROWS, 0.7, "roles")
def inquire_rights(choose):
    relation = choose.relation("rpvm")
    role = choose.role()
    right = choose.one("select", "insert", "update", "references") + choose.maybe(" with grant option", 0.2)
    name = unqualified(relation.name)
    return choose.one(
        f"select has_table_privilege('{role}', '{relation.name}', '{right}'), has_any_column_privilege('{role}', '{relation.name}', '{right}'), "
        f"has_column_privilege('{role}', '{relation.name}', '{choose.pick(relation.columns).name}', '{right}'), row_security_active('{relation.name}')",
        f"select column_name::text from information_schema.columns where table_name = '{name}'",
        f"select grantor::text, grantee::text, privilege_type::text, is_grantable::text from information_schema.table_privileges where table_name = '{name}'")


@operation(Purpose.SESSION, 0.5, "policies")
def set_row_security(choose):
    return f"set {'local ' * choose.in_transaction}row_security = {choose.one('off', 'on')}"


@operation(Purpose.SESSION, 5, "roles")
def set_role(choose):
    if choose.catalog.user != "admin" and choose.chance(0.8):
        return "reset role"
    if choose.in_transaction and choose.chance(0.15):
        return f"set local session authorization {choose.role()}"
    return f"set {choose.maybe('local ', 0.4) * choose.in_transaction}role {choose.role()}"


def policy_condition(choose, table):
    if choose.chance(0.15):
        other = choose.pick(choose.catalog.of_kind("rpv"))
        own, theirs = (choose.pick(choose.of_family(one.columns, "integer")).name for one in (table, other))
        return f"{own} in (select {theirs} from {other.name})"
    return choose.predicate(table.columns, mostly_true=True) + choose.maybe(f" or current_user = '{choose.role()}'", 0.15)


@operation(Purpose.BUILD, 4, "policies")
def create_policy(choose):
    table = choose.relation()
    command = choose.one("all", "all", "all", "select", "insert", "update", "delete")
    using = "" if command == "insert" else f" using ({policy_condition(choose, table)})"
    check = f" with check ({policy_condition(choose, table)})" if command == "insert" or command in ("all", "update") and choose.chance(0.4) else ""
    roles = choose.maybe(f" to {choose.role()}", 0.25)
    step = f"create policy {choose.name('l')} on {table.name}{choose.maybe(' as restrictive', 0.2)} for {command}{roles}{using}{check}"
    return step if table.policies else [step, f"alter table {table.name} enable row level security{choose.maybe(', force row level security')}"]


@operation(Purpose.CHANGE, 1.5, "policies")
def change_policy(choose):
    table = choose.relation(where=lambda table: table.policies)
    policy = f"policy {choose.pick(table.policies)} on {table.name}"
    return choose.one(
        f"drop {policy}", f"alter {policy} using ({policy_condition(choose, table)})", f"alter {policy} to {grantee(choose)}",
        f"alter {policy} rename to {choose.name('l')}", f"alter table {table.name} {choose.one('enable', 'disable', 'force', 'no force')} row level security")
