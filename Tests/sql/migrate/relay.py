"""Passes on the statements of `fscluster migrate`, so that an event can happen at an exact point of a step.

The command connects without TLS, and the relay connects to the server with TLS. The servers connect to each other directly.
"""

import contextlib
import select
import socket
import ssl
import struct
import threading

SSL_REQUEST = struct.pack("!II", 8, 80877103)


def framed(kind, body):
    return kind + struct.pack("!I", len(body) + 4) + body


class Link:
    """One connection of the command, or of its pg_dump. An observer can set `loses_reply` to end it in place of the next reply."""

    def __init__(self, side, client, server):
        self.side = side
        self.is_dump = False
        self.loses_reply = False
        self._client = client
        self._server = server

    def serve(self, observe):
        header = self._read(self._client, 4)
        startup = self._read(self._client, int.from_bytes(header) - 4)
        self.is_dump = b"pg_dump" in startup
        self._server.sendall(header + startup)
        # A client without TLS rejects an offer of channel binding.
        kind, body = self._message(self._server)
        self._client.sendall(framed(kind, body.replace(b"SCRAM-SHA-256-PLUS\0", b"")))
        while True:
            if self._server.pending() or self._server in select.select([self._client, self._server], [], [])[0]:
                if not self._pass_reply():
                    return
                continue
            kind, body = self._message(self._client)
            if kind == b"Q":
                body = observe(self, body[:-1].decode()).encode() + b"\0"
            self._server.sendall(framed(kind, body))

    def _pass_reply(self):
        """Returns false at the end of the connection."""
        self._server.setblocking(False)
        try:
            data = self._server.recv(1 << 16)
        except ssl.SSLWantReadError:
            return True
        finally:
            self._server.setblocking(True)
        if not data or self.loses_reply:
            return False
        self._client.sendall(data)
        return True

    def _message(self, peer):
        header = self._read(peer, 5)
        return header[:1], self._read(peer, int.from_bytes(header[1:]) - 4)

    @staticmethod
    def _read(peer, count):
        data = b""
        while len(data) < count:
            if not (more := peer.recv(count - len(data))):
                raise ConnectionError
            data += more
        return data


class Relay:
    """Listens on `port`, and connects each client to the first of `ports` that accepts it.

    `observe(link, statement)` runs in the link's thread before each simple query. It may block, and returns the text to send.
    """

    def __init__(self, add_cleanup, side, ports):
        self.ports = list(ports)
        self.observe = lambda link, statement: statement
        self._side = side
        self._context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._context.check_hostname = False
        self._context.verify_mode = ssl.CERT_NONE
        self._context.set_alpn_protocols(["postgresql"])
        self._listener = socket.create_server(("127.0.0.1", 0))
        add_cleanup(self._listener.shutdown, socket.SHUT_RDWR)
        self.port = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        with self._listener, contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self._listener.accept()[0],), daemon=True).start()

    def _serve(self, client):
        with client, contextlib.suppress(OSError), self._connect() as server:
            for peer in client, server:
                peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            Link(self._side, client, server).serve(self.observe)

    def _connect(self):
        for port in self.ports:
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)) as plain:
                plain.sendall(SSL_REQUEST)
                if plain.recv(1) == b"S":
                    return self._context.wrap_socket(plain)
        raise ConnectionError
