"""An OTLP/HTTP receiver for Tests/api/operations/test_tracing.py, which decodes with the official protobuf definitions.

    receiver.py PORT OUTPUT [CERTIFICATE KEY]

It appends one JSON line per span to OUTPUT, and the raw requests to OUTPUT.raw. The start of the path selects a behaviour:
/STATUS fails, /hang never responds, and /reject rejects one span of each request.
"""

import http.server
import json
import ssl
import sys
import threading

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest, ExportTraceServiceResponse
from opentelemetry.proto.trace.v1.trace_pb2 import Span, Status

port, output, *identity = sys.argv[1:]
lock = threading.Lock()


def attributes(message):
    return {one.key: getattr(one.value, one.value.WhichOneof("value")) for one in message.attributes}


def spans(body):
    request = ExportTraceServiceRequest.FromString(body)
    size = request.ByteSize()
    request.DiscardUnknownFields()
    assert request.ByteSize() == size, "the request has unknown fields"
    for resource in request.resource_spans:
        for span in (span for scope in resource.scope_spans for span in scope.spans):
            assert len(span.trace_id) == 16 and len(span.span_id) == 8 and len(span.parent_span_id) in (0, 8), span
            yield {
                "resource": attributes(resource.resource), "trace": span.trace_id.hex(), "id": span.span_id.hex(),
                "parent": span.parent_span_id.hex(), "name": span.name, "kind": Span.SpanKind.Name(span.kind),
                "start": span.start_time_unix_nano, "end": span.end_time_unix_nano, "attributes": attributes(span),
                "is_error": span.status.code == Status.STATUS_CODE_ERROR}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        assert self.path.endswith("/v1/traces") and self.headers["content-type"] == "application/x-protobuf"
        mode, response = self.path.split("/")[1], ExportTraceServiceResponse()
        if mode == "hang":
            threading.Event().wait()
        if mode == "v1":
            with lock, open(output, "a") as lines, open(output + ".raw", "ab") as raw:
                raw.write(body)
                lines.write("".join(json.dumps(span) + "\n" for span in spans(body)))
        # Like the OpenTelemetry Collector, send this field even after a complete success.
        response.partial_success.rejected_spans = int(mode == "reject")
        self.send_response(int(mode) if mode.isdigit() else 200)
        self.send_header("content-type", "application/x-protobuf")
        self.send_header("content-length", response.ByteSize())
        self.end_headers()
        self.wfile.write(response.SerializeToString())

    def log_message(self, *arguments):
        pass


server = http.server.ThreadingHTTPServer(("127.0.0.1", int(port)), Handler)
if identity:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*identity)
    server.socket = context.wrap_socket(server.socket, server_side=True)
print("listening", flush=True)
server.serve_forever()
