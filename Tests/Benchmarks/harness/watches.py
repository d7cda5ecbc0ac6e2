"""Benchmarks the delivery of writes to the watchers of one key, over HTTP/2 in plain text.

Each watcher is one stream. The client does not parse frames, because that would take longer than a server needs to send them. Instead
each write has a unique value, and the client counts its occurrences in the bytes that arrive. A frame that split a value would leave
the count short, which fails the run.
"""

import collections
import itertools
import json
import math
import select
import socket
import struct
import time

from . import etcd, filestore, machine
from .failures import Failed
from .rounds import in_turn

DATA, HEADERS, SETTINGS, WINDOW_UPDATE = 0, 1, 4, 8
END_STREAM = ACK = 1
END_HEADERS = 4
INITIAL_WINDOW_SIZE = 4
WINDOW_MAX = (1 << 31) - 1
STREAMS_PER_CONNECTION = 125
WATCHERS = 1000
VALUE_BYTES = 100
# Between the writes for which a single watcher waits.
PAUSE_SECONDS = 0.005

# `ends` is false for a call whose client keeps its side open.
Call = collections.namedtuple("Call", ["method", "path", "headers", "body", "ends"], defaults=[b"", True])
_numbers = itertools.count()


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def literal(text):
    """Encodes a string without Huffman coding (RFC 7541, 5.2)."""
    data = text.encode()
    length, rest = [min(len(data), 127)], len(data) - 127
    while rest >= 0:
        length.append(rest % 128 + (128 if rest >= 128 else 0))
        rest = rest // 128 if rest >= 128 else -1
    return bytes(length) + data


