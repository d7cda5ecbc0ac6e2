"""Decodes the messages of pgoutput, and reads a replication stream without acknowledging anything by itself."""

import io
import select
import struct
import time
from dataclasses import dataclass

from psycopg import pq

from connection import Connection, failure


def lsn_number(text):
    high, low = text.split("/")
    return int(high, 16) << 32 | int(low, 16)


def lsn_text(number):
    return f"{number >> 32:X}/{number & 0xFFFFFFFF:X}"


@dataclass
class Message:
    """`kind` is pgoutput's letter, or `k` for a keepalive. `lsn` and `log_end` are the positions in the header."""

    kind: str
    fields: tuple
    lsn: int = 0
    log_end: int = 0


class Decoder:
    """Replaces the OIDs of tables by their names, and those of custom types by None, so that two servers can be compared."""

    def __init__(self, data=b""):
        self.input, self.tables = io.BytesIO(data), {}

    def number(self, size):
        return int.from_bytes(self.input.read(size), "big")

    def letter(self):
        return self.input.read(1).decode()

    def name(self):
        return b"".join(iter(lambda: self.input.read(1), b"\0")).decode()

    def value(self):
        kind = self.letter()
        data = None if kind == "n" else self.input.read(self.number(4))
        return data.decode(errors="backslashreplace") if kind == "t" else data

    def row(self):
        return tuple(self.value() for _ in range(self.number(2)))

    def column(self):
        is_key, name, oid, modifier = self.number(1), self.name(), self.number(4), self.number(4)
        return is_key, name, oid if oid < 10_000 else None, modifier

    def next(self):
        """Reads one message. A change has its table, and then a marker and a row for each tuple."""
        kind = self.letter()
        if kind == "B":
            fields = struct.unpack("!QqI", self.input.read(20))[:1]
        elif kind == "C":
            fields = struct.unpack("!xQQq", self.input.read(25))[:2]
        elif kind == "Y":
            fields = (self.number(4), self.name(), self.name())[1:]
        elif kind == "R":
            oid, schema, self.tables[oid] = self.number(4), self.name(), self.name()
            fields = (self.tables[oid], schema, self.letter(), *(self.column() for _ in range(self.number(2))))
        elif kind == "M":
            is_transactional, _, prefix = self.number(1), self.number(8), self.name()
            fields = (is_transactional, prefix, self.input.read(self.number(4)))
        elif kind == "T":
            count, flags = self.number(4), self.number(1)
            fields = (flags, *sorted(self.tables[self.number(4)] for _ in range(count)))
        else:
            assert kind in ("I", "U", "D"), kind
            fields = (self.tables[self.number(4)], self.letter(), self.row())
            if kind == "U" and fields[1] != "N":
                fields += (self.letter(), self.row())
        return Message(kind, fields)

    def decode(self, data):
        self.input = io.BytesIO(data)
        message = self.next()
        assert not self.input.read(), message
        return message


class StreamError(Exception):
    """Its text starts with the SQLSTATE."""


class Stream(Connection):
    def __init__(self, settings):
        super().__init__(settings + " replication=database")
        self.decoder = Decoder()

    def create_slot(self, name, options="(SNAPSHOT 'nothing')", temporary=""):
        """Returns the consistent point and the snapshot's name."""
        (row,) = self.require(f"CREATE_REPLICATION_SLOT {name} {temporary} LOGICAL pgoutput {options}").rows
        return lsn_number(row[1]), row[2]

    def start(self, slot, publications, lsn=0, options=""):
        self.decoder = Decoder()
        self.require(f"START_REPLICATION SLOT {slot} LOGICAL {lsn_text(lsn)} (proto_version '1', publication_names '{publications}' {options})")

    def receive(self):
        while True:
            size, data = self.connection.get_copy_data(1)
            if size > 0:
                break
            if size < 0:
                error = failure(self.connection.get_result())
                raise StreamError(f"{error.state} {error.message}")
            assert select.select([self.connection.socket], [], [], 60)[0], "the stream is silent"
            self.connection.consume_input()
        data = bytes(data)
        if data[:1] == b"k":
            lsn, _, wants_reply = struct.unpack("!xQq?", data)
            return Message("k", (wants_reply,), lsn, lsn)
        message = self.decoder.decode(data[25:])
        message.lsn, message.log_end = struct.unpack_from("!xQQ", data)
        return message

    def read_until(self, is_last):
        messages, deadline = [self.receive()], time.monotonic() + 120
        while not is_last(messages[-1]):
            assert time.monotonic() < deadline, messages[-5:]
            messages.append(self.receive())
        return messages

    def acknowledge(self, lsn, wants_reply=False):
        self.connection.put_copy_data(struct.pack("!cQQQq?", b"r", lsn, lsn, lsn, 0, wants_reply))
        self.connection.flush()

    def stop(self):
        """Ends the stream, and returns the command tags."""
        self.connection.put_copy_end()
        while self.connection.get_copy_data(0)[0] > 0:
            pass
        results = list(iter(self.connection.get_result, None))
        assert all(result.status == pq.ExecStatus.COMMAND_OK for result in results), failure(results[0])
        return [result.command_status.decode() for result in results]
