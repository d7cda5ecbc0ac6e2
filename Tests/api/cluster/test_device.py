"""Tests nodes whose page file and log are on raw block devices, which are loop devices here."""

import json
import os
import struct
import subprocess
import sys
import tempfile
import unittest

from cluster import FILESTORED, FSCLUSTER, Cluster
from ledger import Ledger

TABLE = {"name": "t", "columns": [{"name": "k", "type": "text"}, {"name": "r", "type": "int64"}], "primary_key": ["k"]}
LARGE = {"name": "f", "columns": [{"name": "k", "type": "text"}, {"name": "s", "type": "text"}], "primary_key": ["k"]}
NODES = (1, 2, 3)
LONG_TIMEOUT = {"fs-timeout-ms": "20000"}


def run(*arguments):
    return subprocess.run(arguments, capture_output=True, text=True, timeout=300)


def attach(mebibytes):
    """Returns a new loop device. Its backing file disappears when it is detached."""
    with tempfile.NamedTemporaryFile(prefix="filestore-device-", dir="/var/tmp") as file:
        file.truncate(mebibytes << 20)
        done = run("losetup", "--find", "--show", file.name)
    if done.returncode != 0:
        raise OSError(done.stderr.strip())
    return done.stdout.strip()


def setUpModule():
    try:
        run("losetup", "--detach", attach(1))
    except OSError as error:
        print(f"\nSKIPPED nodes on raw devices: cannot create a loop device (needs root): {error}", file=sys.stderr)
        raise unittest.SkipTest("no loop devices") from None


class DeviceTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster()
        self.addCleanup(self.cluster.destroy, keep=False)

    def device(self, mebibytes=512):
        path = attach(mebibytes)
        # The kernel detaches a device that is still open when it is closed.
        self.addCleanup(run, "losetup", "--detach", path)
        return path

    def data(self, node):
        return f"{self.cluster.path}/n{node}/data"

    def fscluster(self, command, node, *arguments, code=0):
        done = run(FSCLUSTER, command, "--data", self.data(node), *arguments)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def move(self, node, device):
        with open(f"{self.cluster.path}/n{node}/config.yaml", "a") as file:
            file.write(f"device: {device}\n")
        self.assertEqual(json.loads(self.fscluster("format", node, "--json").stdout)["node"], f"n{node}")
        self.assertNotIn("pages", os.listdir(f"{self.data(node)}/lane-0"))

    def filestored(self, node, *flags):
        return run(FILESTORED, "--config", f"{self.cluster.path}/n{node}/config.yaml", *flags)

    def start(self):
        self.cluster.start()
        self.cluster.wait_ready()

    def create_tables(self):
        for table in (TABLE, LARGE):
            self.assertEqual(self.cluster.call("POST", "/v1/tables", table, LONG_TIMEOUT).status, 201)

    def put_large(self, number):
        """Writes almost a megabyte of rows."""
        rows = [{"op": "put", "table": "f", "key": f"{number}-{part}", "row": {"s": "x" * 110_000}} for part in range(8)]
        return self.cluster.call("POST", "/v1/batch", {"operations": rows}, LONG_TIMEOUT)