class Connection:
    """Its windows are so large that a run never has to extend them."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._streams = itertools.count(1, 2)
        # The end of the bytes so far, in which a value may have begun.
        self._tail = b""
        self.socket.sendall(
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, WINDOW_MAX))
            + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW_MAX - 65535)))
        # The server's first frame has its settings.
        self.socket.recv(1 << 16)
        self.socket.sendall(frame(SETTINGS, ACK, 0))

    def fileno(self):
        return self.socket.fileno()

    def send(self, *calls):
        frames = []
        for call in calls:
            stream = next(self._streams)
            fields = [(":method", call.method), (":scheme", "http"), (":authority", "localhost"), (":path", call.path), *call.headers]
            block = b"".join(b"\0" + literal(name) + literal(value) for name, value in fields)
            frames.append(frame(HEADERS, END_HEADERS | (0 if call.body else END_STREAM), stream, block))
            if call.body:
                frames.append(frame(DATA, END_STREAM if call.ends else 0, stream, call.body))
        self.socket.sendall(b"".join(frames))

    def count(self, text):
        """Receives once, and returns how often a text has arrived."""
        received = self.socket.recv(1 << 20)
        if not received:
            raise Failed("a server has closed the connection of some watchers")
        data = self._tail[len(self._tail) - len(text) + 1:] + received
        self._tail = data[-VALUE_BYTES:]
        return data.count(text)


class Watchers:
    """One watcher for each call."""

    def __init__(self, port, calls):
        self.count = len(calls)
        self.connections = []
        for first in range(0, len(calls), STREAMS_PER_CONNECTION):
            self.connections.append(Connection(port))
            self.connections[-1].send(*calls[first:first + STREAMS_PER_CONNECTION])

    def arrivals(self, text, seconds):
        """Waits until each watcher has received a text. Returns (time, watchers) for each arrival, or None after `seconds`."""
        arrivals, missing, deadline = [], self.count, time.perf_counter() + seconds
        while missing > 0:
            readable = select.select(self.connections, [], [], max(0, deadline - time.perf_counter()))[0]
            if not readable:
                return None
            for connection in readable:
                if count := connection.count(text):
                    arrivals.append((time.perf_counter(), count))
                    missing -= count
        return arrivals

    def discard(self):
        """Drops what has arrived, and returns whether there was anything."""
        had_any = False
        while readable := select.select(self.connections, [], [], 0)[0]:
            had_any = True
            for connection in readable:
                connection.count(b"no value")
        return had_any

    def close(self):
        for connection in self.connections:
            connection.socket.close()


class FileStoreCalls:
    def __init__(self, token, table=filestore.TABLE["name"]):
        self.headers, self.table = [("authorization", f"Bearer {token}"), ("fs-timeout-ms", "120000")], table

    def watch(self, key):
        return Call("GET", f"/v1/watch?table={self.table}&key=%22{key}%22", self.headers)

    def put(self, key, value):
        headers = [*self.headers, ("content-type", "application/json")]
        return Call("PUT", f"/v1/tables/{self.table}/rows/{key}", headers, json.dumps({"value": value}).encode())


class EtcdCalls:
    HEADERS = [("content-type", "application/grpc"), ("te", "trailers")]

    def watch(self, key):
        """The field 1 of WatchRequest creates a watch, and its field 1 is the key."""
        message = etcd.field(1, etcd.field(1, key.encode()))
        return Call("POST", "/etcdserverpb.Watch/Watch", self.HEADERS, etcd.grpc(message), ends=False)

    def put(self, key, value):
        message = etcd.field(1, key.encode()) + etcd.field(2, value.encode())
        return Call("POST", "/etcdserverpb.KV/Put", self.HEADERS, etcd.grpc(message))


class WatchedKey:
    """A key with its watchers and one writer. Every watcher has started once the object exists."""

    def __init__(self, port, calls, watchers):
        self.calls, self.key = calls, f"watched-{next(_numbers)}"
        self.watchers = Watchers(port, [calls.watch(self.key)] * watchers)
        self.writer = Connection(port)
        if not any(self.try_write(1) for _ in range(60)):
            raise Failed("some watchers have not started")

    def try_write(self, seconds):
        marker = f"~{next(_numbers):012}~"
        while select.select([self.writer], [], [], 0)[0]:
            self.writer.count(b"no value")
        start = time.perf_counter()
        self.writer.send(self.calls.put(self.key, marker.ljust(VALUE_BYTES, "v")))
        arrivals = self.watchers.arrivals(marker.encode(), seconds)
        return arrivals and [(at - start, count) for at, count in arrivals]

    def write(self):
        """Writes, and returns (seconds since then, watchers) for each arrival."""
        delays = self.try_write(60)
        if not delays:
            raise Failed("a write has not reached all its watchers")
        return delays

    def close(self):
        self.watchers.close()
        self.writer.socket.close()


def percentile(delays, share):
    """Returns the least delay within which this share of the watchers had their write."""
    wanted = math.ceil(share * sum(count for _, count in delays))
    ordered = sorted(delays)
    return next(delay for (delay, _), seen in zip(ordered, itertools.accumulate(count for _, count in ordered)) if seen >= wanted)


def measure(port, calls, children, seconds):
    """Returns {name: (unit, value)}. Each write is sent once the previous one has reached all watchers."""
    results = {}
    for watchers, pause in ((WATCHERS, 0), (1, PAUSE_SECONDS)):
        key = WatchedKey(port, calls, watchers)
        try:
            delays, writes, cpu, start = [], 0, machine.cpu_seconds(children), time.perf_counter()
            while time.perf_counter() < start + seconds:
                delays += key.write()
                writes += 1
                time.sleep(pause)
            if not pause:
                results[f"watch/{watchers}"] = "1/s", writes * watchers / (time.perf_counter() - start)
                results[f"watch/{watchers}/cpu"] = "s", (machine.cpu_seconds(children) - cpu) / writes
            for name, share in (("p50", 0.5), ("p99", 0.99)):
                results[f"watch/{watchers}/latency/{name}"] = "s", percentile(delays, share)
        finally:
            key.close()
    return results


def compare(store, other, seconds, number):
    """Runs round `number` on the leaders of both systems, and yields (name, unit, FileStore's value, etcd's value)."""
    runs = [(store.ports[store.leader()], FileStoreCalls(store.token), store.children),
            (other.plain[other.leader()], EtcdCalls(), other.children)]
    ours, theirs = in_turn(number, runs, lambda run: measure(*run, seconds))
    for name, (unit, value) in ours.items():
        yield name, unit, value, theirs[name][1]
