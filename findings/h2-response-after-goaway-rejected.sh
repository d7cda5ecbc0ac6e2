#!/usr/bin/env bash
# Python's h2 4.4.1, as a client: after a GOAWAY without an error, it rejects the response to a stream that the GOAWAY has accepted.
# RFC 9113, section 6.8, lets such streams finish, and a server that shuts down gracefully relies on that. The client loses the
# results of its open writes at every restart of a server.
#
# Output seen:
#   response first: status 200
#   GOAWAY first:   ProtocolError
#
# Exits with 1 if the behaviour changes. Needs python3-venv and PyPI.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
/usr/bin/python3 -m venv venv
venv/bin/pip install --quiet h2==4.4.1 hpack==4.2.0 hyperframe==6.2.1

venv/bin/python - <<'END' | tee output
import h2.connection, h2.events, h2.exceptions, hpack
from hyperframe.frame import GoAwayFrame, HeadersFrame, SettingsFrame

response = HeadersFrame(1, hpack.Encoder().encode([(":status", "200")]), flags=["END_HEADERS", "END_STREAM"])
goaway = GoAwayFrame(0, last_stream_id=1, error_code=0)

def receive(*frames):
    client = h2.connection.H2Connection()
    client.initiate_connection()
    client.send_headers(1, [(":method", "GET"), (":scheme", "http"), (":authority", "a"), (":path", "/")], end_stream=True)
    try:
        events = client.receive_data(b"".join(frame.serialize() for frame in (SettingsFrame(0), *frames)))
    except h2.exceptions.ProtocolError as error:
        return type(error).__name__
    return next(f"status {event.headers[0][1].decode()}" for event in events if isinstance(event, h2.events.ResponseReceived))

print("response first:", receive(response, goaway))
print("GOAWAY first:  ", receive(goaway, response))
END
[ "$(cat output)" = $'response first: status 200\nGOAWAY first:   ProtocolError' ]
