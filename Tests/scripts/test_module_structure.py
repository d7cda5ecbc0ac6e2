"""The rules of structure that apply to all modules of Sources (Docs/Decisions/0084)."""

import re
import unittest

from swift_sources import SOURCES, Modules, read_sources

# The classes that may be extended outside their folders, as "Module.Class", with the reasons. This list may only shrink.
EXTENDED_ELSEWHERE = {
    "Store.Store": "The tree, the cache, the allocator and checkpoints are one concern, with common invariants.",
    "Simulator.Simulation": "The faults, the workloads and the checks all act on one simulated world.",
    "Schema.Table": "It is an immutable descriptor. Each format adds its stateless codec beside the format's definition.",
}
EXTENDED_ELSEWHERE_MAX = 3
# A SQL statement passes through types with these names, in modules that need not import each other.
UNIQUE_NAMES = ["Transaction", "StatementRunner", "Catalog"]
# Other files take the components of a session that they use (Docs/Decisions/0170). This number may only shrink.
SESSION_STATE_FILES_MAX = 70
# The file with a module's overview, if it is not named after the module.
OVERVIEWS = {"FileStoreClient": "Client", "Lane": "Overview", "Simulator": "Simulation", "fsbench": "Fsbench", "fscluster": "Fscluster"}


def foreign_extensions(files):
    """Returns the files that extend a class or an actor outside the folder of its declaration, by "Module.Class"."""
    modules = Modules(files)
    found = {}
    for extension in modules.extensions:
        type = modules.resolve(extension.name, extension.path)
        if type and type.kind in ("class", "actor") and type.folder != extension.folder:
            found.setdefault(f"{type.module}.{type.name}", []).append(extension.path)
    return found


def unlisted_extensions(files, exceptions):
    return [f"{name} in {path}" for name, paths in foreign_extensions(files).items() if name not in exceptions for path in paths]


def unused_exceptions(files, exceptions):
    return sorted(set(exceptions) - set(foreign_extensions(files)))


def hidden_types(files):
    """Lists the top-level types that have the name of a package or public type of a module that their module imports."""
    modules = Modules(files)
    return [
        f"{name} in {own.path} hides the one in {imported.path}"
        for name, types in modules.types.items()
        for own in types
        for imported in types
        if "." not in name and own is not imported and not own.is_private and imported.is_exported
        if imported.module in modules.imported_modules(own.module)
    ]


def repeated_names(files):
    """Returns the files that declare each of `UNIQUE_NAMES` that is declared more than once."""
    types = Modules(files).types
    return {name: [type.path for type in types[name]] for name in UNIQUE_NAMES if len(types.get(name, [])) > 1}


def standard_mutexes(files):
    """Returns the files of SQL that use `Mutex`, which is unsafe in a function that can move to another thread."""
    return sorted(path for path, text in files.items()
                  if path.startswith(("SQL", "ServerSQL/", "Server/Audit/")) and re.search(r"\bMutex[<(]", text))


def overview_errors(files):
    """Lists the folders that their module's overview omits, and those that it lists although they do not exist.

    An overview names a folder as `Name/`, or in the first column of an indented table.
    """
    folders = {}
    for module, folder, *rest in (path.split("/") for path in files):
        if rest:
            folders.setdefault(module, set()).add(folder)
    errors = []
    for module, present in folders.items():
        path = f"{module}/{OVERVIEWS.get(module, module)}.swift"
        text = "\n".join(re.findall(r"^//+(.*)", files.get(path, ""), re.M))
        named = set(re.findall(r"(\w+)/(?!\w)", text))
        named.update(*(cell.split(", ") for cell in re.findall(r"^ {5}(\w+(?:, \w+)*)  ", text, re.M)))
        listed = set(re.findall(r"(?<![\w/])(\w+)/", " ".join(re.findall(r"^ - ([\w/, ]+/):", text, re.M))))
        errors += [f"{path} omits {folder}/" for folder in sorted(present - named)]
        errors += [f"{path} lists {folder}/, which does not exist" for folder in sorted(listed - present)]
    return errors


