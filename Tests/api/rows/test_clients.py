"""Stock Python clients, and one generated from the OpenAPI description, pass the shared test of stock_clients.py."""

import os
import pathlib
import subprocess
import unittest

from cluster import Cluster
from pypi import programs

HERE = pathlib.Path(__file__).resolve().parent


class StockClients(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("clients")
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.settings = {node: {"FILESTORED_BALANCE": "off"} for node in (1, 2, 3)}
        cls.cluster.start()
        cls.cluster.wait_ready()

    def run_program(self, program, *arguments):
        environment = {**os.environ, "no_proxy": "127.0.0.1", "PYTHONPATH": self.cluster.directory, "PYTHONDONTWRITEBYTECODE": ""}
        done = subprocess.run(
            [programs() / program, *arguments], cwd=self.cluster.directory, env=environment, text=True, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, timeout=600)
        self.assertEqual(done.returncode, 0, done.stdout)

    def passes(self, client, node):
        self.run_program(
            "python", HERE / "stock_clients.py", client, self.cluster.url(node, ""), f"{self.cluster.path}/ca/nodes.pem", self.cluster.token)

    def test_requests(self):
        self.passes("requests", node=1)

    def test_urllib(self):
        self.passes("urllib", node=2)

    def test_httpx_over_http1(self):
        self.passes("httpx-http1", node=3)

    def test_httpx_over_http2(self):
        self.passes("httpx-http2", node=1)

    def test_a_client_generated_from_the_openapi_description(self):
        directory = pathlib.Path(self.cluster.directory)
        (directory / "openapi.json").write_bytes(self.cluster.call("GET", "/v1/openapi.json").body)
        # The hooks only reformat the generated code. The generator does not know the content type of change feeds.
        (directory / "generator.yaml").write_text("post_hooks: []\ncontent_type_overrides: {application/x-ndjson: text/plain}\n")
        self.run_program(
            "openapi-python-client", "generate", "--path", "openapi.json", "--config", "generator.yaml", "--meta", "none",
            "--output-path", "generated", "--fail-on-warning")
        self.passes("generated", node=2)
