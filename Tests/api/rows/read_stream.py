"""Reads an NDJSON stream with stock clients, and pauses after the first row until a line arrives on standard input.

Usage: read_stream.py URL CA_FILE TOKEN. Prints the number of rows and the error, if any, of each client as JSON.
"""

import json
import ssl
import sys
import urllib.request

import httpx
import requests

url, authority, token = sys.argv[1:]
headers = {"authorization": f"Bearer {token}", "accept": "application/x-ndjson", "fs-timeout-ms": "120000"}


def with_httpx(http2):
    with httpx.Client(http2=http2, verify=ssl.create_default_context(cafile=authority), timeout=60) as client:
        with client.stream("GET", url, headers=headers) as response:
            assert response.http_version == ("HTTP/2" if http2 else "HTTP/1.1")
            yield from response.iter_lines()


def with_requests():
    yield from requests.get(url, headers=headers, verify=authority, stream=True, timeout=60).iter_lines()


def with_urllib():
    yield from urllib.request.urlopen(
        urllib.request.Request(url, headers=headers), context=ssl.create_default_context(cafile=authority), timeout=60)


streams = {"httpx-http2": with_httpx(True), "httpx-http1": with_httpx(False), "requests": with_requests(), "urllib": with_urllib()}
results = {name: {"rows": 1, "error": None} for name, lines in streams.items() if json.loads(next(lines))}
print("paused", flush=True)
sys.stdin.readline()
for name, lines in streams.items():
    try:
        for line in lines:
            json.loads(line)
            results[name]["rows"] += 1
    except Exception as error:
        results[name]["error"] = type(error).__name__
print(json.dumps(results))
