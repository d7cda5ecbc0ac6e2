"""Checks with schemathesis that the server conforms to /v1/openapi.json."""

import os
import pathlib
import re
import subprocess
import unittest

import yaml

import marks
from bridge import Bridge
from cluster import Cluster
from pypi import programs

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[2]
LONG = bool(os.environ.get("FS_LONG"))
# With arbitrary arguments, these operations would break up the cluster, make it dial unknown hosts, or drop the table
# that the others need.
NOT_GENERATED = "recordNode|changeMembers|forgetNode|recover|dropTable|splitShard|mergeShard|moveShard|drainNode"
# A setting could make the other operations fail.
NOT_GENERATED += "|^setSetting$"
# A change feed and a watch do not end.
NOT_GENERATED += "|^readChanges$|^watchKeys$"
# These operations reject the token that the others use, or need a signature of the node CA.
NOT_GENERATED += "|^enrol$|^getJoin$|^certify$|^enter$|^updateCertificates$|^attachStandby$"
# A profile takes up to a minute.
NOT_GENERATED += "|^profileNode$"
# Generated text is never a certificate.
NOT_GENERATED += "|^followPrimary$|^enableFailover$"


class OpenAPI(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("openapi")
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.start()
        cls.cluster.wait_ready()
        cls.bridge = Bridge(cls.cluster.ports[0], f"{cls.cluster.path}/ca/nodes.pem")
        cls.addClassCleanup(cls.bridge.close)
        cls.description = cls.cluster.call("GET", "/v1/openapi.json").json

    def test_the_served_description_is_current(self):
        self.assertTrue(self.description == yaml.safe_load((ROOT / "Docs/openapi.yaml").read_text()), "run Docs/embed")

    def passes(self, *command):
        done = subprocess.run(
            command, cwd=self.cluster.directory, env={**os.environ, "no_proxy": "127.0.0.1", "PYTHONDONTWRITEBYTECODE": ""},
            text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=1500 if LONG else 900)
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout

    def test_each_operation_succeeds_with_its_examples(self):
        self.passes(programs() / "python", HERE / "walk.py", self.bridge.url, self.cluster.token)

    @marks.full
    def test_responses_to_generated_requests_match_the_description(self):
        report = self.passes(
            programs() / "schemathesis", "--config-file", HERE / "schemathesis.toml", "run", f"{self.bridge.url}/v1/openapi.json",
            "--url", self.bridge.url, "-H", f"Authorization: Bearer {self.cluster.token}", "--no-color", "--suppress-health-check",
            "all", "--exclude-operation-id-regex", NOT_GENERATED, "--phases", "examples,coverage" + (",fuzzing" if LONG else ""))
        self.assertGreater(int(re.search(r"(\d+) generated", report)[1]), 1000, report)
