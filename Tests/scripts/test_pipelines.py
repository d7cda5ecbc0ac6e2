"""Shell scripts run under `pipefail`, where a reader that exits early makes its pipeline fail at random by SIGPIPE."""

import pathlib
import re
import subprocess
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
EARLY_READER = re.compile(r"(?<!\|)\|\s*(head\b|grep\b[^|;&]*\s(-[a-zA-Z]*[qm]|--quiet|--max-count))")


def shell_scripts():
    names = subprocess.check_output(["git", "ls-files", "-z"], cwd=ROOT, text=True).split("\0")
    for path in (ROOT / name for name in names if (ROOT / name).is_file()):
        with open(path, "rb") as file:
            if re.match(rb"#!.*\bbash\b|# shellcheck shell=", file.readline()):
                yield path


class Pipelines(unittest.TestCase):
    def test_the_pattern_finds_early_readers(self):
        for line in ("printf x | grep -qxF -- y", "a |\n  head -n 1", "a | grep -E -m 1 b"):
            self.assertRegex(line, EARLY_READER)
        for line in ("a || grep -q b file", "a | grep -E b | sed -n 1p", "a | grep b && grep -q c file"):
            self.assertNotRegex(line, EARLY_READER)

    def test_no_script_pipes_into_a_reader_that_exits_early(self):
        scripts = list(shell_scripts())
        self.assertIn(ROOT / "Tests/run", scripts)
        found = [f"{path.relative_to(ROOT)}: {match[0]}" for path in scripts for match in EARLY_READER.finditer(path.read_text())]
        self.assertEqual(found, [], "use `sed -n 1p`, a here-string or a command substitution instead")
