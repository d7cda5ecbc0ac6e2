"""A client of the Service `filestore` that follows the retry rules of Docs/API.md, and a write load built on it."""

import http.client
import itertools
import json
import random
import socket
import ssl
import threading
import time

PORT = 7101


class ServiceClient:
    """Opens a connection to a random ready pod for each request, and verifies the Service's name."""

    def __init__(self, dns, host):
        self._dns, self._host = dns, host
        self._context = self.token = None
        self.retries = 0

    def trust(self, authority):
        self._context = ssl.create_default_context(cafile=authority)

    def connect(self, address, host=None):
        plain = socket.create_connection((address, PORT), timeout=10)
        return self._context.wrap_socket(plain, server_hostname=host or self._host)

    def attempt(self, address, method, path, body=None, headers=None):
        """Returns the response and its decoded body."""
        connection = http.client.HTTPConnection(self._host, PORT)
        connection.sock = self.connect(address)
        try:
            connection.request(method, path, None if body is None else json.dumps(body), {
                "authorization": f"Bearer {self.token}", "content-type": "application/json", "fs-timeout-ms": "5000",
                **(headers or {})})
            response = connection.getresponse()
            return response, json.loads(response.read() or "null")
        finally:
            connection.close()

    def call(self, method, path, body=None, headers=None):
        """Returns the decoded body. Raises AssertionError for an error that must not be retried, or after a minute."""
        deadline, reason = time.monotonic() + 60, "the Service has no ready pod"
        while time.monotonic() < deadline:
            pause = 0.1
            if addresses := self._dns.addresses("filestore"):
                try:
                    response, result = self.attempt(random.choice(addresses), method, path, body, headers)
                except (OSError, http.client.HTTPException) as error:
                    assert not isinstance(error, ssl.SSLCertVerificationError), f"{method} {path}: {error}"
                    reason = repr(error)
                else:
                    if response.status < 300:
                        return result
                    assert result["retry"] != "never", f"{method} {path}: {result}"
                    reason, pause = result, float(response.getheader("retry-after", pause))
            self.retries += 1
            time.sleep(pause)
        raise AssertionError(f"{method} {path}: no success within a minute: {reason}")


class WriteLoad:
    """Writes rows with unique keys, and keeps a ledger of the acknowledged writes."""

    def __init__(self, client):
        self._client = client
        self._numbers = itertools.count()
        self._writers, self._is_running = [], False
        self.acknowledged, self.failures = set(), []
        client.call("POST", "/v1/tables", {
            "name": "ledger", "columns": [{"name": "number", "type": "int64"}, {"name": "text", "type": "text"}],
            "primary_key": ["number"], "partition": "hash", "shards": 6})

    def start(self):
        self._is_running = True
        self._writers = [threading.Thread(target=self._write, daemon=True) for _ in range(2)]
        for writer in self._writers:
            writer.start()

    def stop(self):
        self._is_running = False
        for writer in self._writers:
            writer.join()

    def _write(self):
        while self._is_running:
            number = next(self._numbers)
            try:
                # If a retry were executed twice, the condition would fail it.
                self._client.call("PUT", f"/v1/tables/ledger/rows/{number}", {"text": f"row {number}"},
                                  {"idempotency-key": str(number), "if-none-match": "*"})
                self.acknowledged.add(number)
            except AssertionError as error:
                self.failures.append(str(error))
            time.sleep(0.1)

    def verify(self):
        """Checks that no request has failed and that every acknowledged write can be read."""
        assert not self.failures, f"{len(self.failures)} requests failed: {self.failures[:3]}"
        expected, found, query = set(self.acknowledged), set(), ""
        while query is not None:
            page = self._client.call("GET", f"/v1/tables/ledger/rows{query}")
            found.update(row["number"] for row in page["rows"] if row["text"] == f"row {row['number']}")
            query = f"?cursor={page['cursor']}" if page.get("cursor") else None
        assert expected <= found, f"acknowledged writes were lost: {sorted(expected - found)[:20]}"
