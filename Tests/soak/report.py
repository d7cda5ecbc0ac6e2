"""Renders the results as one HTML file with inline SVG charts."""

import html
import itertools
import math
import os

from results import AVAILABILITY_TARGET, CHECKS, DEADLINE

WIDTH, HEIGHT, LEFT, RIGHT, TOP, BOTTOM = 960, 170, 84, 20, 8, 22
# The palette of Okabe and Ito, which is legible with colour blindness.
COLOURS = ("#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#555555")
KINDS = {"read": "Reads", "write": "Writes", "transaction": "Transactions", "sql": "SQL transactions"}
STYLE = """
body { font: 15px/1.45 system-ui, sans-serif; color: #1c2330; max-width: 960px; margin: 2em auto; padding: 0 1em }
h1 { margin-bottom: .2em } h2 { margin: 1.6em 0 .5em } p { margin: .5em 0 } .note { color: #5b6472 }
.tiles { display: flex; gap: 12px; margin: 1.2em 0 }
.tiles div { flex: 1; padding: 10px 14px; border: 1px solid #d9dde3; border-radius: 6px; color: #5b6472; font-size: 13px }
.tiles b { display: block; font-size: 24px; color: #1c2330 }
b.good { color: #00795a } b.bad { color: #c0281c }
figure { margin: 0 0 14px } figcaption { display: flex; gap: 14px; font-size: 13px; align-items: baseline }
figcaption b { font-size: 15px; margin-right: auto } i { display: inline-block; width: 14px; height: 4px; margin: 0 5px 3px 0 }
svg { width: 100%; display: block } svg text { font-size: 11px; fill: #5b6472 }
table { border-collapse: collapse; width: 100%; font-size: 14px } th { color: #5b6472; font-weight: 600 }
th, td { padding: 3px 8px; border-bottom: 1px solid #e6e9ed; text-align: right; vertical-align: top }
th:first-child, td:first-child { text-align: left }
details { margin: .6em 0 } .columns { display: flex; gap: 32px; align-items: flex-start } pre { white-space: pre-wrap; font-size: 12px; margin: .3em 0 }
"""


def percent(share):
    """Rounds down, so that a missed target never looks met."""
    return f"{math.floor(share * 1e6 + 1e-6) / 1e4:.4f}".rstrip("0").rstrip(".") + " %"


def latency(seconds):
    if seconds is None:
        return ""
    return f"{seconds:.3g} s" if seconds >= 0.9995 else f"{seconds * 1000:.3g} ms"


def length(seconds):
    size, unit = next((size, unit) for size, unit in ((86400, "d"), (3600, "h"), (60, "min"), (1, "s")) if seconds % size == 0)
    return f"{seconds // size} {unit}" if seconds else "0"


def table(head, rows):
    """The cells are HTML, or integers."""
    lines = ["".join(f"<td>{f'{cell:,}' if isinstance(cell, int) else cell}</td>" for cell in row) for row in rows]
    return f"<table><tr>{''.join(f'<th>{name}</th>' for name in head)}</tr>{''.join(f'<tr>{line}</tr>' for line in lines)}</table>"


def preformatted(lines):
    return "".join(f"<pre>{html.escape(line)}</pre>" for line in lines)


