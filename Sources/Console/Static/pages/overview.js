// Health and problems first, then the load now and in the last day, and the nodes.

import { get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { sum } from "../lib/metrics.js";
import { loadTraffic } from "../lib/traffic.js";
import { Chart } from "../ui/chart.js";
import { icon } from "../ui/icons.js";
import { card, figures, link, loaded, muted, notice } from "../ui/widgets.js";
import { latencyChart, throughputChart } from "./metrics.js";
import { nodeTable } from "./nodes.js";

/** The same list as `fscluster status` shows. */
function listProblems(cluster, warnings, check) {
  const advice = (warnings ?? []).map(({ cause, remedy }) => `${cause} ${remedy}`);
  return [...cluster.limits, ...damageFound(check?.damaged ?? []), ...advice];
}

function damageFound(damaged) {
  if (!damaged.length) return [];
  const { database, table } = damaged[0];
  const place = database ? `${table ? `table ${table} of ` : ""}database ${database}` : "the cluster";
  const count = format.plural(sum(damaged.map(({ problems }) => Number(problems))), "problem");
  return [
    `A check has found ${count} in ${place}${damaged.length > 1 ? " and elsewhere" : ""}. ` +
      "Run `fscluster check` for the rows and the remedies, and again after the repair.",
  ];
}

function describeCheck({ scope, finished, totals }) {
  const found = Number(totals.problems) ? format.plural(totals.problems, "problem") : "no problems";
  const unchecked = Number(totals.unchecked) ? `, ${format.plural(totals.unchecked, "object")} not checked` : "";
  return `Last check: ${scope}, ${format.dateTime(Number(finished) * 1000)} UTC, ${found}${unchecked}.`;
}

function healthBanner({ health, cluster: { value: cluster, error } }, knownProblems, lastCheck) {
  const tolerated = cluster.failures_tolerated;
  const tolerance = tolerated
    ? `The cluster tolerates ${format.plural(tolerated, "node failure")}.`
    : "The cluster cannot tolerate a node failure.";
  const problems = error ? [] : knownProblems;
  const { tone, label } =
    health.tone === "good" && problems.length ? { tone: "warning", label: "Needs attention" } : health;
  // A node that is cut off cannot tell whether the others still serve.
  const outage = cluster.leader
    ? "The cluster cannot serve all requests."
    : `This is the view of ${cluster.node}, which has no quorum. Other nodes may still serve: open the console there.`;
  const summary = [
    tone === "good" && "No problems detected.",
    cluster.health === "down" ? outage : tolerance,
    lastCheck && describeCheck(lastCheck),
  ];
  return h(
    `section.banner.${tone}`,
    {},
    icon(tone),
    h(
      "div",
      {},
      h("h2", {}, label),
      h(
        "p",
        {},
        error
          ? "The state of the cluster is unknown. Open the console on another node."
          : summary.filter(Boolean).join(" "),
      ),
      problems.length > 0 &&
        h(
          "ul.problems",
          { "aria-label": "Problems" },
          problems.map((text) => h("li", {}, text)),
        ),
    ),
  );
}

function keyFigures(nodes, now) {
  const members = nodes.filter((node) => node.member);
  const up = members.filter((node) => node.state === "up");
  const replicas = nodes.flatMap((node) => node.replicas);
  const shards = new Set(replicas.map((replica) => replica.shard));
  const led = new Set(replicas.filter((replica) => replica.role === "leader").map((replica) => replica.shard));
  const total = (pick) => sum(nodes.map(pick));
  const problem = (text) => h("span.problem", {}, text);
  return figures([
    [
      "Nodes up",
      `${up.length} of ${members.length}`,
      up.length < members.length ? problem(`${members.length - up.length} not serving`) : "All serving",
    ],
    [
      "Shards",
      format.integer(shards.size),
      led.size < shards.size
        ? problem(`${shards.size - led.size} without a leader`)
        : format.plural(replicas.length, "replica"),
    ],
    [
      "Data on disk",
      format.bytes(total((node) => node.disk?.data_bytes)),
      `${format.bytes(now.diskAvailable)} available`,
    ],
    [
      "Memory",
      format.bytes(total((node) => node.memory?.resident_bytes)),
      `of ${format.bytes(total((node) => node.memory?.budget_bytes))}`,
    ],
    ["SQL statements", format.rate(now.statements), `${format.rate(now.writeStatements)} are writes`],
    ["Connections", format.integer(now.connections), "Open on all nodes"],
  ]);
}

/** Returns a function that shows the throughput and the latency of a history. */
function chartRow(name, period) {
  const charts = [throughputChart, latencyChart].map((one) => new Chart({ ...one, title: `${one.title}, ${period}` }));
  return (history) =>
    h(
      `div.columns.${name}`,
      {},
      charts.map((chart) => chart.view(history)),
    );
}

function lastDay(monitor, load) {
  const traffic = load(async () => loadTraffic(await monitor.respondingNodes()), 60_000);
  const charts = chartRow("last-day", "last 24 hours");
  const explanation = ({ intervalMs }) =>
    `Each point covers the preceding ${format.milliseconds(intervalMs)}. A gap in the throughput was not recorded. ` +
    "In shaded intervals, the requests to some nodes were not counted.";
  return () => {
    const { value, error } = traffic;
    if (!value) return error && notice("info", `The last 24 hours cannot be shown. ${error.message}`);
    if (value.samples.length) return [charts(value), muted(explanation(value))];
    const wait = format.milliseconds(value.intervalMs);
    return notice("info", `The charts of the last 24 hours appear after their first interval, within ${wait}.`);
  };
}

export function overviewPage({ monitor, load }) {
  const workload = load(() => get("/v1/warnings"), 5000);
  const warnings = () => (workload.error ? null : workload.value?.warnings);
  const check = load(() => get("/v1/check"), 30000);
  const [live, day] = [chartRow("live", "live"), lastDay(monitor, load)];
  const table = nodeTable(monitor);
  const view = () =>
    loaded([monitor.cluster, monitor.nodes], (cluster, nodes) => [
      healthBanner(monitor, listProblems(cluster, warnings(), check.value), check.value?.last),
      keyFigures(nodes, monitor.history.latest()),
      monitor.history.samples.length > 0 && live(monitor.history),
      day(),
      card({ title: "Nodes", flush: true, actions: link("Shard map", "shards") }, table.view(nodes)),
    ]);
  return { view };
}
