"""Tests/api/lib/runner.py: grouping, selection, and the ways in which a run fails."""

import os
import pathlib
import subprocess
import sys
import tempfile
import textwrap
import unittest
import unittest.mock

RUNNER = pathlib.Path(__file__).resolve().parents[1] / "api/lib/runner.py"
HEADER = """
import os, pathlib, signal, time, unittest
import marks

def note(word):
    with open("notes", "a") as file:
        file.write(f"{word} {os.getpid()}\\n")

def wait_for(word):
    end = time.monotonic() + 120
    while word not in pathlib.Path("notes").read_text().split():
        assert time.monotonic() < end
        time.sleep(0.01)
"""
MARKED = """
    class A(unittest.TestCase):
        @marks.last
        def test_1(self): note("last")
        @marks.alone
        def test_2(self): note("alone")
        def test_3(self): note("plain")

    @marks.full
    class B(unittest.TestCase):
        def test(self): note("full")
"""


class Runner(unittest.TestCase):
    def run_modules(self, *arguments, code=0, **modules):
        """Returns the output, and the process that noted each word, in the order of the notes."""
        with tempfile.TemporaryDirectory() as place:
            notes = pathlib.Path(place, "notes")
            notes.touch()
            files = [pathlib.Path(place, f"{name}.py") for name in modules]
            for file, text in zip(files, modules.values()):
                file.parent.mkdir(exist_ok=True)
                file.write_text(HEADER + textwrap.dedent(text))
            done = subprocess.run(
                [sys.executable, "-B", RUNNER, "--times", os.path.join(place, "times"), "--jobs", "2", *arguments, *files],
                cwd=place, capture_output=True, text=True, timeout=300)
            self.assertEqual(done.returncode, code, done.stdout + done.stderr)
            return done.stdout, dict(line.split() for line in notes.read_text().splitlines())

    def test_a_test_that_observes_constants_gets_their_defaults_in_a_fixture_of_its_own(self):
        module = """
            def setUpModule(): pass

            class A(unittest.TestCase):
                def test_1(self): note(os.environ["FS_CONSTANTS"])
                @marks.observes("plans")
                def test_2(self): note(os.environ["FS_CONSTANTS"])
        """
        with unittest.mock.patch.dict(os.environ, FS_CONSTANTS="7"):
            _, processes = self.run_modules(one=module)
        self.assertEqual(set(processes), {"7", "7,plans=default"})
        self.assertEqual(len(set(processes.values())), 2)

    def test_independent_tests_run_at_the_same_time(self):
        output, _ = self.run_modules(one="""
            class A(unittest.TestCase):
                def test_1(self): note("first"); wait_for("second")
                def test_2(self): note("second"); wait_for("first")
        """)
        self.assertRegex(output, r" s  one\.A\n\nRan 2 tests in \d+ s: 0 failed, 0 skipped\n$")

    def test_tests_that_share_a_fixture_keep_their_process_and_order(self):
        _, notes = self.run_modules("--jobs", "1", small="""
            class A(unittest.TestCase):
                @classmethod
                def setUpClass(cls): cls.addClassCleanup(note, "class")
                def test_1(self): note("x")
                def test_2(self): note("y")
        """, large="""
            def setUpModule(): unittest.addModuleCleanup(note, "module")
            class A(unittest.TestCase):
                def test_1(self): note("a")
                def test_2(self): note("b")
            class B(unittest.TestCase):
                def test(self): note("c")
        """)
        self.assertEqual(list(notes), ["a", "b", "c", "module", "x", "y", "class"])
        self.assertEqual(list(notes.values()), [notes["a"]] * 4 + [notes["x"]] * 3)
        self.assertNotEqual(notes["a"], notes["x"])

    def test_a_module_can_run_its_classes_in_source_order(self):
        _, notes = self.run_modules(one="""
            load_tests = marks.in_source_order
            def setUpModule(): pass
            class Case(unittest.TestCase): pass
            class B(Case):
                def test(self): note("b")
            class A(Case):
                def test(self): note("a")
        """)
        self.assertEqual(list(notes), ["b", "a"])

    def test_marks_and_names_select_and_order_the_tests(self):
        for arguments, expected in (
                (["--select", "default"], ["plain", "alone", "last"]),
                (["--select", "additional"], ["full", "last"]),
                (["--select", "additional", "--full-modules", "one", "--jobs", "1"], ["plain", "full", "alone", "last"]),
                (["-k", "one.B", "-k", "test_2"], ["full", "alone"])):
            with self.subTest(arguments):
                self.assertEqual(list(self.run_modules(*arguments, one=MARKED)[1]), expected)

    def test_modules_of_different_folders_import_each_other(self):
        output, _ = self.run_modules(**{"a/one": "import two" + textwrap.dedent(MARKED), "b/two": ""})
        self.assertIn(" s  one.A\n", output)

    def test_two_modules_with_one_name_are_rejected(self):
        self.run_modules(code=2, **{"a/one": MARKED, "b/one": MARKED})

    def test_an_empty_selection_fails(self):
        self.run_modules("-k", "nothing", code=1, one=MARKED)

    def test_every_kind_of_failure_is_reported_and_the_other_tests_still_run(self):
        output, notes = self.run_modules(code=1, broken="import nowhere", one="""
            class A(unittest.TestCase):
                def test_assertion(self): self.fail("wrong")
                def test_exit(self): os._exit(0)
                def test_kill(self): os.kill(os.getpid(), signal.SIGKILL)
                def test_passes(self): note("passed")
                def test_subtest(self):
                    with self.subTest(1): self.fail()
            class B(unittest.TestCase):
                @classmethod
                def setUpClass(cls): raise OSError()
                def test(self): pass
        """)
        failed = sorted(line.split()[1] for line in output.rpartition("\n\n")[2].splitlines() if line.startswith("FAIL: "))
        self.assertEqual(failed, ["broken", "one.A.test_exit", "one.A.test_kill", "setUpClass", "test_assertion", "test_subtest"])
        self.assertIn("AssertionError: wrong", output)
        self.assertIn("passed", notes)


if __name__ == "__main__":
    unittest.main()
