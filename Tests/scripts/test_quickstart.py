"""Cluster/quickstart: usage errors, which exit with 2 and change nothing. The `quickstart` stage tests a full run."""

import os
import pathlib
import socket
import subprocess
import tempfile
import unittest

ROOT = os.path.join(os.path.dirname(__file__), "..", "..")
QUICKSTART = os.path.join(ROOT, "Cluster", "quickstart")


class QuickstartArguments(unittest.TestCase):
    def setUp(self):
        self.place = tempfile.TemporaryDirectory()
        self.addCleanup(self.place.cleanup)
        self.directory = os.path.join(self.place.name, "cluster")

    def run_script(self, *arguments, path=None):
        environment = dict(os.environ, **({"PATH": path} if path else {}))
        return subprocess.run(
            ["/bin/bash", QUICKSTART, *arguments], capture_output=True, text=True, timeout=60, env=environment, check=False)

    def assert_usage_error(self, result, *words):
        self.assertEqual(result.returncode, 2, result.stderr)
        for word in words:
            self.assertIn(word, result.stderr)

    def test_unknown_options_are_rejected(self):
        self.assert_usage_error(self.run_script("--nonsense"), "--nonsense", "usage:")

    def test_values_are_needed(self):
        self.assert_usage_error(self.run_script("--port"), "--port needs a value")
        self.assert_usage_error(self.run_script("--directory"), "--directory needs a value")

    def test_the_port_must_start_a_valid_range_of_three(self):
        for port in ("x", "0", "65534", "-1", "1e3"):
            self.assert_usage_error(self.run_script("--port", port), port)

    def test_the_number_of_nodes_is_from_three_to_nine(self):
        for nodes in ("x", "2", "10", "-3", "03"):
            self.assert_usage_error(self.run_script("--nodes", nodes), nodes, "from 3 to 9")
        self.assert_usage_error(self.run_script("--nodes", "6", "--port", "65531"), "from 1 to 65530")

    def test_an_existing_cluster_keeps_its_number_of_nodes(self):
        os.mkdir(self.directory)
        pathlib.Path(self.directory, ".quickstart").write_text("made by Cluster/quickstart\n", encoding="utf-8")
        nodes = "".join(f'  n{number}: "127.0.0.1:710{number}"\n' for number in (1, 2, 4, 5))
        pathlib.Path(self.directory, "cluster.yaml").write_text(f"nodes:\n{nodes}", encoding="utf-8")
        self.assert_usage_error(self.run_script("--directory", self.directory, "--nodes", "6"), "has 4 nodes", "fscluster join")

    def test_a_standby_needs_ports_of_its_own(self):
        self.assert_usage_error(self.run_script("--standby", "--port", "65524"), "65524")

    def test_down_takes_no_other_option(self):
        self.assert_usage_error(self.run_script("--down", "--empty"), "--down")
        self.assert_usage_error(self.run_script("--down", "--nodes", "6"), "--down")

    def test_help_succeeds(self):
        result = self.run_script("--help")
        self.assertEqual(result.returncode, 0)
        self.assertIn("--directory", result.stdout)

    def test_down_without_a_cluster_succeeds(self):
        result = self.run_script("--down", "--directory", self.directory)
        self.assertEqual(result.returncode, 0)
        self.assertIn("There is no cluster", result.stdout)

    def test_a_foreign_directory_is_left_alone(self):
        os.mkdir(self.directory)
        keep = os.path.join(self.directory, "keep")
        open(keep, "w", encoding="utf-8").close()
        self.assert_usage_error(self.run_script("--down", "--directory", self.directory), "was not created by")
        self.assert_usage_error(self.run_script("--directory", self.directory), "was not created by")
        self.assertTrue(os.path.exists(keep))

    def test_a_directory_of_its_own_is_removed(self):
        os.mkdir(self.directory)
        with open(os.path.join(self.directory, ".quickstart"), "w", encoding="utf-8") as marker:
            marker.write("made by Cluster/quickstart\n")
        self.assertEqual(self.run_script("--down", "--directory", self.directory).returncode, 0)
        self.assertFalse(os.path.exists(self.directory))

    def test_a_port_in_use_is_reported_with_its_process(self):
        with socket.socket() as listener:
            listener.bind(("127.0.0.1", 0))
            listener.listen()
            port = listener.getsockname()[1]
            if port > 65533:
                self.skipTest("the system chose a port too close to the maximum")
            result = self.run_script("--port", str(port), "--directory", self.directory)
        self.assert_usage_error(result, f"port {port} is in use by", f"(pid {os.getpid()})")
        self.assertFalse(os.path.exists(self.directory))

    def test_without_a_toolchain_nothing_is_changed(self):
        tools = os.path.join(self.place.name, "tools")
        os.mkdir(tools)
        for name in ("bash", "dirname", "realpath", "sed", "head", "sort", "grep", "cat"):
            os.symlink(f"/usr/bin/{name}", os.path.join(tools, name))
        self.assert_usage_error(self.run_script("--directory", self.directory, path=tools), "Swift 6.3", "swift.org")
        with open(os.path.join(tools, "swift"), "w", encoding="utf-8") as old:
            old.write("#!/bin/bash\necho 'Swift version 5.10.1 (swift-5.10.1-RELEASE)'\n")
        os.chmod(os.path.join(tools, "swift"), 0o755)
        self.assert_usage_error(self.run_script("--directory", self.directory, path=tools), "found: 5.10.1")
        self.assertFalse(os.path.exists(self.directory))

    def test_installed_programs_need_no_toolchain_if_they_are_this_version(self):
        tools = pathlib.Path(self.place.name)
        for name in ("bash", "dirname", "realpath", "sed", "head"):
            (tools / name).symlink_to(f"/usr/bin/{name}")
        version = pathlib.Path(ROOT, "Sources/Base/Primitives/ReleaseVersion.swift").read_text(encoding="utf-8").split('"')[1]
        # The foreign directory ends the run after the check of the toolchain.
        os.mkdir(self.directory)
        for server, options, error in ((version, [], "was not created by"), (version, ["--build"], "Swift 6.3"), ("1.0.0", [], "Swift 6.3")):
            for name, printed in (("filestored", server), ("fscluster", version)):
                (tools / name).write_text(f"#!/bin/sh\necho {printed}\n", encoding="utf-8")
                (tools / name).chmod(0o755)
            self.assert_usage_error(self.run_script("--directory", self.directory, *options, path=str(tools)), error)


if __name__ == "__main__":
    unittest.main()
