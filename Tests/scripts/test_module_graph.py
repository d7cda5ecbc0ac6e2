"""The dependencies that Package.swift declares (Docs/Decisions/0171)."""

import functools
import json
import os
import subprocess
import tempfile
import unittest

from swift_sources import IMPORT, SOURCES, code

ROOT = SOURCES.parent
# The Swift modules of this package that compile one after another, including the program.
CHAIN_MAX = 10


def read_targets():
    """Returns the targets of the whole manifest, which the variables FILESTORE_... would reduce."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("FILESTORE_")}
    with tempfile.TemporaryDirectory() as scratch:
        command = ["swift", "package", "dump-package", "--scratch-path", scratch]
        return json.loads(subprocess.check_output(command, cwd=ROOT, env=environment))["targets"]


def declared_dependencies(target):
    """Returns the names of a target's dependencies in this package."""
    return {entry[kind][0] for entry in target["dependencies"] for kind in ("byName", "target") if kind in entry}


class ModuleGraph:
    """`dependencies` has the declared dependencies of each target, and `imports` the imports of each Swift target."""

    def __init__(self, dependencies, imports):
        self.dependencies = dependencies
        self.imports = imports

    @functools.cache
    def longest_chain(self, name):
        """Returns the most Swift modules that compile one after another and end with this one."""
        chains = [self.longest_chain(other) for other in sorted(self.dependencies[name]) if other in self.imports]
        return max(chains, key=len, default=[]) + [name]

    @functools.cache
    def reachable(self, name):
        return self.dependencies[name].union(*map(self.reachable, self.dependencies[name]))

    def undeclared_imports(self):
        """SwiftPM accepts such an import whenever the other module happens to be built first."""
        return [
            f"{name} imports {other}"
            for name, imported in sorted(self.imports.items())
            for other in sorted(imported - self.reachable(name))
            if other in self.dependencies
        ]


class Manifest(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        dependencies, imports = {}, {}
        for target in read_targets():
            dependencies[target["name"]] = declared_dependencies(target)
            for path in (ROOT / target["path"]).rglob("*.swift"):
                found = IMPORT.findall(code(path.read_text(encoding="utf-8")))
                imports.setdefault(target["name"], set()).update(module for _, module in found)
        cls.graph = ModuleGraph(dependencies, imports)

    def test_the_programs_have_short_chains(self):
        for program in ["filestored", "fscluster"]:
            chain = self.graph.longest_chain(program)
            self.assertLessEqual(len(chain), CHAIN_MAX, " -> ".join(chain))

    def test_each_import_is_a_declared_dependency(self):
        self.assertEqual(self.graph.undeclared_imports(), [])


class RulesCanFail(unittest.TestCase):
    GRAPH = ModuleGraph(
        dependencies={"Shim": set(), "Low": {"Shim"}, "Side": set(), "Middle": {"Low"}, "Top": {"Side", "Middle"}},
        imports={"Low": {"Shim", "Glibc"}, "Side": {"Low"}, "Middle": set(), "Top": {"Low"}},
    )

    def test_a_chain_takes_the_longest_path_through_swift_modules(self):
        self.assertEqual(self.GRAPH.longest_chain("Top"), ["Low", "Middle", "Top"])

    def test_an_import_that_is_not_even_an_indirect_dependency(self):
        self.assertEqual(self.GRAPH.undeclared_imports(), ["Side imports Low"])


if __name__ == "__main__":
    unittest.main()
