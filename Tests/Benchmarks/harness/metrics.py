"""Reads Prometheus metrics, which both systems serve over HTTP/1.1."""

import urllib.request


def fetch(url):
    try:
        with urllib.request.urlopen(url, timeout=5) as response:
            return parse(response.read().decode())
    except OSError as error:
        raise OSError(f"{url}: {error}") from error


def parse(text):
    """Returns the value of each sample, keyed by `name` or `name{label="value",…}`."""
    samples = {}
    for line in text.splitlines():
        if line and not line.startswith("#"):
            name, _, value = line.rpartition(" ")
            samples[name] = float(value)
    return samples


def total(samples, name, *labels):
    """Returns the sum of a metric's samples that have these labels (`key="value"`)."""
    return sum(
        value for sample, value in samples.items()
        if sample.partition("{")[0] == name and all(label in sample for label in labels))
