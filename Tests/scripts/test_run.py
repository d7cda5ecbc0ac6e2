"""Tests/run, with stages of its own: background stages, failures and the record of times."""

import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
STAGES = """
builds_ahead_from=release-build
stage waits         default 300 background normal
stage release-build default 300 with small
stage computes      default 300 runs simulate background idle
stage follows       default 300 needs computes
stage breaks        full    300 background idle
stage blocked       full    300 needs breaks
stage hangs         full    1 with large
stage_waits() { until [ -e built ]; do sleep 0.05; done; }
stage_release_build() { echo "$FS_STAGES" >built; echo "Module\t12.2\tchecksum" >>.build/logs/modules.tsv; }
stage_computes() { python3 -c 'import time
while time.process_time() < 0.6: pass'; touch computed; }
stage_follows() { [ -e computed ]; }
stage_breaks() { false; echo continued; }
stage_hangs() { sleep 300; }
"""


class Run(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "Tests/lib").mkdir(parents=True)
        shutil.copy(ROOT / "Tests/run", self.root / "Tests")
        (self.root / "Tests/lib/stages").write_text(STAGES)
        (self.root / "Tests/lib/packages").write_text("declare -A packages_of=([small]='one two' [large]=three)")
        (self.root / "Cluster/lib").mkdir(parents=True)
        shutil.copy(ROOT / "Cluster/lib/setup", self.root / "Cluster/lib")
        # An idle stage could starve beside a real build, so `chrt` only records its use.
        for name, body in (("swift", "echo Swift version 6.3"), ("git", "echo changed"), ("chrt", 'echo "$*" >>idle; shift 2; exec "$@"'),
                           ("dpkg-query", "exit 1"), ("id", "echo 0"), ("apt-get", 'echo "$*" >installed')):
            (self.root / name).write_text(f"#!/bin/sh\n{body}\n")
            (self.root / name).chmod(0o755)

    def run_stages(self, *arguments):
        """Returns the finished process, and the columns of times.tsv by stage."""
        done = subprocess.run([self.root / "Tests/run", *arguments], env={**os.environ, "PATH": f"{self.root}:{os.environ['PATH']}"},
                              capture_output=True, text=True, timeout=600)
        head, *rows = (line.split("\t") for line in (self.root / ".build/logs/times.tsv").read_text().splitlines())
        return done, {row[0]: dict(zip(head, row)) for row in rows}

    def test_a_background_stage_delays_only_the_stages_that_need_it(self):
        done, times = self.run_stages()
        self.assertEqual((done.returncode, done.stdout.splitlines()[-1]), (0, "4 passed, 0 failed"), done.stdout + done.stderr)
        self.assertEqual((self.root / "built").read_text(), "waits release-build computes follows\n")
        self.assertIn("--inside computes", (self.root / "idle").read_text())
        self.assertGreaterEqual(int(times["computes"]["cpu"]), 1)
        self.assertRegex(done.stdout, rf"ok +computes +{times['computes']['elapsed']} s +{times['computes']['cpu']} s CPU\n")

    def test_only_the_packages_of_the_chosen_stages_are_installed(self):
        self.run_stages("--only", "computes")
        self.assertRegex((self.root / "installed").read_text(), r" install .*=3 one two\n")

    def test_the_compile_times_are_those_of_this_run(self):
        for _ in range(2):
            done, _ = self.run_stages("--only", "release-build")
            self.assertRegex(done.stdout, r"Module +12 +all +12\n")

    def test_failures_and_timeouts_fail_the_run(self):
        done, times = self.run_stages("--only", "blocked", "--only", "hangs")
        self.assertEqual((done.returncode, done.stdout.splitlines()[-1]), (1, "0 passed, 3 failed"), done.stdout + done.stderr)
        self.assertEqual({name: row["result"] for name, row in times.items()}, dict.fromkeys(("breaks", "blocked", "hangs"), "FAILED"))
        self.assertIn("timed out after 1 s", done.stdout)
        self.assertNotIn("continued", done.stdout)


if __name__ == "__main__":
    unittest.main()
