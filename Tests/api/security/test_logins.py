"""Tests that wrong passwords neither lock out the clients that share their address, nor can be tried quickly.

A node limits failures by address, and all clients of these tests have the same one. So each test has a node of its own.
"""

import base64
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import select
import ssl
import subprocess
import threading
import time
import unittest

# Child processes exec immediately, so grpcio does not need to stop its threads on fork.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"

import grpc
import psycopg
from psycopg import pq

import postgres
from client import Database
from cluster import FSCLUSTER

PASSWORD = "correct horse 7431"
# Its name would clear the screen and start a line, if a report printed it as it is.
HOSTILE = "x\x1b[2J\nrun `this`"
# The wrong passwords that a node checks in a second for one role and for one address, and the seconds that a burst may borrow.
ROLE_RATE, ADDRESS_RATE, BURST_SECONDS = 12, 30, 4


def setUpModule():
    global database, cluster
    database = Database(unittest.addModuleCleanup)
    cluster = database.cluster
    with postgres.connect(cluster) as admin:
        for role in ("app", "other", HOSTILE):
            admin.execute(f"""create role "{role}" login password '{PASSWORD}'""")


def basic(user, password):
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def over_postgresql(node, user, password):
    """Each of these logs in on a new connection, and returns None or the error."""
    try:
        postgres.connect(cluster, node, user=user, password=password).close()
    except psycopg.OperationalError as error:
        return str(error)
    return None


def over_http(node, user, password, request=("GET", "/v1/identity"), headers=None):
    connection = http.client.HTTPSConnection(cluster.host, cluster.ports[node - 1], timeout=60, context=trust())
    with contextlib.closing(connection):
        connection.request(*request, headers={"authorization": basic(user, password), **(headers or {})})
        response = connection.getresponse()
        return None if response.status < 300 else json.load(response)["detail"]


def like_the_console(node, user, password):
    return over_http(node, user, password, ("POST", "/v1/tokens", "{}"), {"content-type": "application/json"})


def over_grpc(node, user, password):
    with open(f"{cluster.path}/ca/nodes.pem", "rb") as authority:
        credentials = grpc.ssl_channel_credentials(authority.read())
    options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
    with grpc.secure_channel(f"{cluster.host}:{cluster.ports[node - 1]}", credentials, options) as channel:
        try:
            channel.unary_unary("/filestore.v1.Tables/List")(b"", metadata=[("authorization", basic(user, password))], timeout=60)
        except grpc.RpcError as error:
            return error.details()
    return None


PROTOCOLS = (over_postgresql, over_http, like_the_console, over_grpc)


def trust():
    return ssl.create_default_context(cafile=f"{cluster.path}/ca/nodes.pem")


def briefly_over_postgresql(node, user, password):
    """Leaves unless the login succeeds quickly, as an attacker would who does not wait for a failure."""
    settings = postgres.settings(cluster, node, user=user, password=password)
    connection = pq.PGconn.connect_start(psycopg.conninfo.make_conninfo(**settings).encode())
    end, state = time.monotonic() + 0.3, pq.PollingStatus.WRITING
    while state in (pq.PollingStatus.READING, pq.PollingStatus.WRITING):
        sockets = ([connection.socket], []) if state == pq.PollingStatus.READING else ([], [connection.socket])
        if not any(select.select(*sockets, [], max(0, end - time.monotonic()))):
            break
        state = connection.connect_poll()
    connection.finish()


def briefly_over_http(node, user, password):
    over_http(node, user, password, headers={"fs-timeout-ms": "200"})


def reported(node):
    """Returns what the node has counted for the address of these tests."""
    rows = database.client.via(node).call("GET", "/v1/diagnostics").json.get("failing_logins")
    return rows[0] if rows else {"failures": 0}


@contextlib.contextmanager
def repeating(attempt, per_second):
    """Starts `attempt(number)` at this rate, whether or not the earlier ones have ended. Yields the list of their futures."""
    stopped, futures = threading.Event(), []

    def run():
        for number in itertools.count():
            if stopped.wait(1 / per_second):
                return
            futures.append(threads.submit(attempt, number))

    with concurrent.futures.ThreadPoolExecutor(64) as threads:
        starter = threads.submit(run)
        try:
            yield futures
        finally:
            stopped.set()
            starter.result()
            threads.shutdown(cancel_futures=True)


class Logins(unittest.TestCase):
    def assert_admitted(self, node, *users):
        for user, log_in in itertools.product(users, PROTOCOLS):
            with self.subTest(user=user, protocol=log_in.__name__):
                self.assertIsNone(log_in(node, user, PASSWORD))

    def test_a_client_with_an_old_password_locks_out_nobody_and_is_reported(self):
        for user in (HOSTILE, "a password in the wrong field"):
            self.assertIn("wrong", over_http(1, user, "old"))
        with repeating(lambda number: PROTOCOLS[number % 4](1, "app", "old"), per_second=10) as failures:
            cluster.wait(lambda: sum(failure.done() for failure in failures) >= 12, "the old password has failed")
            self.assert_admitted(1, "app", "app", "other")
        for failure in failures:
            if not failure.cancelled():
                self.assertRegex(failure.result(), "authentication failed|password is wrong")

        log = cluster.log_end(1, 10_000)
        self.assertRegex(log, r"logins with a wrong password keep arriving address=127\.0\.0\.1 .*app")
        status, doctor = (subprocess.run([FSCLUSTER, command, "--directory", cluster.path], capture_output=True, text=True, timeout=120).stdout
                          for command in ("status", "doctor"))
        for text in (status, doctor):
            self.assertRegex(" ".join(text.split()), r"\d+ logins from 127\.0\.0\.1 have failed on n1, for roles .*app")
        for text in (log, status, doctor):
            self.assertNotRegex(text, "\x1b|\nrun|wrong field")

    def test_failures_for_many_names_lock_out_nobody_and_are_bounded(self):
        start = time.monotonic()
        with repeating(lambda number: briefly_over_http(2, f"name{number}", "guess"), per_second=100) as guesses:
            cluster.wait(lambda: sum(guess.done() for guess in guesses) >= 300, "many names were tried")
            self.assert_admitted(2, "app")
        self.assert_checked(2, ADDRESS_RATE, start)

    def test_guesses_are_bounded_for_an_attacker_who_does_not_wait(self):
        start = time.monotonic()
        with repeating(lambda number: (briefly_over_postgresql, briefly_over_http)[number % 2](3, "app", f"guess {number}"), 60) as guesses:
            cluster.wait(lambda: sum(guess.done() for guess in guesses) >= 200, "many passwords were tried")
            self.assert_admitted(3, "app", "other")
        self.assert_checked(3, ROLE_RATE, start)

    def assert_checked(self, node, rate, start):
        """A few more may have been on other threads when the limit was reached."""
        checked = reported(node)["failures"]
        self.assertGreater(checked, 0)
        self.assertLessEqual(checked, rate * (time.monotonic() - start + BURST_SECONDS) + 10)
