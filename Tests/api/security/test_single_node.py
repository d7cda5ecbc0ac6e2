"""Revocations in a cluster of one node, which ends its leases on the access policy instead of waiting for them (Docs/Decisions/0308)."""

import os
import unittest

import postgres
import psycopg
from client import Client, Connections, Problem, retrying
from cluster import Cluster, free_ports

LANES = 2
COLUMNS = [{"name": "k", "type": "int64"}, {"name": "v", "type": "int64"}]


def status(caller, table):
    try:
        return caller.call("GET", f"/v1/tables/{table}/rows/1").status
    except Problem as problem:
        return problem.status


class Revocations(unittest.TestCase):
    def test_a_revocation_applies_in_every_lane_when_it_returns(self):
        cluster = Cluster("single", free_ports(1))
        self.addCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cluster.settings = {1: {"FILESTORED_CORES": str(LANES), "FILESTORED_MEMORY": "1GiB", "FILESTORED_BALANCE": "off"}}
        cluster.start(1)
        cluster.wait_ready(1)
        pools = [Connections(cluster) for _ in range(2 * LANES)]
        for pool in pools:
            self.addCleanup(pool.close)
        api = Client(pools[0], table=None)
        cluster.wait(lambda: retrying(api.call, "GET", "/v1/nodes").json["nodes"][0]["lanes"] == LANES, "the node uses its lanes")
        api.call("POST", "/v1/tables", {"name": "native", "columns": COLUMNS, "primary_key": ["k"]})
        admin = self.enterContext(postgres.connect(cluster))
        admin.execute("create table items (k bigint primary key, v bigint); insert into items values (1, 1); insert into native values (1, 1)")
        admin.execute("create role reader login")
        token = cluster.make_token("reader")
        # The node itself checks the reads of `native`, and a session checks those of `items`.
        callers = [Client(pool, None, headers={"authorization": f"Bearer {token}", "fs-timeout-ms": "30000"}) for pool in pools]
        sessions = [self.enterContext(postgres.connect(cluster, user="reader", password=token)) for _ in pools]

        for _ in range(3):
            admin.execute("grant select on native, items to reader")
            self.assertEqual({status(caller, table) for caller in callers for table in ("native", "items")}, {200})
            for session in sessions:
                self.assertEqual(session.execute("select v from items").fetchall(), [(1,)])
            admin.execute("revoke select on native, items from reader")
            self.assertEqual({status(caller, table) for caller in callers for table in ("native", "items")}, {403})
            for session in sessions:
                self.assertRaises(psycopg.errors.InsufficientPrivilege, session.execute, "select v from items")
