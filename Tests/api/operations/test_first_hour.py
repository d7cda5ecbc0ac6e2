"""`filestored --dev`, and the tutorial with its commands as they are written."""

import contextlib
import os
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile
import time
import unittest

import marks
from cluster import FILESTORED, FSCLUSTER, free_ports

ROOT = pathlib.Path(__file__).resolve().parents[3]
# A newcomer's shell knows of no cluster.
ENVIRONMENT = {name: value for name, value in os.environ.items() if name.startswith("FS_TEST_") or not name.startswith(("PG", "FS_"))}


class Case(unittest.TestCase):
    def setUp(self):
        self.place = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="filestore-first-hour-")))
        self.environment = dict(ENVIRONMENT)

    def start(self, *command):
        """Starts a node in the foreground of another terminal. Returns its process, and what it prints when it is ready."""
        output = self.place / f"terminal-{time.monotonic_ns()}"
        with output.open("w") as file:
            process = subprocess.Popen(command, cwd=self.place, env=self.environment, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        end = time.monotonic() + 120
        while "Shell:" not in (text := output.read_text()):
            self.assertTrue(process.poll() is None and time.monotonic() < end, text)
            time.sleep(0.05)
        return process, text

    def shell(self, script, code=0, timeout=120):
        done = subprocess.run(["bash", "-e", "-o", "pipefail", "-c", script], cwd=self.place, env=self.environment, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=timeout)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout


def printed(label, text):
    return re.search(rf"^  {label}: +(.*)", text, re.M)[1]


class DevelopmentMode(Case):
    def setUp(self):
        super().setUp()
        [self.port] = free_ports(1)
        self.address = f"127.0.0.1:{self.port}"

    def test_a_join_logs_no_warning_before_the_new_node_has_had_time_to_start(self):
        _, text = self.start(FILESTORED, "--dev", "--address", self.address, "--log", "info")
        [terminal] = self.place.glob("terminal-*")
        fscluster = f"{printed('Shell', text)}; {FSCLUSTER}"
        self.addCleanup(self.shell, f"{fscluster} stop")
        self.shell(f"{fscluster} join --address 127.0.0.1:{free_ports(1)[0]}")
        # On a very slow machine, a warning can follow.
        self.assertNotIn("warning", re.findall(r"(\w+) cannot reach a peer", terminal.read_text())[:1])

    def test_psql_connects_with_what_was_printed_also_after_a_restart(self):
        node, text = self.start(FILESTORED, "--dev", "--address", self.address, "--data", "it's mine", "--zone", "desk")
        psql, password = printed("SQL", text), printed("Password", text)
        self.assertIn("TLSv1.3", self.shell(rf"{psql} -c 'create table t as select 42 as answer' -c '\conninfo'"))
        self.assertIn("authentication failed", self.shell(psql.replace(password, "wrong"), code=2))
        self.shell(psql.replace("sslmode=require", "sslmode=disable"), code=2)
        loaded = printed("Shell", text)
        self.assertEqual(self.shell(f"{loaded}; psql -Atc 'table t'"), "42\n")
        settings = self.shell(f'{loaded}; curl -sS --cacert "$FS_CA" --user "admin:$FS_PASSWORD" "$FS_ENDPOINTS/v1/diagnostics?details=true"')
        self.assertIn("desk", settings)
        for name in ("env", "dev-password"):
            self.assertEqual((self.place / "it's mine" / name).stat().st_mode & 0o777, 0o600)
        self.assertIn(f"already running, with pid {node.pid}", self.shell(f'{FILESTORED} --dev --data "it\'s mine"', code=2))

        self.shell(f"""{psql} -c "alter role admin password 'forgotten'" """)
        self.shell(f"{loaded}; {FSCLUSTER} stop")
        self.assertEqual(node.wait(60), 0)
        _, text = self.start(FILESTORED, "--dev", "--data", "it's mine")
        self.assertEqual(printed("SQL", text), psql)
        self.assertEqual(self.shell(f"{psql} -Atc 'table t'"), "42\n")

    def test_it_listens_on_other_interfaces_only_on_request(self):
        def is_reachable():
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.2", self.port)) == 0

        (self.place / "filestore-dev").mkdir()
        (self.place / "filestore-dev/dev-password").write_text("chosen\n")
        (self.place / "filestore-dev/dev-password").chmod(0o644)
        for host, expected in (("0.0.0.0", True), ("127.0.0.1", False)):
            self.environment["FILESTORE_DEV_ADDRESS"] = f"{host}:{self.port}"
            node, text = self.start(FILESTORED, "--dev")
            self.assertEqual(is_reachable(), expected)
            self.assertEqual((self.place / "filestore-dev/dev-password").stat().st_mode & 0o777, 0o600)
            self.assertIn(f"admin:chosen@{self.address}/", printed("SQL", text))
            self.shell(printed("SQL", text) + " -c 'select 1'")
            node.terminate()
            self.assertEqual(node.wait(60), 0)
        self.assertIn(f"has the address {self.address}", self.shell(f"{FILESTORED} --dev --address 127.0.0.1:{self.port + 1}", code=2))

    @unittest.skipUnless(os.geteuid() == 0, "only root can give a directory away")
    def test_a_directory_of_another_user_is_rejected(self):
        planted = self.place / "filestore-dev"
        planted.mkdir()
        (planted / "dev-password").write_text("known\n")
        os.chown(planted, 54321, 54321)
        self.assertIn("belongs to another user", self.shell(f"timeout 30 {FILESTORED} --dev --address {self.address}", code=2))
        self.assertEqual([path.name for path in planted.iterdir()], ["dev-password"])

    def test_bad_requests_change_nothing(self):
        self.shell(f"{FSCLUSTER} init --node {self.address} real")
        before = sorted(self.place.rglob("*"))
        self.assertIn("was not created by", self.shell(f"{FILESTORED} --dev --data real", code=2))
        self.assertIn("`insecure`", self.shell(f"{FILESTORED} --dev --insecure on", code=2))
        self.assertIn("`peers`", self.shell(f"FILESTORED_PEERS=n1={self.address} {FILESTORED} --dev", code=2))
        self.assertIn("--config", self.shell(f"{FILESTORED} --dev --config real/n1/config.yaml", code=64))
        self.assertIn("not a valid node address", self.shell(f"{FILESTORED} --dev --address 7101", code=2))
        with socket.create_server(("127.0.0.1", self.port)):
            self.assertIn("is in use", self.shell(f"{FILESTORED} --dev --address {self.address}", code=2))
        self.assertEqual(sorted(self.place.rglob("*")), before)


def are_free(ports):
    try:
        for port in ports:
            socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True


@marks.full
class Tutorial(Case):
    """A block of commands may be followed by a block of text, which their output must contain."""

    PORTS = [7101, 7102, 7103, 7104]
    END = "-- end of block --"

    def read_tutorial(self):
        """The ports are replaced only if another cluster on this machine uses them."""
        text = (ROOT / "Docs/Tutorial.md").read_text(encoding="utf-8")
        if are_free(self.PORTS):
            return text
        ports = dict(zip(self.PORTS, free_ports(len(self.PORTS))))
        self.environment["FILESTORE_DEV_ADDRESS"] = f"127.0.0.1:{ports[7101]}"
        return re.sub(r"\b710[1-4]\b", lambda found: str(ports[int(found[0])]), text)

    def steps(self):
        steps = []
        for language, text in re.findall(r"^```(\w*)\n(.*?)^```", self.read_tutorial(), re.M | re.S):
            self.assertIn(language, ("sh", "text"))
            if language == "sh":
                steps.append((text, ""))
            else:
                steps[-1] = (steps[-1][0], text)
        return steps

    def stop_nodes(self):
        with contextlib.suppress(AssertionError):
            self.shell(f"{FSCLUSTER} stop --force --directory filestore-dev/cluster")

    def test_the_commands_work_as_written(self):
        (build, _), (start, banner), *steps = self.steps()
        # The programs under test take the place of the build.
        self.assertEqual(build, "Cluster/build\n")
        (self.place / ".build").mkdir()
        (self.place / ".build/release").symlink_to(pathlib.Path(FILESTORED).resolve().parent)
        shutil.copytree(ROOT / "Sources/Clients/Python", self.place / "Sources/Clients/Python")

        _, text = self.start("bash", "-e", "-c", start)
        self.addCleanup(self.stop_nodes)
        self.assertIn(banner.replace(printed("Password", banner), printed("Password", text)), text)
        self.assertEqual(self.shell(printed("SQL", text) + " -Atc 'select current_user'"), "admin\n")

        outputs = self.shell("".join(f"{commands}echo '{self.END}'\n" for commands, _ in steps), timeout=900).split(self.END)
        for (commands, expected), output in zip(steps, outputs[:-1], strict=True):
            # psql reports the errors of a script without failing.
            self.assertNotIn("ERROR", output, commands)
            self.assertIn(expected, re.sub(r" +$", "", output, flags=re.M), commands)
        self.assertFalse((self.place / "filestore-dev").exists())