class Running(DeviceTest):
    def test_killed_nodes_recover_from_their_devices(self):
        cluster = self.cluster
        # One node starts on its device, one moves there with its data, and one uses it without io_uring.
        self.move(1, self.device())
        self.move(3, self.device())
        cluster.settings[3] = {"FILESTORE_IO_URING": "off"}
        self.start()
        self.create_tables()
        with Ledger(cluster, NODES) as ledger:
            ledger.wait_for(20, 60)
            cluster.kill(2)
            self.move(2, self.device())
            cluster.start(2)
            for round_number in range(3):
                cluster.wait_ready()
                # Together, the rounds write enough for checkpoints and for the reuse of segments.
                for number in range(round_number * 40, round_number * 40 + 40):
                    cluster.wait(lambda: self.put_large(number).status < 300, "a batch is accepted")
                ledger.wait_for(20, 60)
                cluster.kill_all()
                cluster.start()
            cluster.wait_ready()
        cluster.wait_equal(1, 180)
        for node in NODES:
            self.assertEqual(ledger.missing(node), [], f"n{node} lacks acknowledged writes")
            self.assertIn("storage=block-device", cluster.log_end(node, 10_000))
        for number in range(0, 120, 7):
            self.assertEqual(cluster.call("GET", f"/v1/tables/f/rows/{number}-7").json["s"], "x" * 110_000)
        cluster.kill_all()
        for node in NODES:
            self.fscluster("verify", node)
        self.fscluster("inspect", 1)

    def test_full_devices_reject_writes_and_accept_deletes(self):
        cluster = self.cluster
        for node in NODES:
            self.move(node, self.device(256))
            cluster.settings[node] = {"FILESTORED_HISTORY_RETENTION": "5s"}
        self.start()
        self.create_tables()
        accepted = []

        def is_full():
            response = self.put_large(len(accepted))
            if response.status < 300:
                accepted.append(len(accepted))
            return response.code == "disk-full"

        cluster.wait(is_full, "writes are rejected", 600, pause=0)
        self.assertLess(min(cluster.metric(node, "filestore_disk_available_bytes") for node in NODES), 64 << 20)
        self.assertEqual(cluster.call("GET", "/v1/tables/f/rows/0-0").status, 200)
        cluster.wait(lambda: cluster.call("DELETE", "/v1/tables/f?confirm=f", headers=LONG_TIMEOUT).status in (200, 204, 404), "the table is dropped")
        cluster.wait(lambda: cluster.call("PUT", "/v1/tables/t/rows/a", {"r": 1}).status < 300, "writes resume", 180)

    def test_a_node_needs_its_own_device_and_has_it_alone(self):
        first, second = self.device(), self.device()
        self.move(1, first)
        self.move(2, second)
        for node, device, expected in (
                (1, second, "belongs to another data directory, of node n2"), (1, "none", "are on a device"),
                (1, self.device(), "is missing"), (3, first, "fscluster format")):
            done = self.filestored(node, "--device", device)
            self.assertEqual(done.returncode, 1, done.stderr)
            self.assertIn(expected, done.stderr)
        self.start()
        self.assertEqual(self.filestored(1, "--check").returncode, 0)
        self.assertIn(f"{first} is in use", self.filestored(1).stderr)
        self.assertNotEqual(run("mkfs.ext4", "-q", first).returncode, 0)
        self.cluster.stop(3)
        self.assertIn("is in use", self.fscluster("format", 3, "--device", first, code=2).stderr)


class Formatting(DeviceTest):
    def check_rejected(self, device, expected):
        def head():
            with open(device, "rb") as file:
                return file.read(16 << 20)

        before = head(), sorted(os.listdir(self.data(1)))
        self.assertIn(expected, self.fscluster("format", 1, "--device", device, code=2).stderr)
        self.assertTrue(before == (head(), sorted(os.listdir(self.data(1)))), "nothing was changed")

    def test_a_file_system_is_rejected_until_it_is_erased(self):
        device = self.device()
        self.assertEqual(run("mkfs.ext4", "-q", device).returncode, 0)
        self.check_rejected(device, "holds a file system (ext4)")
        run("wipefs", "--all", device)
        self.move(1, device)

    def test_a_partition_table_is_rejected(self):
        device = self.device()
        with open(device, "r+b") as file:
            file.write(bytes(446) + struct.pack("<B3sB3sII", 0, b"", 0x83, b"", 2048, 8192) + bytes(48) + b"\x55\xaa")
        self.check_rejected(device, "holds a partition table (dos)")

    def test_the_data_of_another_node_is_rejected_until_it_is_erased(self):
        device = self.device()
        self.move(2, device)
        self.check_rejected(device, f"holds the data of node n2 of cluster {self.cluster.id}")
        self.assertIn("already on a device", self.fscluster("format", 2, code=2).stderr)
        run("blkdiscard", "--zeroout", "--length", "4MiB", device)
        self.move(1, device)

    def test_a_small_device_and_a_regular_file_are_rejected(self):
        self.check_rejected(self.device(64), "needs at least")
        self.check_rejected(f"{self.cluster.path}/cluster.yaml", "neither a block device nor an NVMe namespace")
