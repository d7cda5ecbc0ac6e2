"""Tests/Benchmarks: unit tests for options, rounds, parsing, counter checks and thresholds. They run no comparison."""

import argparse
import json
import math
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import types
import unittest
from unittest import mock

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
sys.path += [str(ROOT / "Tests/Benchmarks"), str(ROOT / "Tests/api/lib")]

from commands import capacity, postgres  # noqa: E402
from commands import etcd as script  # noqa: E402
from harness import etcd, h2load, keys, machine, metrics, rounds, runs, slow_cores  # noqa: E402
from harness.failures import Failed, Missing  # noqa: E402
from harness.measurements import Measurement, Measurements, number  # noqa: E402
from harness.request import Request  # noqa: E402

# As h2load 1.52 prints it.
OUTPUT = """\
starting benchmark...
spawning thread #0: 2 total client(s). 20 total requests
Application protocol: h2c
progress: 10% done
progress: 100% done

finished in 1.07ms, 18656.72 req/s, 723.31KB/s
requests: 20 total, 20 started, 20 done, 20 succeeded, 0 failed, 0 errored, 0 timeout
status codes: 20 2xx, 0 3xx, 0 4xx, 0 5xx
traffic: 794B (794) total, 326B (326) headers (space savings 89.35%), 60B (60) data
                     min         max         mean         sd        +/- sd
time for request:       29us      1.93ms        67us        52us    80.00%
time for connect:      157us       318us       238us       114us   100.00%
time to 1st byte:      435us       545us       490us        77us   100.00%
req/s           :   12172.00    13887.23    13029.61     1212.85   100.00%
"""
REJECTED = OUTPUT.replace("20 succeeded, 0 failed", "0 succeeded, 20 failed").replace(
    "20 2xx, 0 3xx, 0 4xx", "0 2xx, 0 3xx, 20 4xx")


