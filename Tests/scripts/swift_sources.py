"""The modules of Sources as text, for the tests of their structure.

Nothing here parses Swift. The patterns rely on the layout that `swift format` enforces: a top-level declaration starts
in the first column, and a member is indented by two spaces.
"""

import pathlib
import re

SOURCES = pathlib.Path(__file__).resolve().parents[2] / "Sources"
MODIFIERS = r"((?:(?:@\w+(?:\([^)\n]*\))?|[a-z]+) )*?)"
DECLARATION = re.compile(rf"^( *){MODIFIERS}(class|actor|struct|enum|protocol|typealias|extension) ([A-Z][\w.]*)(.*)", re.M)
IMPORT = re.compile(r"^ *(@_exported )?(?:@?\w+ )*?import (?:[a-z]+ )?(\w+)", re.M)
NOT_CODE = re.compile(r'(#+)"(?s:.*?)"\1|"""(?s:.*?)"""|"(?:[^"\\\n]|\\.)*"|//.*|/\*(?s:.*?)\*/')


def module_name(layer, folder):
    """Returns the name, without the prefix FS, of the module in Sources/LAYER/FOLDER. Package.swift has the inverse."""
    if layer != "SQL":
        return folder
    return {"Engine": "SQL", "PGWire": "PGWire"}.get(folder, "SQL" + folder)


def read_sources():
    """Returns the text of every Swift file, by the name of its module and its path in it, as in "SQLTypes/JSON/JSONB.swift"."""
    files = {}
    for path in sorted(SOURCES.rglob("*.swift")):
        layer, folder, *rest = path.relative_to(SOURCES).parts
        files["/".join([module_name(layer, folder), *rest])] = path.read_text(encoding="utf-8")
    return files


def code(text):
    """Returns Swift source without its comments and string literals."""
    return NOT_CODE.sub("", text)


class Declaration:
    """A type or an extension. The name of a nested type has the form `Outer.Inner`."""

    def __init__(self, path, modifiers, kind, name, rest):
        self.path = path
        self.module = path.split("/")[0]
        self.folder = path.rpartition("/")[0]
        self.kind = kind
        self.name = name
        self.is_exported = not {"package", "public", "open"}.isdisjoint(modifiers.split())
        self.is_private = not {"private", "fileprivate"}.isdisjoint(modifiers.split())
        aliased = re.search(r"= ([\w.]+)", rest) if kind == "typealias" else None
        self.aliased = aliased and aliased[1]


def declarations(path, text):
    """Yields the declarations of a file's code, in order."""
    enclosing = []
    for indentation, modifiers, kind, name, rest in DECLARATION.findall(text):
        depth = len(indentation) // 2
        if depth <= len(enclosing):
            enclosing[depth:] = [name]
            yield Declaration(path, modifiers, kind, ".".join(enclosing), rest)


class Modules:
    """The types, extensions and imports of `files`, which has the form of `read_sources()`.

    A module is named after its folder, without the prefix FS.
    """

    def __init__(self, files):
        self.types = {}
        self.extensions = []
        self.names = {path.split("/")[0] for path in files}
        self.file_imports = {}
        self.reexports = {module: set() for module in self.names}
        for path, text in files.items():
            self.add(path, code(text))

    def add(self, path, text):
        module = path.split("/")[0]
        self.file_imports[path] = set()
        for reexport, name in IMPORT.findall(text):
            imported = name.removeprefix("FS")
            if imported in self.names:
                self.file_imports[path].add(imported)
                if reexport:
                    self.reexports[module].add(imported)
        for declaration in declarations(path, text):
            if declaration.kind == "extension":
                self.extensions.append(declaration)
            else:
                self.types.setdefault(declaration.name, []).append(declaration)

    def visible_modules(self, path):
        """Returns the other modules whose types a file can name."""
        visible = self.file_imports[path] | self.reexports[path.split("/")[0]]
        while more := {other for module in visible for other in self.reexports[module]} - visible:
            visible |= more
        return visible

    def imported_modules(self, module):
        """Returns the other modules whose types some file of a module can name."""
        return {other for path in self.file_imports if path.startswith(module + "/") for other in self.visible_modules(path)}

    def resolve(self, name, path):
        """Returns the type that `name` denotes in a file, or None for a type from outside Sources.

        As in Swift, the file's own module hides the imported ones. A type alias denotes the aliased type.
        """
        qualifier, _, rest = name.partition(".")
        if rest and qualifier not in self.types and qualifier.removeprefix("FS") in self.names:
            found = [type for type in self.types.get(rest, []) if type.module == qualifier.removeprefix("FS")]
        else:
            candidates = [type for type in self.types.get(name, []) if type.path == path or not type.is_private]
            found = [type for type in candidates if type.module == path.split("/")[0]]
            if not found:
                visible = self.visible_modules(path)
                found = [type for type in candidates if type.is_exported and type.module in visible]
        if found and found[0].aliased:
            return self.resolve(found[0].aliased, found[0].path)
        return found[0] if found else None
