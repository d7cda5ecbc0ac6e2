"""The objects that exist at one point of a program, as PostgreSQL reports them. Names are qualified where necessary."""

import json
from dataclasses import dataclass, field

# In a program with several sessions, this column of every table records the statements that wrote the row (ledger.py).
TRAIL = "trail"


@dataclass
class Column:
    """`serial_sequences` gives the type of each sequence that the column owns, other than that of an identity."""

    name: str
    type: str
    is_required: bool = False
    is_generated: bool = False
    is_identity: bool = False
    serial_sequences: dict = field(default_factory=dict)


@dataclass
class Constraint:
    """`kind` is the letter of `pg_constraint.contype`."""

    name: str
    kind: str
    is_deferrable: bool
    references: str | None
    columns: list


@dataclass
class Relation:
    """`kind` is the letter of `pg_class.relkind`. `columns` omits the trail, so that no schema change touches it."""

    name: str
    kind: str
    schema: str
    is_temporary: bool
    is_partition: bool
    partition_key: str | None
    parents: list
    columns: list
    constraints: list
    indexes: list
    triggers: list
    policies: list

    def __post_init__(self):
        self.has_trail = any(column["name"] == TRAIL for column in self.columns)
        self.columns = [Column(**column) for column in self.columns if column["name"] != TRAIL]
        self.constraints = [Constraint(**constraint) for constraint in self.constraints]

    def named(self, names):
        return [column for name in names for column in self.columns if column.name == name]

    def keys(self, kinds="pu"):
        """Returns the columns of each primary key or unique constraint."""
        return [self.named(constraint.columns) for constraint in self.constraints if constraint.kind in kinds]

    def mentions(self, other):
        return other.name in self.parents or any(constraint.references == other.name for constraint in self.constraints)


@dataclass
class UserType:
    """`kind` is the letter of `pg_type.typtype`."""

    name: str
    kind: str
    base: str | None
    labels: list
    attributes: list
    constraints: list


class Catalog:
    def __init__(self, connection):
        found = json.loads(connection.require("select tester.catalog()").rows[0][0])
        self.relations = [Relation(**relation) for relation in found["relations"]]
        self.types = {one["name"]: UserType(**one) for one in found["types"]}
        self.user = found["user"]
        self.routines = found["routines"]
        self.schemas = found["schemas"]
        self.prepared = found["prepared"]
        self.cursors = found["cursors"]

    def of_kind(self, kinds):
        return [relation for relation in self.relations if relation.kind in kinds]

    def names(self):
        """Returns the unqualified names that are in use."""
        names = [*self.types, *self.routines, *self.schemas, *self.prepared, *self.cursors]
        for relation in self.relations:
            names += [relation.name, *relation.indexes, *relation.triggers, *relation.policies]
            names += [constraint.name for constraint in relation.constraints]
        return {unqualified(name) for name in names}


def unqualified(name):
    return name.rpartition(".")[2]
