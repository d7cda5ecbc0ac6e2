// The cluster's traffic in the last day (Docs/Decisions/0392). Every node records all of it, except while that node is
// down or cut off. The copies are merged here, so that they fill each other's gaps.

import { getFromNodes } from "./api.js";
import * as format from "./format.js";

/** The charts span at least this many intervals. */
const intervalsMin = 12;

/** The same names and units as the measures of metrics.js. */
function measures(sample) {
  const rate = (count) => (1000 * count) / Math.max(1, sample.duration_ms);
  const seconds = (microseconds) => (microseconds ? microseconds / 1e6 : null);
  return {
    statements: rate(sample.sql_statements),
    writeStatements: rate(sample.sql_writes),
    reads: rate(sample.row_reads),
    writes: rate(sample.row_writes),
    statementP99: seconds(sample.sql_p99_us),
    readP99: seconds(sample.row_read_p99_us),
    writeP99: seconds(sample.row_write_p99_us),
  };
}

/** Returns a map from the start of each interval to the sample that covers the most of it. */
function bestSamples(copies) {
  const coverage = (sample) => sample.nodes * sample.duration_ms;
  const samples = copies.flatMap((copy) => copy.samples).sort((a, b) => coverage(a) - coverage(b));
  return new Map(samples.map((sample) => [sample.start, sample]));
}

/** Merges responses of `GET /v1/nodes/{node}/traffic` into a history for `Chart`. It has no samples if they have none. */
function merge(copies) {
  // One node's wrong clock must not move the charts.
  const median = copies.toSorted((a, b) => a.end - b.end)[Math.floor(copies.length / 2)];
  const { end, intervals, interval_seconds: length } = median;
  const best = bestSamples(copies);
  const starts = Array.from({ length: intervals }, (_, index) => end - (intervals - index) * length);
  const first = starts.findIndex((start) => best.has(start));
  const shown = first < 0 ? [] : starts.slice(Math.min(first, intervals - intervalsMin));
  const samples = shown.map((start) => {
    const sample = best.get(start);
    const missing = sample?.missing_nodes > 0 && `${format.plural(sample.missing_nodes, "node")} not counted`;
    return {
      time: 1000 * (start + length),
      cluster: sample && measures(sample),
      isIncomplete: Boolean(missing),
      note: sample ? missing : "not recorded",
    };
  });
  const intervalMs = 1000 * length;
  return { samples, intervalMs, spanMs: intervalMs * (samples.length - 1), gapMs: intervalMs };
}

/** Reads the copies of these nodes. Throws if none responds. */
export async function loadTraffic(nodes) {
  const { answers } = await getFromNodes(nodes, "traffic");
  return merge(answers.map(({ value }) => value));
}
