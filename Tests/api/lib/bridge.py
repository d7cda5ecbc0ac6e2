"""Proxies HTTP/1.1 on loopback to a node's HTTP/2, for tools that support only HTTP/1.1."""

import http.server
import socket
import threading

import h2.config
import h2.connection
import h2.events

import frames

OF_THE_CONNECTION = {"host", "connection", "keep-alive", "transfer-encoding", "content-length"}


class Bridge(http.server.ThreadingHTTPServer):
    def __init__(self, port, authority):
        super().__init__(("127.0.0.1", 0), Handler)
        self.node = (port, authority)
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        with frames.connect(*self.server.node) as self.node:
            self.node.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.session = h2.connection.H2Connection(h2.config.H2Configuration(header_encoding="latin-1"))
            self.session.initiate_connection()
            super().handle()

    def __getattr__(self, name):
        if not name.startswith("do_"):
            raise AttributeError(name)
        return self.forward

    def forward(self):
        stream = self.session.get_next_available_stream_id()
        fields = [(":method", self.command), (":scheme", "https"), (":authority", "localhost"), (":path", self.path)]
        fields += [(name, value.encode("latin-1")) for name, value in self.headers.items() if name.lower() not in OF_THE_CONNECTION]
        self.session.send_headers(stream, fields)
        self.send_body(stream, self.rfile.read(int(self.headers.get("content-length", 0))))
        head, body = self.response(stream)
        if not head:
            self.close_connection = True
            return
        self.send_response_only(int(head.pop(":status")))
        for name, value in {**head, "content-length": len(body)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def send_body(self, stream, body):
        while body:
            size = min(self.session.local_flow_control_window(stream), self.session.max_outbound_frame_size)
            if size:
                self.session.send_data(stream, body[:size])
                body = body[size:]
            else:
                self.exchange()
        self.session.end_stream(stream)

    def response(self, stream):
        """Returns the response headers and body, or none if the stream is reset (for example by an illegal header)."""
        head, body = {}, b""
        while True:
            for event in self.exchange():
                if isinstance(event, h2.events.ResponseReceived):
                    head = dict(event.headers)
                elif isinstance(event, h2.events.DataReceived):
                    body += event.data
                    self.session.acknowledge_received_data(event.flow_controlled_length, stream)
                elif isinstance(event, h2.events.StreamEnded):
                    return head, body
                elif isinstance(event, h2.events.StreamReset):
                    return {}, b""
            # A watch never ends, so return only its first line.
            if self.path.startswith("/v1/shards?") and body.endswith(b"\n"):
                self.session.reset_stream(stream)
                return head, body

    def exchange(self):
        self.node.sendall(self.session.data_to_send())
        data = self.node.recv(1 << 16)
        if not data:
            raise ConnectionError("the node has closed the connection")
        return self.session.receive_data(data)
