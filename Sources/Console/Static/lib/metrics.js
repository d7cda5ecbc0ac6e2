// The recent history of every node's Prometheus metrics. It starts when the user signs in, and is kept in memory.

import { requestText } from "./api.js";

const historyMs = 10 * 60_000;

export const sum = (values) => values.reduce((total, value) => total + Number(value ?? 0), 0);

/** Returns a map from a name without `filestore_` to its `{ labels, value }`. Metrics of single shards are skipped. */
function parse(text) {
  const metrics = new Map();
  for (const [, name, labels = "", value] of text.matchAll(/^filestore_(\w+)(?:\{(?!shard=)(.*)\})? (\S+)$/gm)) {
    if (!metrics.has(name)) metrics.set(name, []);
    metrics.get(name).push({ labels, value: Number(value) });
  }
  return metrics;
}

/** Two consecutive readings of one node. `labels`, where given, is a pattern that selects series. */
class Interval {
  constructor(before, after) {
    Object.assign(this, { before, after });
    this.seconds = before ? this.gauge("uptime_seconds") - Interval.#total(before, "uptime_seconds") : 0;
  }

  static #select(metrics, name, labels) {
    return (metrics.get(name) ?? []).filter((series) => !labels || labels.test(series.labels));
  }

  static #total(metrics, name, labels) {
    return sum(Interval.#select(metrics, name, labels).map((series) => series.value));
  }

  /** False for a node's first reading, and after a restart has reset its counters. */
  get hasRates() {
    return this.seconds > 0;
  }

  gauge(name) {
    return Interval.#total(this.after, name);
  }

  /** The increase of a counter per second. */
  rate(name, labels) {
    const increase = Interval.#total(this.after, name, labels) - Interval.#total(this.before, name, labels);
    return Math.max(0, increase) / this.seconds;
  }

  /** Adds the increase of a histogram's cumulative buckets to `counts`, a map by upper bound. */
  addBuckets(counts, name, labels) {
    for (const [metrics, sign] of [
      [this.after, 1],
      [this.before, -1],
    ]) {
      for (const series of Interval.#select(metrics, `${name}_bucket`, labels)) {
        const bound = Number(series.labels.match(/le="(.*?)"/)[1].replace("+Inf", "Infinity"));
        counts.set(bound, (counts.get(bound) ?? 0) + sign * series.value);
      }
    }
  }
}

/** Interpolates within a bucket, like Prometheus's `histogram_quantile`. Returns null without observations. */
function quantile(fraction, counts) {
  const rank = fraction * counts.get(Infinity);
  if (!(rank > 0)) return null;
  let [lower, below] = [0, 0];
  for (const [bound, count] of [...counts].sort((a, b) => a[0] - b[0])) {
    if (bound === Infinity) break;
    if (count >= rank) return lower + ((bound - lower) * (rank - below)) / (count - below);
    [lower, below] = [bound, count];
  }
  return lower;
}

// Each measure computes one number from the intervals of one node or of all nodes.
const gauge = (name) => (intervals) => sum(intervals.map((one) => one.gauge(name)));
const withRates = (measure) => (intervals) => {
  const usable = intervals.filter((one) => one.hasRates);
  return usable.length ? measure(usable) : null;
};
const rate = (name, labels) => withRates((intervals) => sum(intervals.map((one) => one.rate(name, labels))));
const latency = (fraction, name, labels) =>
  withRates((intervals) => {
    const counts = new Map();
    for (const one of intervals) one.addBuckets(counts, name, labels);
    return quantile(fraction, counts);
  });

const reads = /kind="(read|scan)"/;
const writes = /kind="(write|batch)"/;

const measures = {
  reads: rate("http_request_seconds_count", reads),
  writes: rate("http_request_seconds_count", writes),
  readP50: latency(0.5, "http_request_seconds", reads),
  readP99: latency(0.99, "http_request_seconds", reads),
  writeP50: latency(0.5, "http_request_seconds", writes),
  writeP99: latency(0.99, "http_request_seconds", writes),
  statements: rate("sql_statement_seconds_count"),
  writeStatements: rate("sql_write_statements_total"),
  statementP50: latency(0.5, "sql_statement_seconds"),
  statementP99: latency(0.99, "sql_statement_seconds"),
  commits: rate("transactions_committed_total"),
  aborts: rate("transactions_aborted_total"),
  lockWaits: rate("lock_waits_total"),
  clientErrors: rate("http_responses_total", /class="4xx"/),
  serverErrors: rate("http_responses_total", /class="5xx"/),
  logWriteP99: latency(0.99, "journal_write_seconds"),
  cpu: rate("process_cpu_seconds_total"),
  received: rate("received_bytes_total"),
  sent: rate("sent_bytes_total"),
  memory: gauge("process_resident_memory_bytes"),
  connections: gauge("connections"),
  diskAvailable: gauge("disk_available_bytes"),
  uptime: gauge("uptime_seconds"),
  replicationLag: (intervals) => Math.max(...intervals.map((one) => one.gauge("replication_lag_seconds"))),
};

function measure(intervals) {
  if (!intervals.length) return {};
  return Object.fromEntries(Object.entries(measures).map(([name, compute]) => [name, compute(intervals)]));
}

export class MetricHistory {
  /** `{ time, cluster, nodes }`, oldest first. `cluster` has the overall measures, and `nodes` those by node id. */
  samples = [];
  /** Samples that are further apart, as after the tab was hidden, are not connected in a chart. */
  gapMs = 20_000;
  #readings = new Map();

  /** The time that a chart spans. The first sample has no rates. */
  get spanMs() {
    const first = this.samples[1] ?? this.samples[0];
    return Math.min(historyMs, Math.max(30_000, this.samples.at(-1).time - first.time));
  }

  /** Reads the metrics of these nodes. A node that does not respond leaves a gap. Throws if none responds. */
  async sample(nodes) {
    const read = (id) => requestText("GET", `/v1/nodes/${encodeURIComponent(id)}/metrics`);
    const results = await Promise.allSettled(nodes.map(read));
    const intervals = new Map();
    results.forEach(({ status, value }, index) => {
      if (status === "fulfilled")
        intervals.set(nodes[index], new Interval(this.#readings.get(nodes[index]), parse(value)));
    });
    this.#readings = new Map([...intervals].map(([id, interval]) => [id, interval.after]));
    const time = Date.now();
    this.samples = this.samples.filter((sample) => sample.time > time - historyMs);
    this.samples.push({
      time,
      cluster: measure([...intervals.values()]),
      nodes: new Map([...intervals].map(([id, interval]) => [id, measure([interval])])),
    });
    if (results.length && !intervals.size) throw results[0].reason;
    return this;
  }

  /** The latest measures of a node, or of the cluster. */
  latest(node = null) {
    return measuresOf(this.samples.at(-1), node);
  }
}

export const measuresOf = (sample, node) => (node ? sample?.nodes.get(node) : sample?.cluster) ?? {};