class Charts:
    """Charts with a common time axis, in which the faults are shaded."""

    def __init__(self, results):
        self._seconds = results.interval_seconds
        self._intervals = [results.intervals[index] for index in range(max(results.intervals, default=0) + 1)]
        self._losses = results.quorum_loss_kinds

    def _x(self, index):
        return LEFT + (WIDTH - LEFT - RIGHT) * index / len(self._intervals)

    def _spans(self, holds, top, height, colour):
        """Draws a rectangle for each run of intervals whose set of faults satisfies `holds`."""
        shapes = []
        for is_on, run in itertools.groupby(enumerate(self._intervals), lambda pair: bool(holds(pair[1].faults))):
            indexes = [index for index, _ in run]
            if is_on:
                left, right = self._x(indexes[0]), self._x(indexes[-1] + 1)
                shapes.append(f'<rect x="{left:.1f}" y="{top}" width="{right - left:.1f}" height="{height}" fill="{colour}"/>')
        return "".join(shapes)

    def _figure(self, title, legend, height, shapes):
        total = len(self._intervals) * self._seconds
        steps = (1, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21600, 43200, 86400)
        step = next((step for step in steps if total / step <= 12), 86400 * math.ceil(total / 86400 / 12))
        ticks = "".join(
            f'<text x="{self._x(second / self._seconds):.1f}" y="{height - 6}" text-anchor="middle">{length(second)}</text>'
            for second in range(0, total + 1, step))
        keys = "".join(f'<span><i style="background:{colour}"></i>{name}</span>' for name, colour in legend)
        return (f'<figure><figcaption><b>{title}</b>{keys}</figcaption>'
                f'<svg viewBox="0 0 {WIDTH} {height}" role="img" aria-label="{title}">{shapes}{ticks}</svg></figure>')

    def faults(self, kinds):
        shapes = []
        for row, kind in enumerate(kinds):
            top = TOP + 14 * row
            shapes.append(f'<path d="M{LEFT} {top + 5}H{WIDTH - RIGHT}" stroke="#e6e9ed"/>')
            shapes.append(self._spans(lambda faults: kind in faults, top, 10, "#c0281c" if kind in self._losses else "#7b8594"))
            shapes.append(f'<text x="{LEFT - 6}" y="{top + 9}" text-anchor="end">{kind}</text>')
        legend = (("quorum is kept", "#7b8594"), ("quorum is lost", "#c0281c"))
        return self._figure("Faults", legend, TOP + 14 * len(kinds) + BOTTOM, "".join(shapes))

    def lines(self, title, series, colours=COLOURS, is_latency=False):
        """`series` maps names to functions that return an interval's value or None. Latencies get a logarithmic axis."""
        values = {name: [value(interval) for interval in self._intervals] for name, value in series.items()}
        known = [value for one in values.values() for value in one if value is not None] or [1]
        if is_latency:
            low = math.floor(math.log10(min(known)))
            ticks = [10.0 ** power for power in range(low, max(low + 1, math.ceil(math.log10(max(known)))) + 1)]
        else:
            most = max(known) or 1
            step = next(step for power in itertools.count(-3) for step in (10 ** power, 2 * 10 ** power, 5 * 10 ** power) if most / step <= 5)
            ticks = [step * number for number in range(math.ceil(most / step) + 1)]
        scale, plot = math.log10 if is_latency else float, HEIGHT - TOP - BOTTOM

        def y(value):
            return TOP + plot * (scale(ticks[-1]) - scale(value)) / (scale(ticks[-1]) - scale(ticks[0]))

        shapes = [self._spans(bool, TOP, plot, "#eef0f3"), self._spans(self._losses.intersection, TOP, plot, "#fadcd9")]
        for tick in ticks:
            shapes.append(f'<path d="M{LEFT} {y(tick):.1f}H{WIDTH - RIGHT}" stroke="#d9dde3" stroke-width=".6"/>')
            shapes.append(f'<text x="{LEFT - 6}" y="{y(tick) + 4:.1f}" text-anchor="end">{latency(tick) if is_latency else f"{tick:,g}"}</text>')
        for one, colour in zip(values.values(), colours):
            # A line bridges up to two missing values. After a longer gap, `h0` makes a single point visible.
            path = "".join(
                ("M{:.1f} {:.1f}h0" if set(one[max(0, index - 3):index]) <= {None} else "L{:.1f} {:.1f}").format(self._x(index + 0.5), y(value))
                for index, value in enumerate(one) if value is not None)
            shapes.append(f'<path d="{path}" fill="none" stroke="{colour}" stroke-width="1.4" stroke-linejoin="round" stroke-linecap="round"/>')
        return self._figure(title, zip(values, colours) if len(values) > 1 else (), HEIGHT, "".join(shapes))

    def gauge(self, title, chart):
        names = sorted({series for interval in self._intervals for one, series in interval.gauges if one == chart})
        return self.lines(title, {name: lambda interval, name=name: interval.gauges.get((chart, name)) for name in names})

    def latencies(self, kind):
        percentiles = {"maximum": 100, "P99": 99, "P50": 50}
        series = {name: lambda interval, rank=rank: interval.latencies[kind].percentile(rank) for name, rank in percentiles.items()}
        return self.lines(f"Latency of {KINDS[kind] if kind == 'sql' else KINDS[kind].lower()}", series, ("#b4bac4", COLOURS[1], COLOURS[0]), is_latency=True)

    def throughput(self):
        series = {name: lambda interval, kind=kind: interval.latencies[kind].count / self._seconds for kind, name in KINDS.items()}
        return self.lines("Successful requests per second", series)

    def errors(self, title, **names):
        """`names` has the legend for each of an interval's counts to draw."""
        return self.lines(title, {name: lambda interval, key=key: interval.counts[key] / self._seconds for key, name in names.items()})


