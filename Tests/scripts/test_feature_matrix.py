"""Every page about a feature has a script in Tests/sql/matrix, and the documented limits name only scripts and events that exist."""

import pathlib
import sys
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "Tests/sql"))

from matrix import limits, scripts  # noqa: E402

# These pages describe no feature of the cluster.
WITHOUT_FEATURE = {
    "API/Client.md": "It describes a library for calls that have scripts of their own.",
    "API/Python.md": "It describes a library for calls that have scripts of their own.",
    "API/Writing-a-client.md": "It is advice for the authors of such libraries.",
    "SQL/Distributed-tables.md": "It describes the result of an event, which meets the scripts of all features.",
}
SCRIPT = "page: A.md\n== set up\na\n== first change\nb\n== second change\n[as ann, fs-lease: 1] c\n  d\n== validate\n# It holds\ne\n=> 1\n"
LIMITS = """
## Pairs that give an error

| Features | Events | Error | What to do |
|---|---|---|---|
| `feeds` | `move`, `dump` | `cursor-too-old` | Start again |

## Pairs that change without an error

| Features | Events | What no longer holds | What to do |
|---|---|---|---|
| `feeds/typed` | `split` | It has every change | Start again |
"""


class Matrix(unittest.TestCase):
    def setUp(self):
        self.scripts = scripts.read_all()
        self.covered = {page for script in self.scripts for page in script.pages}

    def test_every_page_about_a_feature_has_a_script(self):
        pages = {str(path.relative_to(ROOT / "Docs")) for folder in ("API", "SQL") for path in (ROOT / "Docs" / folder).rglob("*.md")}
        self.assertEqual(sorted(pages - self.covered - WITHOUT_FEATURE.keys()), [], "add a script, as Docs/Internals/Feature-matrix.md describes")

    def test_every_script_names_a_page_and_all_named_pages_exist(self):
        self.assertEqual([script.name for script in self.scripts if not script.pages], [])
        self.assertEqual([page for page in self.covered | WITHOUT_FEATURE.keys() if not (ROOT / "Docs" / page).is_file()], [])
        self.assertEqual(self.covered & WITHOUT_FEATURE.keys(), set())

    def test_the_limits_name_only_features_and_events_that_exist(self):
        page = limits.PAGE.read_text(encoding="utf-8")
        pairs = limits.listed_pairs(page)
        self.assertEqual({feature for feature, _ in pairs} - {name for script in self.scripts for name in script.features}, set())
        self.assertEqual({event for _, event in pairs} - set(limits.listed_events(page)), set())


class RulesCanFail(unittest.TestCase):
    def test_a_script_is_read(self):
        phases = scripts.parse("a", SCRIPT).phases
        (change,), (validation,) = phases["second change"], phases["validate"]
        self.assertEqual((change.text, change.options, change.headers, change.expected), ("c d", {"as": "ann"}, {"fs-lease": "1"}, None))
        self.assertEqual((validation.claim, validation.expected), ("It holds", ["1"]))

    def test_an_incomplete_script_is_rejected(self):
        for old, new in (("=> 1\n", ""), ("== first change\n", ""), ("\nb\n", "\n"), ("as ann", "is ann"), ("=> 1", "=>1")):
            with self.subTest(old), self.assertRaises(ValueError):
                scripts.parse("a", SCRIPT.replace(old, new))

    def test_only_the_listed_outcome_agrees(self):
        pairs = limits.listed_pairs(LIMITS)
        error = limits.Outcome(limits.ERROR, "cursor-too-old The table was rewritten")
        difference = limits.Outcome(limits.DIFFERENCE, "It has every change")
        for agrees, *case in (
                (True, "feeds", "move", error), (True, "feeds/typed", "dump", error), (True, "feeds", "split", None),
                (True, "feeds/typed", "split", difference), (False, "feeds", "split", difference), (False, "feeds", "move", None),
                (False, "feeds", "move", limits.Outcome(limits.ERROR, "internal-error")),
                (False, "feeds", "move", limits.Outcome(limits.DIFFERENCE, "cursor-too-old"))):
            self.assertEqual(limits.disagreement(pairs, *case) is None, agrees, case)


if __name__ == "__main__":
    unittest.main()
