"""Privileges, owners and policies."""

from ..choices import ROLES, listed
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
    options += [f"drop owned by {choose.role()}{choose.maybe(' cascade')}"] * choose.has("drops")
    options += [f"revoke usage on type {name} from public" for name in choose.catalog.types][:1]
    options += [f"revoke {choose.one('usage', 'create')} on schema {name} from public" for name in choose.catalog.schemas][:1]
    return choose.pick(options)


@operation(Purpose.SESSION, 5, "roles")
def set_role(choose):
    if choose.catalog.user != "admin" and choose.chance(0.8):
        return "reset role"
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
