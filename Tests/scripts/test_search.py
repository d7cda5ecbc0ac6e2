"""Each test that Tests/search selects by name exists, and takes its input from the seed."""

import ast
import pathlib
import re
import runpy
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]


def tests_of(suite):
    """Yields the full name of each test, and whether its module has the seeds that FS_SEED changes."""
    for path in (ROOT / "Tests" / suite).glob("*/test_*.py"):
        source = path.read_text(encoding="utf-8")
        for case in (node for node in ast.parse(source).body if isinstance(node, ast.ClassDef)):
            for method in (node for node in case.body if isinstance(node, ast.FunctionDef)):
                yield f"{path.stem}.{case.name}.{method.name}", "\nimport seeds\n" in source


class Searches(unittest.TestCase):
    def test_each_pattern_selects_only_tests_with_seeds(self):
        commands = [search.command for search in runpy.run_path(str(ROOT / "Tests/search"))["generator_searches"]()]
        patterns = [(suite, pattern) for suite in ("sql", "api") for command in commands if f"Tests/{suite}/run" in command
                    for pattern in re.findall(r"-k (\S+)", command)]
        self.assertTrue(patterns)
        tests = {suite: dict(tests_of(suite)) for suite in ("sql", "api")}
        for suite, pattern in patterns:
            selected = {name: has_seeds for name, has_seeds in tests[suite].items() if pattern in name}
            self.assertEqual(set(selected.values()), {True}, f"{pattern} selects {list(selected)}")
