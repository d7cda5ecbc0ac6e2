#!/usr/bin/env bash
# HAProxy 2.6.12 (Debian 12) in `mode http`, between an HTTP/2 client and an HTTP/2 server: if the server resets a stream in the
# middle of a response without content-length, the client receives a normal END_STREAM. A truncated stream looks complete.
#
# Output seen:
#   direct:  reset
#   proxied: ended
#
# Exits with 1 if the behaviour changes. Needs Debian 12 with current package lists.
set -euo pipefail

version=2.6.12-1+deb12u4
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

apt-get download -qq "haproxy=$version" liblua5.3-0 libopentracing-c-wrapper0 libopentracing1 python3-h2 python3-hpack python3-hyperframe
for package in ./*.deb; do dpkg -x "$package" root; done
libraries=$(printf '%s:' "$work"/root/usr/lib/*-linux-gnu)
export LD_LIBRARY_PATH=${libraries%:} PYTHONPATH=$work/root/usr/lib/python3/dist-packages

cat >haproxy.cfg <<END
defaults
  mode http
  timeout connect 30s
  timeout client 30s
  timeout server 30s
listen proxy
  bind unix@$work/proxied proto h2
  server origin unix@$work/direct proto h2
END

/usr/bin/python3 - <<'END' | tee output
import os, socket, subprocess, threading, time
import h2.config, h2.connection, h2.errors, h2.events

received = threading.Semaphore(0)

def events(stream, connection):
    while True:
        stream.sendall(connection.data_to_send())
        data = stream.recv(65536)
        if not data:
            return
        yield from connection.receive_data(data)

def serve(stream):
    connection = h2.connection.H2Connection(h2.config.H2Configuration(client_side=False))
    connection.initiate_connection()
    for event in events(stream, connection):
        if isinstance(event, h2.events.RequestReceived):
            connection.send_headers(event.stream_id, [(":status", "200")])
            connection.send_data(event.stream_id, b"first of many lines\n")
            stream.sendall(connection.data_to_send())
            received.acquire()
            connection.reset_stream(event.stream_id, h2.errors.ErrorCodes.INTERNAL_ERROR)

def accept(listener):
    while True:
        threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()

def fetch(path):
    stream = socket.socket(socket.AF_UNIX)
    stream.settimeout(30)
    stream.connect(path)
    connection = h2.connection.H2Connection()
    connection.initiate_connection()
    connection.send_headers(1, [(":method", "GET"), (":scheme", "http"), (":authority", "a"), (":path", "/")], end_stream=True)
    for event in events(stream, connection):
        if isinstance(event, h2.events.DataReceived) and event.data:
            received.release()
        elif isinstance(event, h2.events.StreamEnded):
            return "ended"
        elif isinstance(event, h2.events.StreamReset):
            return "reset"

listener = socket.socket(socket.AF_UNIX)
listener.bind("direct")
listener.listen()
threading.Thread(target=accept, args=(listener,), daemon=True).start()
proxy = subprocess.Popen(["root/usr/sbin/haproxy", "-f", "haproxy.cfg"])
try:
    while proxy.poll() is None and not os.path.exists("proxied"):
        time.sleep(0.1)
    time.sleep(0.5)
    print("direct: ", fetch("direct"))
    print("proxied:", fetch("proxied"))
finally:
    proxy.kill()
END
[ "$(cat output)" = $'direct:  reset\nproxied: ended' ]