def verdict(is_good, text):
    return f'<b class="{"good" if is_good else "bad"}">{text}</b>'


def summary(options, results, state):
    failed = results.failed_checks
    checks = f"{len(failed)} failed" if failed else "All passed" if state == "finished" else state.capitalize()
    return f"""
<h1>FileStore soak test</h1>
<p class="note">{length(options.duration)} at {options.rate:,} requests per second · seed {options.seed} · cores: {options.cores} ·
memory: {html.escape(options.memory)} · {len(os.sched_getaffinity(0))} CPUs, load average {os.getloadavg()[2]:.1f}</p>
<div class="tiles">
<div>{verdict(not failed and state != "incomplete", checks)}{len(CHECKS)} checks</div>
<div>{verdict(results.availability >= AVAILABILITY_TARGET, percent(results.availability))}available; target {percent(AVAILABILITY_TARGET)}</div>
<div><b>{sum(results.requests.values()):,}</b>requests; {results.peaks["connections"]:,.0f} connections</div>
<div><b>{sum(results.fault_counts.values()):,}</b>faults; {results.quorum_loss_seconds:,.0f} s without a quorum</div>
</div>"""


def requests(results):
    rows = [
        (name, *(results.requests[kind, outcome] for outcome in ("succeeded", "failed", "excluded")),
         *(latency(results.latencies[kind].percentile(rank)) for rank in (50, 99, 99.9, 100)))
        for kind, name in KINDS.items()]
    causes = [
        (KINDS[kind], html.escape(code), fault, count, html.escape(results.examples[kind, code, fault]))
        for (kind, code, fault), count in results.causes.most_common()]
    return f"""
<h2>Availability</h2>
<p class="note">A request succeeds if it has its result, after any retries, within {DEADLINE} s of the time at which it was due.
Requests that overlap a loss of quorum are excluded, whatever their result. The latencies are those of the requests that succeeded.</p>
{table(("Requests", "Succeeded", "Failed", "Excluded", "P50", "P99", "P99.9", "Maximum"), rows)}
{table(("Failed requests", "Last error", "When", "Count", "First example"), causes) if causes else ""}"""


def write(options, results, state):
    """`state` is `running`, `finished` or `incomplete`."""
    charts = Charts(results)
    checks = [
        (CHECKS[name] + preformatted(check.examples), check.runs,
         verdict(False, f"failed&nbsp;({check.violations:,})") if check.violations else verdict(True, "passed") if check.runs else "not run")
        for name, check in results.checks.items()]
    faults = [(f"{results.clock(one.start)} &nbsp; {one.text}", "lost" if one.loses_quorum else "",
               f"{one.end - one.start:.1f} s" if math.isfinite(one.end) else "") for one in results.faults]
    parts = [
        f'<!doctype html><html lang="en"><meta charset="utf-8"><title>FileStore soak test</title><style>{STYLE}</style>',
        summary(options, results, state),
        "<h2>Checks</h2>", table(("Check", "Runs", "Result"), checks), requests(results),
        f'<h2>Timeline</h2><p class="note">Each point covers {length(results.interval_seconds)}. Faults are shaded.</p>',
        charts.faults(sorted(results.fault_counts)), charts.throughput(),
        charts.errors("Failed requests per second", excluded="during quorum loss", failed="at other times"),
        charts.errors("Failed attempts per second", attempts="attempts"), *map(charts.latencies, KINDS),
        charts.gauge("Resident memory (MiB)", "memory"), charts.gauge("Descriptors", "descriptors"),
        charts.gauge("Open client connections", "connections"), charts.gauge("Disk space (MiB)", "disk"),
        charts.gauge("Standby lag (s)", "standby-lag"), charts.gauge("Delay in the test's own event loop (s)", "client-delay"),
        '<h2>Counts</h2><div class="columns">', table(("Operation", "Count"), sorted(results.operations.items())),
        table(("Fault", "Count"), sorted(results.fault_counts.items())), table(("Failed attempt", "Count"), results.errors.most_common()),
        f"</div><h2>Faults</h2><details><summary>The last {len(faults)} faults</summary>", table(("Fault", "Quorum", "Length"), faults),
        "</details></html>\n"]
    options.report.parent.mkdir(parents=True, exist_ok=True)
    options.report.write_text("\n".join(parts), encoding="utf-8")
