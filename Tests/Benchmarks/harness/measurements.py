"""Measurements: medians over rounds, table and JSON output, and the thresholds in Docs/Thresholds.json."""

import json
import math
import statistics


def number(value):
    """Rounds to four significant digits, or to a whole number if it has more."""
    if not value or not math.isfinite(value):
        return 0
    digits = max(0, 3 - math.floor(math.log10(abs(value))))
    return round(value, digits) if digits else round(value)


def compared(value, unit, reference, reference_value):
    """Returns the fields that every result has, apart from its name. The ratio is 0 if the reference is."""
    return {"value": number(value), "unit": unit, "reference": reference, "reference_value": number(reference_value),
            "ratio": number(reference_value and value / reference_value)}


def json_line(name, fields):
    return json.dumps({"name": name, **fields}, separators=(",", ":"))


class Measurement:
    """A measurement of FileStore and of a reference system. `value` and `reference_value` are medians."""

    def __init__(self, name, unit, reference):
        self.name, self.unit, self.reference = name, unit, reference
        self.ours, self.theirs = [], []

    def add(self, ours, theirs):
        self.ours.append(ours)
        self.theirs.append(theirs)

    @property
    def value(self):
        return statistics.median(self.ours)

    @property
    def reference_value(self):
        return statistics.median(self.theirs)

    @property
    def ratio(self):
        return self.value / self.reference_value if self.reference_value else math.nan

    def json(self):
        return json_line(self.name, compared(self.value, self.unit, self.reference, self.reference_value))

    def readable(self, value):
        scales = [(1, "s"), (1e-3, "ms"), (1e-6, "µs")] if self.unit == "s" else [(1e3, "K/s"), (1, "/s")]
        size, name = next((scale for scale in scales if value >= scale[0]), scales[-1])
        return f"{value / size:.3g} {name}"

    def row(self):
        ours, theirs = self.readable(self.value), self.readable(self.reference_value)
        return f"{self.name:<32}{ours:>12}{theirs:>12}  {self.reference:<8}{self.ratio:>8.2f}"


class Measurements:
    """All measurements of a run, in the order in which they were first measured."""

    def __init__(self):
        self.all = {}

    def add(self, name, unit, reference, ours, theirs):
        self.all.setdefault(name, Measurement(name, unit, reference)).add(ours, theirs)

    def table(self):
        head = f"{'':<32}{'FileStore':>12}{'reference':>12}  {'':<8}{'ratio':>8}"
        return "\n".join([head] + [measurement.row() for measurement in self.all.values()])

    def report(self, as_json):
        print("\n".join(measurement.json() for measurement in self.all.values()) if as_json else self.table())

    def missed(self, path, prefixes, skip_etcd=False):
        """Returns a message for each missed threshold whose name starts with one of `prefixes`.

        With `skip_etcd`, only the thresholds relative to nghttpd are checked.
        """
        with open(path, encoding="utf-8") as file:
            thresholds = json.load(file)
        sentences = []
        for name, threshold in sorted(thresholds.items()):
            if not name.startswith(tuple(prefixes)) or (skip_etcd and not name.endswith("/nghttpd")):
                continue
            measurement = self.all.get(name)
            if measurement is None:
                sentences.append(f"{name}: not measured")
            elif "ratio_min" in threshold and not measurement.ratio >= threshold["ratio_min"]:
                sentences.append(f"{name}: {measurement.ratio:.3g}, at least {threshold['ratio_min']}")
            elif "ratio_max" in threshold and not measurement.ratio <= threshold["ratio_max"]:
                sentences.append(f"{name}: {measurement.ratio:.3g}, at most {threshold['ratio_max']}")
        return sentences
