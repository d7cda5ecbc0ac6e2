// Live charts of the cluster or of one node.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { Chart } from "../ui/chart.js";
import { dropdown, loaded, muted } from "../ui/widgets.js";

const perSecond = { unit: format.rate, floor: 4 };
const duration = { unit: format.seconds, floor: 0.001 };

/** SQL, and the reads and the writes of the row API, have the same color in every chart. */
const requestSeries = (statements, reads, writes) => [
  ["SQL statements", statements, 0],
  ["Row API reads", reads, 2],
  ["Row API writes", writes, 3],
];

export const throughputChart = {
  title: "Throughput",
  series: requestSeries("statements", "reads", "writes").toSpliced(1, 0, ["SQL writes", "writeStatements", 1]),
  ...perSecond,
};

export const latencyChart = {
  title: "Latency, 99th percentile",
  series: requestSeries("statementP99", "readP99", "writeP99"),
  ...duration,
};

const allCharts = [
  throughputChart,
  latencyChart,
  {
    title: "Transactions",
    series: [
      ["Commits", "commits"],
      ["Aborts", "aborts"],
      ["Lock waits", "lockWaits"],
    ],
    ...perSecond,
  },
  { title: "Latency, median", series: requestSeries("statementP50", "readP50", "writeP50"), ...duration },
  {
    title: "HTTP errors",
    series: [
      ["Status 4xx", "clientErrors"],
      ["Status 5xx", "serverErrors"],
    ],
    ...perSecond,
  },
  { title: "Log write latency, 99th percentile", perNode: "logWriteP99", ...duration },
  { title: "CPU, in percent of one core", perNode: "cpu", unit: format.percent, floor: 0.04 },
  { title: "Resident memory", perNode: "memory", unit: format.bytes, floor: 1024 },
  {
    title: "Network traffic per second",
    series: [
      ["Received", "received"],
      ["Sent", "sent"],
    ],
    unit: format.bytes,
    floor: 4096,
  },
  { title: "Connections", perNode: "connections", unit: format.compact, floor: 4 },
];

/** Returns a function that shows all charts for a node, or for the cluster if the node is null. */
export function chartGrid(monitor) {
  const charts = allCharts.map((options) => new Chart(options));
  return (node) =>
    loaded([monitor.metrics], (history) =>
      h(
        "div.columns",
        {},
        charts.map((chart) => chart.view(history, node)),
      ),
    );
}

export function metricsPage({ monitor }) {
  const grid = chartGrid(monitor);
  let selected = "";
  const view = () =>
    loaded([monitor.nodes], (nodes) => [
      h(
        "div.toolbar",
        {},
        dropdown("Node", [["", "All nodes"], ...nodes.map(({ id }) => [id, id])], selected, (id) => (selected = id)),
        muted("Up to 10 minutes since you opened the console. Times are in UTC."),
      ),
      grid(selected || null),
    ]);
  return { view };
}