class Capacity(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def controller(self, mounts, controllers="cpu io", enabled="cpu"):
        files = {"cgroup": "1:cpu,cpuacct:/\n0::/\n", "mounts": "".join(f"cgroup {self.directory} {mount} 0 0\n" for mount in mounts),
                 "cgroup.controllers": controllers, "cgroup.subtree_control": enabled}
        for name, text in files.items():
            (self.directory / name).write_text(text)
        return slow_cores.find_controller(self.directory)

    def test_the_version_that_has_the_cpu_controller_is_used(self):
        self.assertIsInstance(self.controller(["cgroup rw,cpuset", "cgroup2 rw"]), slow_cores.Version2)
        self.assertIsInstance(self.controller(["cgroup2 rw", "cgroup rw,cpu,cpuacct"], controllers="hugetlb"), slow_cores.Version1)
        self.assertRaises(Missing, self.controller, ["cgroup2 rw"], controllers="cpuset")
        self.assertRaisesRegex(Missing, "subtree_control", self.controller, ["cgroup2 rw"], enabled="io")

    def test_only_commits_in_the_measurement_count_and_the_limit_must_hold(self):
        def summarize(used):
            first, last = capacity.Clocks(10, {1: 5, 2: 5}, {}), capacity.Clocks(20, {1: 5.5, 2: 5 + used}, {})
            return capacity.summarize(first, last, [], [9, 10, 19, 20], 1)

        self.assertEqual(summarize(1), capacity.Sample(0.2, 750_000, [0.5, 1], 0.25))
        self.assertRaisesRegex(Failed, "not enforced", summarize, 2)

    def test_the_documents_have_one_place_each_for_the_results(self):
        (self.directory / "Docs").mkdir()
        for name in ("README.md", "Docs/Performance.md"):
            (self.directory / name).write_bytes((ROOT / name).read_bytes())
        capacity.update_documents({"tpcb": dict.fromkeys(capacity.LAYOUTS, (77.7, 1234))}, self.directory)
        self.assertIn("77.7, 77.7]\n```", (self.directory / "README.md").read_text(encoding="utf-8"))
        self.assertIn("| `groups-3x4` | 3 × 4 | 77.7 | 1,234 µs |\n\n", (self.directory / "Docs/Performance.md").read_text(encoding="utf-8"))


class Chart(unittest.TestCase):
    def test_the_readme_has_the_chart_that_the_comparison_with_postgres_prints(self):
        readme = (ROOT / "README.md").read_text(encoding="utf-8")
        labels, ratios = (json.loads(re.search(rf"^  {name} (.*)", readme, re.M)[1]) for name in ("x-axis", "bar"))
        ratio_of = dict(zip(labels, ratios))
        self.assertIn(postgres.chart({name: {"ratio": ratio_of[label]} for name, label in postgres.BARS.items()}), readme)
        self.assertLessEqual(postgres.BARS.keys(), {*postgres.RATES, *postgres.Comparison.OTHERS})


class H2load(unittest.TestCase):
    def test_rate_mean_and_worst_are_read(self):
        result = h2load.parse(OUTPUT, 20)
        self.assertEqual(result.rate, 18656.72)
        self.assertAlmostEqual(result.mean, 67e-6)
        self.assertAlmostEqual(result.worst, 1.93e-3)

    def test_times_have_units(self):
        for text, value in (("245us", 245e-6), ("2.09ms", 2.09e-3), ("1.20s", 1.2)):
            self.assertAlmostEqual(h2load.seconds(text), value)
        for text in ("245", "us", "1.2m", "-1us", "1us "):
            self.assertRaises(Failed, h2load.seconds, text)

    def test_requests_that_fail_yield_no_measurements(self):
        self.assertRaisesRegex(Failed, "of 20 requests 0 succeeded", h2load.parse, REJECTED, 20)

    def test_fewer_requests_than_were_asked_for_yield_no_measurements(self):
        self.assertRaisesRegex(Failed, "of 21 requests 20 succeeded", h2load.parse, OUTPUT, 21)

    def test_unknown_output_is_rejected(self):
        for line in ("finished in", "requests:", "status codes:", "time for request:"):
            self.assertRaisesRegex(Failed, "cannot parse", h2load.parse, OUTPUT.replace(line, "x"), 20)


class Numbers(unittest.TestCase):
    def test_numbers_have_four_significant_digits(self):
        for value, written in ((18656.72, 18657), (1.23456, 1.235), (0.000123456, 0.0001235), (99999, 99999), (0, 0)):
            self.assertEqual(number(value), written)

    def test_non_numbers_become_zero(self):
        self.assertEqual([number(math.nan), number(math.inf), number(None)], [0, 0, 0])

    def test_negative_numbers_are_rounded(self):
        self.assertEqual(number(-1.23456), -1.235)


class OneFigure(unittest.TestCase):
    def measurement(self, ours, theirs, unit="1/s"):
        measurement = Measurement("write/1x1", unit, "etcd")
        for pair in zip(ours, theirs):
            measurement.add(*pair)
        return measurement

    def test_the_ratio_is_that_of_medians(self):
        # Not the median of ratios, which is 3 here.
        measurement = self.measurement([10, 40, 90], [40, 10, 30])
        self.assertEqual((measurement.value, measurement.reference_value), (40, 30))
        self.assertAlmostEqual(measurement.ratio, 4 / 3)

    def test_the_median_of_two_rounds_is_their_mean(self):
        self.assertEqual(self.measurement([10, 20], [1, 3]).ratio, 7.5)

    def test_nothing_measured_has_no_ratio(self):
        self.assertTrue(math.isnan(self.measurement([1], [0]).ratio))

    def test_a_line_of_json(self):
        self.assertEqual(
            self.measurement([1234.5678], [1000.0]).json(),
            '{"name":"write/1x1","value":1235,"unit":"1/s","reference":"etcd","reference_value":1000,"ratio":1.235}')

    def test_table_values_are_scaled(self):
        measurement = self.measurement([1], [1], unit="s")
        self.assertEqual([measurement.readable(value) for value in (2.5, 0.0123, 44.1e-6, 1e-9)],
                         ["2.5 s", "12.3 ms", "44.1 µs", "0.001 µs"])
        measurement = self.measurement([1], [1])
        self.assertEqual([measurement.readable(value) for value in (999, 12345)], ["999 /s", "12.3 K/s"])


class Rounds(unittest.TestCase):
    def test_the_order_of_the_runs_alternates_and_that_of_the_results_does_not(self):
        order = []

        def measure(system):
            order.append(system)
            return system.upper()

        self.assertEqual([rounds.in_turn(number, ["a", "b", "c"], measure) for number in range(2)], [["A", "B", "C"]] * 2)
        self.assertEqual("".join(order), "abccba")

    def test_each_function_has_its_own_median(self):
        values = iter([1, 30, 9, 10, 2, 20])
        self.assertEqual(rounds.medians(3, values.__next__, values.__next__), [2, 20])


class Thresholds(unittest.TestCase):
    def missed(self, thresholds, prefixes=("write/", "read/", "tls/", "forwarded/"), **measured):
        measurements = Measurements()
        for name, ratio in measured.items():
            measurements.add(name.replace("_", "/"), "1/s", "etcd", ratio, 1.0)
        with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
            json.dump(thresholds, file)
            file.flush()
            return measurements.missed(file.name, prefixes)

    def test_a_met_threshold_is_not_reported(self):
        self.assertEqual(self.missed({"write/1x1": {"ratio_min": 4}, "read/1x1": {"ratio_max": 0.5}},
                                     write_1x1=4.0, read_1x1=0.5), [])

    def test_a_missed_threshold_is_reported_with_its_ratio(self):
        self.assertEqual(self.missed({"write/1x1": {"ratio_min": 4}}, write_1x1=3.99), ["write/1x1: 3.99, at least 4"])
        self.assertEqual(self.missed({"read/1x1": {"ratio_max": 0.5}}, read_1x1=0.51), ["read/1x1: 0.51, at most 0.5"])

    def test_an_undefined_ratio_misses_the_threshold(self):
        for threshold in ({"ratio_min": 4}, {"ratio_max": 4}):
            self.assertEqual(len(self.missed({"write/1x1": threshold}, write_1x1=math.nan)), 1)

    def test_a_missing_measurement_misses_the_threshold(self):
        thresholds = {"write/1x1": {"ratio_min": 4}, "keys/write/16x16": {"ratio_min": 4}, "log/append-64": {"ratio_min": 2}}
        self.assertEqual(self.missed(thresholds), ["write/1x1: not measured"])
        self.assertEqual(self.missed(thresholds, prefixes=["keys/"]), ["keys/write/16x16: not measured"])

    def test_the_thresholds_of_the_repository_can_be_read(self):
        sentences = Measurements().missed(ROOT / "Docs" / "Thresholds.json", ["write/", "read/", "tls/", "forwarded/", "keys/"])
        self.assertIn("write/16x16: not measured", sentences)


class Metrics(unittest.TestCase):
    PAGE = """\
# HELP grpc_server_handled_total Total number of RPCs.
# TYPE grpc_server_handled_total counter
grpc_server_handled_total{grpc_code="OK",grpc_method="Put",grpc_type="unary"} 2000
grpc_server_handled_total{grpc_code="OK",grpc_method="Range",grpc_type="unary"} 30
grpc_server_handled_total{grpc_code="Unknown",grpc_method="Put",grpc_type="unary"} 1

grpc_server_handled_total_other 5
etcd_debugging_mvcc_current_revision 2.000001e+06
"""

    def test_samples_are_summed_by_labels(self):
        page = metrics.parse(self.PAGE)
        self.assertEqual(metrics.total(page, "grpc_server_handled_total"), 2031)
        self.assertEqual(
            metrics.total(page, "grpc_server_handled_total", 'grpc_method="Put"', 'grpc_code="OK"'), 2000)
        self.assertEqual(metrics.total(page, "etcd_debugging_mvcc_current_revision"), 2000001)

    def test_a_missing_metric_is_zero(self):
        self.assertEqual(metrics.total(metrics.parse(self.PAGE), "no_such_metric"), 0)


class Machine(unittest.TestCase):
    def test_steal_is_its_share_of_all_time(self):
        self.assertEqual(machine.steal((1000, 10), (1200, 20)), 0.05)
        self.assertEqual(machine.steal((1000, 10), (1000, 10)), 0)

    def test_memory_is_that_of_the_process(self):
        me = types.SimpleNamespace(pid=os.getpid())
        before = machine.memory_peak(me)
        self.assertGreater(before, 1 << 20)
        block = b"x" * (before + (64 << 20))
        self.assertGreater(machine.memory_peak(me), before + (32 << 20))
        self.assertGreater(len(block), before)

    def test_cpu_time_is_that_of_the_process(self):
        before = machine.cpu_seconds([types.SimpleNamespace(pid=os.getpid())])
        sum(range(3_000_000))
        self.assertGreater(machine.cpu_seconds([types.SimpleNamespace(pid=os.getpid())]), before)


class Counters(unittest.TestCase):
    request = Request("FileStore", [], "http://127.0.0.1:1/", [], None, dict, True)

    def test_each_must_rise_by_the_number_of_requests(self):
        runs.check_counters(self.request, {"a": 5, "b": 0}, {"a": 105, "b": 100}, 100)
        for after in ({"a": 104, "b": 100}, {"a": 105, "b": 101}, {"a": 5, "b": 100}):
            self.assertRaisesRegex(
                Failed, "100 requests, but . rose by", runs.check_counters, self.request, {"a": 5, "b": 0}, after, 100)

    def test_the_work_of_the_server_itself_may_add_to_them(self):
        request = Request("FileStore", [], "http://127.0.0.1:1/", [], None, dict, False, counts_own_work=True)
        runs.check_counters(request, {"reads": 5}, {"reads": 142}, 100)
        self.assertRaisesRegex(Failed, "rose by 99", runs.check_counters, request, {"reads": 5}, {"reads": 104}, 100)

    def test_a_flush_serves_at_most_what_was_in_flight(self):
        runs.check_flushes(self.request, 7, 100, (4, 4))
        self.assertRaisesRegex(Failed, "only 6 flushes", runs.check_flushes, self.request, 6, 100, (4, 4))
        self.assertRaisesRegex(Failed, "only 99 flushes", runs.check_flushes, self.request, 99, 100, (1, 1))


class Runner(unittest.TestCase):
    """Uses fakes for h2load, the machine and the servers."""

    def run_with(self, steals, request_of, flushes=10**9, rate=1000.0):
        """Runs with the given sequence of CPU steal shares. Returns the runner and h2load's request counts."""
        counts, ticks = [], iter([pair for share in steals for pair in ((0, 0), (100, 100 * share))])
        flush_counts = iter([0, flushes] * 20)

        def answer(_request, _connections, _streams, count):
            counts.append(count)
            return h2load.Result(rate, 1e-3, 2e-3)

        with mock.patch.object(h2load, "run", answer), mock.patch.object(machine, "ticks", lambda: next(ticks)), \
                mock.patch.object(machine, "flushes", lambda: next(flush_counts)):
            runner = runs.Runner(types.SimpleNamespace(check=lambda: None), seconds=3.0)
            runner.run(request_of(counts), (4, 4))
        return runner, counts

    def counting(self, factor=1):
        """Makes a request for a server that counts `factor` for each request."""
        def make(counts):
            return Request("FileStore", [], "u", [], None, lambda: {"commands": factor * sum(counts)}, True)
        return make

    def test_the_first_run_calibrates_the_request_count(self):
        runner, counts = self.run_with([0.0], self.counting())
        self.assertEqual(counts, [160, 3000])
        self.assertEqual((runner.runs, runner.repeats, runner.spoiled), (2, 0, 0))

    def test_a_run_with_stolen_time_is_repeated(self):
        runner, counts = self.run_with([0.06, 0.5, 0.05], self.counting())
        self.assertEqual((len(counts), runner.repeats, runner.spoiled), (4, 2, 0))

    def test_time_that_is_always_stolen_is_reported(self):
        runner, counts = self.run_with([0.5] * 5, self.counting())
        self.assertEqual((len(counts), runner.repeats, runner.spoiled), (6, 5, 1))

    def test_a_server_with_wrong_counters_fails_the_run(self):
        for factor in (0, 2):
            self.assertRaisesRegex(
                Failed, "160 requests, but commands rose", self.run_with, [0.0], self.counting(factor))

    def test_writes_without_flushes_fail_the_run(self):
        self.assertRaisesRegex(Failed, "only 9 flushes", self.run_with, [0.0], self.counting(), flushes=9)


class EtcdMessages(unittest.TestCase):
    def test_a_put_is_framed(self):
        message = etcd.field(1, b"key") + etcd.field(2, b"v")
        self.assertEqual(etcd.grpc(message), bytes.fromhex("0000000008 0a036b6579 120176".replace(" ", "")))


class EtcdBinary(unittest.TestCase):
    def fake(self, output):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        path = pathlib.Path(directory.name, "etcd")
        path.write_text(f"#!/bin/sh\necho '{output}'\n", encoding="utf-8")
        path.chmod(0o755)
        return str(path)

    def check(self, version, thresholds):
        comparison = script.Comparison.__new__(script.Comparison)
        comparison.measurements, comparison.etcd_version, comparison.parts = Measurements(), version, lambda: ["read/"]
        comparison.measurements.add("read/16x16", "1/s", "etcd", 4.0, 1.0)
        comparison.measurements.add("read/16x16/nghttpd", "1/s", "nghttpd", 0.5, 1.0)
        with tempfile.NamedTemporaryFile("w", suffix=".json") as file, mock.patch.object(script, "say"):
            json.dump(thresholds, file)
            file.flush()
            comparison.check(file.name)

    def test_an_explicit_binary_overrides_the_one_on_the_path(self):
        default, chosen = self.fake(""), self.fake("")
        with mock.patch.dict(os.environ, {"PATH": os.path.dirname(default)}):
            self.assertEqual(etcd.program("unused"), default)
            self.assertEqual(etcd.program("unused", chosen), chosen)
            self.assertRaisesRegex(Missing, "not an executable", etcd.program, "unused", "/nowhere/etcd")

    def test_the_version_is_parsed(self):
        self.assertEqual(etcd.version(self.fake("etcd Version: 3.5.30\nGo Version: go1.24")), "3.5.30")
        self.assertRaisesRegex(Missing, "is not etcd", etcd.version, self.fake("something else"))

    def test_etcd_thresholds_apply_only_to_3_4_23(self):
        thresholds = {"read/16x16": {"ratio_min": 12}}
        self.assertRaisesRegex(Failed, "read/16x16: 4, at least 12", self.check, "3.4.23", thresholds)
        self.check("3.5.30", thresholds)

    def test_other_thresholds_apply_to_every_version(self):
        self.assertRaisesRegex(Failed, "nghttpd", self.check, "3.5.30", {"read/16x16/nghttpd": {"ratio_min": 1}})


class Keys(unittest.TestCase):
    LINE = ('{"name":"keys/write/16x16","value":60000,"unit":"1/s","reference":"etcd","reference_value":6000,'
            '"ratio":10.00}\n')

    def test_measurements_are_parsed(self):
        self.assertEqual([measurement["value"] for measurement in keys.parse(self.LINE * 2)], [60000, 60000])

    def test_other_output_is_rejected(self):
        for output in ("", "no measurements\n", self.LINE + "{", '{"name":"keys/write/16x16","value":1,"unit":"1/s"}\n'):
            self.assertRaises(Failed, keys.parse, output)

    def test_fsbench_gets_leaders_and_processes(self):
        children = [types.SimpleNamespace(pid=pid) for pid in (11, 12, 13)]
        store = types.SimpleNamespace(
            leader=lambda: 2, address=lambda node: f"http://127.0.0.1:{100 + node}", children=children)
        other = types.SimpleNamespace(leader=lambda: 1, plain=[200, 201, 202], children=children[:2])
        options = types.SimpleNamespace(keys=1000, rounds=2, seconds=0.5)
        self.assertEqual(
            " ".join(keys.arguments("fsbench", store, other, options, "/t")),
            "fsbench keys --filestore http://127.0.0.1:102 --token-file /t --etcd http://127.0.0.1:201 --keys 1000")
        self.assertEqual(
            " ".join(keys.measuring(store, other, options)),
            "--filled --json --half-load --filestore-pids 11,12,13 --etcd-pids 11,12 --shapes 16x16 --rounds 2 --seconds 0.5")

    def test_etcd_is_restarted_between_filling_and_measuring(self):
        steps = []
        store = types.SimpleNamespace(leader=lambda: 0, address=lambda node: "", children=[], token="t")
        other = types.SimpleNamespace(
            leader=lambda: 0, plain=[1], children=[], restart=lambda: steps.append("restart"))
        options = types.SimpleNamespace(keys=1, rounds=1, seconds=1)

        def call(arguments):
            steps.append("fill" if "--fill-only" in arguments else "measure")
            return self.LINE

        with tempfile.TemporaryDirectory() as store.path, mock.patch.object(keys, "call", call):
            self.assertEqual(len(keys.run("fsbench", store, other, options)), 1)
        self.assertEqual(steps, ["fill", "restart", "measure"])

    def test_a_missing_fsbench_is_named(self):
        with mock.patch.dict(os.environ, {"FSBENCH": "/nowhere/fsbench"}):
            self.assertRaisesRegex(Missing, "Cluster/build fsbench", keys.program)

    def test_a_failed_run_yields_no_measurements(self):
        with tempfile.TemporaryDirectory() as directory:
            store = types.SimpleNamespace(
                path=directory, token="secret", leader=lambda: 0, address=lambda node: "", children=[])
            other = types.SimpleNamespace(leader=lambda: 0, plain=[1], children=[])
            options = types.SimpleNamespace(keys=1, rounds=1, seconds=1)
            self.assertRaisesRegex(Failed, "exited with 1", keys.run, "/bin/false", store, other, options)
            self.assertEqual(os.stat(os.path.join(directory, "token")).st_mode & 0o777, 0o600)


class Options(unittest.TestCase):
    def options(self, *arguments):
        parser = argparse.ArgumentParser(exit_on_error=False)
        script.add_arguments(parser)
        options = parser.parse_args(arguments)
        script.resolve(options)
        return options

    def parts(self, *arguments):
        comparison = script.Comparison.__new__(script.Comparison)
        comparison.options = self.options(*arguments)
        return comparison.parts()

    def test_shapes_are_connections_and_streams(self):
        self.assertEqual(script.shapes("1x1,16x32"), [(1, 1), (16, 32)])
        for text in ("", "1", "1x", "x1", "1x1x1", "0x1", "1x101", "1001x1", "1x1,"):
            self.assertRaises(ValueError, script.shapes, text)

    def test_quick_leaves_random_keys_out(self):
        self.assertEqual(self.options().keys, 2_000_000)
        self.assertEqual(self.options("--quick").keys, 0)
        self.assertEqual(self.options("--quick", "--keys", "5").keys, 5)
        self.assertEqual(self.options("--quick", "--only-keys").keys, 2_000_000)

    def test_invalid_options_are_rejected(self):
        for arguments in (("--keys", "-1"), ("--only-keys", "--keys", "0"), ("--seconds", "0"), ("--rounds", "0")):
            done = subprocess.run([sys.executable, ROOT / "Tests/Benchmarks/run", "etcd", *arguments], capture_output=True, text=True, timeout=60, check=False)
            self.assertEqual(done.returncode, 2)
            self.assertRegex(done.stderr, f"error: .*{arguments[0]}")

    def test_thresholds_apply_to_the_requested_parts(self):
        self.assertEqual(self.parts(), ["write/", "read/", "forwarded/", "renew/", "tls/", "keys/", "half-load/"])
        self.assertEqual(self.parts("--no-tls", "--keys", "0"), ["write/", "read/", "forwarded/", "renew/"])
        self.assertEqual(self.parts("--only-watches"), ["watch/"])
        self.assertEqual(self.parts("--only-keys"), ["keys/", "half-load/"])


if __name__ == "__main__":
    unittest.main()
