"""Runs h2load with a fixed number of requests, which can then be compared with the servers' counters."""

import re
import subprocess

from .failures import Failed

UNITS = {"us": 1e-6, "ms": 1e-3, "s": 1.0}


class Result:
    def __init__(self, rate, mean, worst):
        # The rate is in requests per second, and the latencies are in seconds.
        self.rate, self.mean, self.worst = rate, mean, worst
        # CPU seconds per request on all nodes; set by the caller.
        self.cpu = 0.0


def seconds(text):
    match = re.fullmatch(r"([0-9.]+)(us|ms|s)", text)
    if not match:
        raise Failed(f"cannot parse h2load's duration: {text}")
    return float(match[1]) * UNITS[match[2]]


def run(request, connections, streams, count):
    """Runs h2load. `request` has a URI, headers and, for POST or PUT, a body file. All responses must be 2xx."""
    arguments = ["h2load", "-n", str(count), "-c", str(connections), "-m", str(streams), "-t", "1"]
    for header in request.headers:
        arguments += ["-H", header]
    if request.body:
        arguments += ["-d", request.body]
    try:
        output = subprocess.run(
            arguments + [request.uri], capture_output=True, text=True, timeout=120, check=True).stdout
    except subprocess.TimeoutExpired:
        raise Failed(f"h2load did not finish within 120 s: {request.uri}") from None
    except subprocess.CalledProcessError as error:
        raise Failed(f"h2load exited with {error.returncode}: {error.stderr}") from None
    return parse(output, count)


def parse(output, count):
    rate = re.search(r"^finished in [^,]+, ([0-9.]+) req/s", output, re.M)
    done = re.search(r"^requests: .* (\d+) succeeded, (\d+) failed, (\d+) errored, (\d+) timeout", output, re.M)
    codes = re.search(r"^status codes: (\d+) 2xx", output, re.M)
    times = re.search(r"^time for request:\s+(\S+)\s+(\S+)\s+(\S+)", output, re.M)
    if not (rate and done and codes and times):
        raise Failed(f"cannot parse h2load's output:\n{output}")
    if int(done[1]) != count or int(codes[1]) != count:
        raise Failed(f"of {count} requests {done[1]} succeeded, {codes[1]} with 2xx:\n{output}")
    return Result(float(rate[1]), seconds(times[3]), seconds(times[2]))
