"""The rules that give schema changes their owners (Docs/Internals/Schema-changes.md)."""

import ast
import re
import unittest

from swift_sources import SOURCES, code, read_sources

OPERATIONS = SOURCES.parent / "Tests/sql/schema/operations"

# For each kind of action of ALTER TABLE: an operation of the random tester, and the text with which it writes that action.
GENERATORS = {
    "TableChange": {
        "addColumn": ("add_column", "add column"),
        "dropColumn": ("drop_column", "drop column"),
        "alterColumn": ("change_column", "alter column"),
        "addConstraint": ("add_foreign_key", " add "),
        "addIndexConstraint": ("add_key_using_index", "using index"),
        "dropConstraint": ("drop_constraint", "drop constraint"),
        "validateConstraint": ("validate_constraint", "validate constraint"),
        "setRowType": ("change_row_type", "not of"),
        "setParent": ("change_parent", "no inherit"),
        "hint": ("maintain", "set (fillfactor"),
        "setTriggerMode": ("change_trigger", "disable"),
        "rowSecurity": ("change_policy", "row level security"),
        "alterConstraint": ("alter_constraint", "alter constraint"),
    },
    "ColumnChange": {
        "setType": ("change_type", " type "),
        "setDefault": ("change_column", "set default"),
        "setNotNull": ("change_column", "set not null"),
        "addIdentity": ("change_identity", "'add ' + identity"),
        "setIdentity": ("change_identity", "set generated"),
        "dropIdentity": ("change_identity", "drop identity"),
        "dropExpression": ("drop_expression", "drop expression"),
    },
    "HintChange": {
        "parameters": ("maintain", "set (fillfactor"),
        "setLogged": ("change_persistence", "set unlogged"),
        "cluster": ("maintain", "set without cluster"),
        "replicaIdentity": ("set_replica_identity", "replica identity"),
        "columnParameters": ("maintain", "n_distinct"),
        "columnProperty": ("maintain", "statistics 10"),
    },
}
# PostgreSQL 15, with which the tester compares, lacks these. The SQL scripts cover them.
WITHOUT_REFERENCE = {"ColumnChange": {"setExpression"}}

TABLE_EDITORS = ("Editors", "Partitions", "Inheritance", "Propagation", "Triggers", "Hints", "Sharding", "Views", "Types")
# The words and types of the features that react to a `CatalogChange`.
REACTING_FEATURES = re.compile(r"[Ss]lot|[Ff]eed|[Ff]ence|[Ee]xpir|RecordedChanges|RetiredTable|StorageCopies|readRetention")


def cases_of(enum, files):
    """Returns the names of the cases of an enum in `Syntax`."""
    (body,) = [body for path, text in files.items() if path.startswith("SQLSyntax/") for body in re.findall(rf"(?s)  package enum {enum}\b.*?\n  }}", code(text))]
    return set(re.findall(r"^    case (\w+)", body, re.M))


def operations():
    """Returns the source of each registered operation, by name."""
    found = {}
    for path in OPERATIONS.glob("*.py"):
        text = path.read_text(encoding="utf-8")
        for node in ast.parse(text).body:
            if isinstance(node, ast.FunctionDef) and any(ast.unparse(decorator).startswith("operation(") for decorator in node.decorator_list):
                found[node.name] = ast.get_source_segment(text, node)
    return found


def actions_without_a_generator(files):
    sources = operations()
    missing = []
    for enum, generators in GENERATORS.items():
        for case in sorted(cases_of(enum, files) - WITHOUT_REFERENCE.get(enum, set())):
            operation, text = generators.get(case, (None, ""))
            if operation not in sources or text not in sources[operation]:
                missing.append(f"{enum}.{case}")
    return missing


def editors_that_name_a_reacting_feature(files):
    folders = tuple(f"SQLDefinitions/{folder}/" for folder in TABLE_EDITORS)
    return [f"{path}: {found[0]}" for path, text in files.items() if path.startswith(folders) and (found := REACTING_FEATURES.search(code(text)))]


class SchemaChangeStructure(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.files = read_sources()

    def test_the_random_tester_generates_each_action_of_alter_table(self):
        self.assertEqual(actions_without_a_generator(self.files), [], "Add an operation to Tests/sql/schema/operations, and name it in GENERATORS.")

    def test_a_new_action_is_noticed(self):
        files = {path: text.replace("    case validateConstraint(String)\n", "    case validateConstraint(String)\n    case novel\n") for path, text in self.files.items()}
        self.assertEqual(actions_without_a_generator(files), ["TableChange.novel"])

    def test_no_editor_of_tables_names_slots_feeds_fences_or_expiry(self):
        self.assertEqual(editors_that_name_a_reacting_feature(self.files), [], "Write a CatalogReaction instead.")

    def test_such_an_editor_is_noticed(self):
        files = {"SQLDefinitions/Editors/New.swift": "try ExpiryEditor(editor).finish()"}
        self.assertEqual(editors_that_name_a_reacting_feature(files), ["SQLDefinitions/Editors/New.swift: Expir"])
