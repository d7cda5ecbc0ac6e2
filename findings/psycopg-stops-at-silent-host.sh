#!/usr/bin/env bash
# psycopg 3.1.7 (Debian 12) with a list of hosts: if the first host does not answer, as after a power cut, `connect` fails after
# `connect_timeout` and never tries the second one. libpq's own blocking connect, as in psql, applies that timeout to each host and goes
# on. Here the second host refuses the connection, so an error that names it shows that it was tried.
#
# Output seen:
#   psycopg: connection timeout expired
#   libpq: tried the second host
#
# Exits with 1 if the behaviour changes. Needs Python 3.11 with venv, and libpq.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
python3 -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet --disable-pip-version-check psycopg==3.1.7

seen=$("$work/venv/bin/python" - <<'END'
import socket

import psycopg

with socket.create_server(("127.0.0.1", 0)) as silent, socket.socket() as refusing:
    refusing.bind(("127.0.0.1", 0))
    first, second = silent.getsockname()[1], refusing.getsockname()[1]
    options = f"host=127.0.0.1,127.0.0.1 port={first},{second} connect_timeout=2"

    def report(name, message):
        print(f"{name}:", "tried the second host" if f"port {second}" in message else message)

    try:
        psycopg.connect(options)
    except psycopg.OperationalError as error:
        report("psycopg", str(error))
    report("libpq", psycopg.pq.PGconn.connect(options.encode()).error_message.decode())
END
)
echo "$seen"
[ "$seen" = $'psycopg: connection timeout expired\nlibpq: tried the second host' ]
