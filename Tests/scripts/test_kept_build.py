"""The build that is kept between clones (Cluster/lib/kept_build), with a script in place of SwiftPM."""

import fcntl
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
# The program is the text of the sources. As with SwiftPM, it is made again if their names or times have changed.
SWIFT = r"""#!/bin/bash
if [ "$1" = package ]; then echo '{"targets": [{"name": "A", "path": "Sources/A"}]}'; exit; fi
if grep -q wrong Sources/A/*; then echo "$PWD/Sources/A/a.swift:1:1: error: wrong"; exit 1; fi
if grep -q orphan Sources/A/*; then kill -KILL $PPID; while [ -d "$PWD" ]; do sleep 0.1; done; exit; fi
mkdir -p .build/release
touch Package.resolved
inputs=$(stat -c '%n %y' Sources/A/*)
[ "$inputs" != "$(cat .build/inputs)" ] || exit 0
echo "$inputs" >.build/inputs
echo compiled
cat Sources/A/* >.build/release/filestored
"""


class KeptBuild(unittest.TestCase):
    def setUp(self):
        self.place = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.place / "swift").write_text(SWIFT)
        (self.place / "swift").chmod(0o755)

    def clone(self, **sources):
        clone = pathlib.Path(tempfile.mkdtemp(dir=self.place))
        shutil.copytree(ROOT / "Cluster/lib/kept_build", clone / "Cluster/lib/kept_build")
        (clone / "Sources/A").mkdir(parents=True)
        for name, text in sources.items():
            (clone / f"Sources/A/{name}.swift").write_text(text)
            os.utime(clone / f"Sources/A/{name}.swift", (1, 1))
        return clone

    def start(self, clone, *options, system="first"):
        environment = {**os.environ, "PATH": f"{self.place}:{os.environ['PATH']}", "FILESTORE_CACHE": str(self.place / "cache")}
        return subprocess.Popen([sys.executable, "-B", "-m", "kept_build", "--system", system, "filestored", *options],
                                cwd=clone / "Cluster/lib", env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def finish(self, process, code=0):
        output, _ = process.communicate(timeout=600)
        self.assertEqual(process.returncode, code, output)
        return output

    def compiles(self, clone, *options, **system):
        self.finish(self.start(clone, *options, **system))
        return "compiled" in (clone / ".build/logs/build.log").read_text()

    def program(self, clone):
        return (clone / ".build/release/filestored").read_text()

    def test_a_new_profile_compiles_everything_again(self):
        clone = self.clone(a="1")
        for profile, compiles in (("first", True), ("first", False), ("second", True)):
            (clone / "Sources/filestored.profdata").write_text(profile)
            self.assertEqual(self.compiles(clone), compiles)

    def test_an_equal_clone_compiles_nothing(self):
        first, second = self.clone(a="1"), self.clone(a="1")
        self.assertEqual([self.compiles(first), self.compiles(second), self.program(second)], [True, False, "1"])

    def test_each_clone_gets_the_program_of_its_own_sources(self):
        clones = [self.clone(a="1", b="2"), self.clone(a="3", b="2"), self.clone(a="3"), self.clone(c="4")]
        for process in [self.start(clone) for clone in clones]:
            self.finish(process)
        self.assertEqual([self.program(clone) for clone in clones], ["12", "32", "3", "4"])

    def test_cold_or_another_system_discards_the_build(self):
        clone = self.clone(a="1")
        self.compiles(clone)
        self.assertTrue(self.compiles(clone, "--cold"))
        self.assertTrue(self.compiles(clone, system="second"))
        self.assertFalse(self.compiles(clone, system="second"))

    def test_a_compiler_that_outlives_a_killed_build_keeps_the_lock(self):
        self.finish(self.start(self.clone(a="orphan")), code=-9)
        with open(self.place / "cache/builds/release/lock") as lock, self.assertRaises(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def test_an_unoptimized_build_is_separate(self):
        clone = self.clone(a="1")
        self.compiles(clone, "--unoptimized")
        self.assertFalse((clone / ".build/release").exists())
        self.assertTrue(self.compiles(clone))

    def test_a_failed_build_names_the_file_of_the_clone_and_leaves_no_program(self):
        self.compiles(self.clone(a="1"))
        clone = self.clone(a="wrong")
        self.assertIn("\nSources/A/a.swift:1:1: error: wrong", self.finish(self.start(clone), code=1))
        self.assertFalse((clone / ".build/release").exists())


if __name__ == "__main__":
    unittest.main()
