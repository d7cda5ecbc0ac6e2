"""The lock clients of the previous release and of this one exclude each other. Tests/upgrade/run runs these tests."""

import os
import subprocess
import sys
import unittest

import filestore
from cluster import FSCLUSTER
from fixture import ROOT, WAIT_TIMEOUT, ClusterCase

# Runs a command under a lock, like `fscluster lock`.
PYTHON_LOCK = """
import os, subprocess, sys, filestore
assert filestore.__file__.startswith(os.environ["PYTHONPATH"]), filestore.__file__
name, wait, *command = sys.argv[1:]
try:
    with filestore.Client(filestore.Configuration.from_environment()) as client, client.lock(name, ttl=60, wait=int(wait)) as held:
        sys.exit(subprocess.call(command, env={"FS_LOCK_EPOCH": str(held.token.epoch), "FS_LOCK_ETAG": str(held.token.version)}))
except filestore.LockTaken:
    sys.exit(5)
"""
CLIENTS = [(release, kind) for release in ("previous", "present") for kind in ("python", "fscluster")]


@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class LocksFromPreviousRelease(ClusterCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        commit = (ROOT / "Tests/upgrade/releases").read_text(encoding="utf-8").split()[-1]
        archive = subprocess.run(["git", "-C", ROOT, "archive", commit, "Sources/Clients/Python"], check=True, capture_output=True).stdout
        subprocess.run(["tar", "-x", "-C", cls.cluster.directory], input=archive, check=True)
        cls.packages = {"previous": f"{cls.cluster.directory}/Sources/Clients/Python", "present": os.path.dirname(filestore.__path__[0])}
        cls.programs = {"previous": f"{os.environ['FS_PREVIOUS_RELEASE']}/fscluster", "present": FSCLUSTER}

    def lock(self, client, name, script, wait=WAIT_TIMEOUT):
        """Starts a process that runs a shell script under a lock."""
        release, kind = client
        environment = {
            "FS_ENDPOINTS": ",".join(self.configuration.endpoints), "FS_CA": self.configuration.authority, "FS_TOKEN": self.cluster.token,
            "PYTHONPATH": self.packages[release], "PATH": os.environ["PATH"],
        }
        if kind == "python":
            command = [sys.executable, "-c", PYTHON_LOCK, name, str(wait)]
        else:
            command = [self.programs[release], "lock", name, "--ttl", "60s", "--wait", f"{wait}s" if wait else "0", "--"]
        process = subprocess.Popen(
            [*command, "/bin/sh", "-c", script], env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=None if wait else subprocess.DEVNULL, text=True)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def test_each_client_excludes_all_others(self):
        for holding in CLIENTS:
            with self.subTest(holding):
                holder = self.lock(holding, "single", "echo held; read line")
                self.assertEqual(holder.stdout.readline(), "held\n")
                self.assertEqual([self.lock(client, "single", "true", wait=0).wait() for client in CLIENTS], [5] * len(CLIENTS))
                print(file=holder.stdin, flush=True)
                self.assertEqual(holder.wait(), 0)

    def test_all_waiters_get_a_turn_and_their_tokens_increase(self):
        log = f"{self.cluster.directory}/turns"
        script = f"echo $FS_LOCK_EPOCH $FS_LOCK_ETAG >>{log}; /bin/sleep 0.2; echo done >>{log}"
        contenders = [self.lock(client, "contended", script) for client in CLIENTS * 3]
        self.assertEqual([process.wait() for process in contenders], [0] * len(contenders))
        with open(log, encoding="utf-8") as file:
            lines = file.read().splitlines()
        self.assertEqual(lines[1::2], ["done"] * len(contenders))
        tokens = [tuple(map(int, line.split())) for line in lines[::2]]
        self.assertEqual(tokens, sorted(set(tokens)))
