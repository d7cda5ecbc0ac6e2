"""The special-purpose types in drivers, the row API, feeds, dumps and restores.

Tests/Unit/SQLTests/Scripts/special_types.sql has their statements.
"""

import ipaddress
import json
import socket

from psycopg import errors
from psycopg.types import TypeInfo
from psycopg.types.hstore import register_hstore

import marks
from test_restore import RestoreCase

DEVICES = """
    create extension hstore;
    create table device (k inet primary key, v hstore check (v ? 'a'), net cidr default '10.1', mac macaddr8 default '08002b010203',
        wakes timetz(0) default '06:00+02', mask bit(9) default B'100000001', price money default 1000, seen pg_lsn[] default '{1/a}',
        rule jsonpath default '$.a');
    create index on device using gin (v)"""
ROW = {"k": "::1", "v": {"a": "1", "b": None}, "net": "10.1.0.0/16", "mac": "08:00:2b:ff:fe:01:02:03", "wakes": "06:00:00+02",
       "mask": "100000001", "price": "$1,000.00", "seen": ["1/A"], "rule": '$."a"'}


@marks.full
class SpecialTypes(RestoreCase):
    def test_values_pass_through_the_row_api_a_feed_and_binary_copy(self):
        session = self.connect()
        session.execute(DEVICES)
        for malformed in "a=>", "a=>1 b=>2", '"a=>1', "=>1":
            self.assertRaises(errors.SyntaxError, session.execute, "select %s::hstore", [malformed])
        table = self.client.on("device")
        table.call("POST", "/v1/subscriptions", {"name": "devices", "table": "device"})
        table.put("0::1", {"b": None, "a": 1})
        self.assertEqual(table.get("::1"), ROW["v"])
        lines = map(json.loads, table.call("GET", "/v1/changes?follow=false&subscription=devices").body.splitlines())
        self.assertEqual([line["after"] for line in lines if "op" in line], [ROW])
        with session.cursor().copy("copy device to stdout (format binary)") as stream:
            data = b"".join(stream)
        session.execute("delete from device")
        with session.cursor().copy("copy device from stdin (format binary)") as stream:
            stream.write(data)
        register_hstore(TypeInfo.fetch(session, "hstore"), session)
        found = session.execute("select to_json(device), v from device where k = %b and v @> %s", [ipaddress.ip_address("::1"), {"a": "1"}])
        self.assertEqual(found.fetchall(), [(ROW, ROW["v"])])

    def test_dumps_and_restores_keep_the_definitions(self):
        self.new_database("devices", DEVICES + "; insert into device values ('::1', 'a=>1, b=>NULL')")
        definitions = self.definitions("devices")
        self.new_database("loaded", "\n".join(definitions))
        self.create()
        self.restore("--database devices --as restored")
        for name in "loaded", "restored":
            self.assertEqual(self.definitions(name), definitions)
        self.assertEqual(self.connect("restored").execute("select to_json(device) from device").fetchall(), [(ROW,)])

    def test_a_session_knows_the_ends_of_its_connection(self):
        for session in self.connect(), self.connect():
            with socket.fromfd(session.fileno(), socket.AF_INET, socket.SOCK_STREAM) as end:
                expected = end.getpeername() + end.getsockname() * 2
            found = session.execute("""
                select host(inet_server_addr()), inet_server_port(), host(inet_client_addr()), inet_client_port(), host(client_addr), client_port
                from pg_stat_activity where pid = pg_backend_pid()""")
            self.assertEqual(found.fetchall(), [expected])