class ModuleStructure(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.files = read_sources()

    def test_classes_are_extended_only_in_their_own_folders(self):
        self.assertEqual(unlisted_extensions(self.files, EXTENDED_ELSEWHERE), [])

    def test_the_exceptions_are_few_and_all_needed(self):
        self.assertEqual(unused_exceptions(self.files, EXTENDED_ELSEWHERE), [])
        self.assertLessEqual(len(EXTENDED_ELSEWHERE), EXTENDED_ELSEWHERE_MAX)

    def test_each_overview_lists_the_folders_of_its_module(self):
        self.assertEqual(overview_errors(self.files), [])

    def test_few_files_name_the_whole_session(self):
        tests = {str(path): path.read_text(encoding="utf-8") for path in (SOURCES.parent / "Tests").rglob("*.swift")}
        naming = [path for path, text in {**self.files, **tests}.items() if re.search(r"\bSessionState\b", text)]
        self.assertIn("SQLSession/State/SessionState.swift", naming)
        self.assertLessEqual(len(naming), SESSION_STATE_FILES_MAX, naming)

    def test_no_type_hides_an_imported_type(self):
        self.assertEqual(hidden_types(self.files), [])

    def test_names_on_the_path_of_a_statement_have_one_meaning(self):
        self.assertEqual(repeated_names(self.files), {})

    def test_the_server_does_not_wait_for_the_engine_of_sql(self):
        imported = Modules(self.files).imported_modules("Server")
        self.assertEqual({name for name in imported if re.search("SQL|PGWire", name)}, {"SQLTypes", "SQLCatalog", "SQLStorage"})

    def test_sessions_use_a_mutex_that_is_safe_on_fibers(self):
        self.assertEqual(standard_mutexes(self.files), ["SQLTypes/Traps/SessionMutex.swift"])

    def test_no_trap_under_a_standard_mutex_is_contained(self):
        for path in set(standard_mutexes(self.files)) - {"SQLTypes/Traps/SessionMutex.swift"}:
            text = self.files[path]
            self.assertEqual(text.count(".withLock"), len(re.findall(r"CriticalSection\.run[ (]\{\s*\w+\.withLock", text)), path)


class RulesCanFail(unittest.TestCase):
    CURSOR = {"Store/Tree/Cursor.swift": "@usableFromInline package final class Cursor<Key>: Sendable {\n}\n"}

    def extended(self, path, text, more=None):
        """Returns the classes that a file, beside `CURSOR`, extends outside their folders."""
        return list(foreign_extensions({**self.CURSOR, path: text, **(more or {})}))

    def test_an_extension_in_another_folder(self):
        self.assertEqual(self.extended("Store/Tree/Seek.swift", "extension Cursor {}"), [])
        for path in ["Store/Seek.swift", "Store/Cache/Seek.swift", "Store/Tree/Leaves/Seek.swift"]:
            self.assertEqual(self.extended(path, "private extension Cursor: Rows {}"), ["Store.Cursor"], path)

    def test_an_extension_in_another_module(self):
        for name in ["Cursor", "FSStore.Cursor"]:
            self.assertEqual(self.extended("Tables/A.swift", f"import FSStore\nextension {name} {{}}"), ["Store.Cursor"])

    def test_an_extension_through_an_alias_or_a_reexport(self):
        self.assertEqual(self.extended("Store/A.swift", "typealias Rows = Cursor\nextension Rows {}"), ["Store.Cursor"])
        more = {"Tables/Tables.swift": "@_exported import FSStore"}
        self.assertEqual(self.extended("Node/A.swift", "import FSTables\nextension Cursor {}", more), ["Store.Cursor"])

    def test_an_extension_of_an_actor_or_a_nested_class(self):
        more = {"Store/Pool.swift": "actor Pool {\n  final class Slot {}\n  struct Key {}\n}\n"}
        text = "extension Pool {}\nextension Pool.Slot {}\nextension Pool.Key {}\nextension Slot {}"
        self.assertEqual(self.extended("Store/Cache/A.swift", text, more), ["Store.Pool", "Store.Pool.Slot"])

    def test_another_type_with_the_same_name_is_not_the_class(self):
        self.assertEqual(self.extended("SQL/A.swift", "import Foundation\nextension Cursor {}"), [])
        more = {"SQL/Session/Cursor.swift": "struct Cursor {}"}
        self.assertEqual(self.extended("SQL/A.swift", "import FSStore\nextension Cursor {}", more), [])
        more = {"Ring/Condition.swift": "final class Condition {}"}
        self.assertEqual(self.extended("API/A.swift", "import FSRing\nextension Condition {}", more), [])

    def test_comments_and_strings_are_not_code(self):
        self.assertEqual(self.extended("Store/A.swift", '/*\nextension Cursor {}\n*/\nlet a = """\nextension Cursor {}\n"""'), [])

    def test_an_exception_that_is_missing_or_no_longer_needed(self):
        files = {**self.CURSOR, "Store/A.swift": "extension Cursor {}"}
        self.assertEqual(unlisted_extensions(files, []), ["Store.Cursor in Store/A.swift"])
        self.assertEqual(unlisted_extensions(files, ["Store.Cursor"]) + unused_exceptions(files, ["Store.Cursor"]), [])
        self.assertEqual(unused_exceptions(self.CURSOR, ["Store.Cursor"]), ["Store.Cursor"])

    def test_a_type_that_hides_an_imported_type(self):
        files = {**self.CURSOR, "SQL/A.swift": "struct Cursor {}"}
        self.assertEqual(hidden_types(files), [])
        files["SQL/B.swift"] = "import FSStore"
        self.assertEqual(hidden_types(files), ["Cursor in SQL/A.swift hides the one in Store/Tree/Cursor.swift"])

    def test_an_overview_that_is_out_of_date(self):
        for text in ["// - Tree/: cursors.", "///     Tree   cursors"]:
            self.assertEqual(overview_errors({**self.CURSOR, "Store/Store.swift": text}), [])
        self.assertEqual(overview_errors({**self.CURSOR, "Store/Store.swift": "// - Cache/: the pages of a Tree."}),
                         ["Store/Store.swift omits Tree/", "Store/Store.swift lists Cache/, which does not exist"])

    def test_a_repeated_name(self):
        files = {"Node/A.swift": "final class Transaction {}", "SQL/A.swift": "enum Syntax {\n  struct Transaction {}\n}"}
        self.assertEqual(repeated_names(files), {})
        files["SQL/B.swift"] = "struct Transaction {}"
        self.assertEqual(repeated_names(files), {"Transaction": ["Node/A.swift", "SQL/B.swift"]})


if __name__ == "__main__":
    unittest.main()
