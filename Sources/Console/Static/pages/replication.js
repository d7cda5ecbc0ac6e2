// The link to another datacenter (Docs/Operating/Standby.md).

import { get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { Chart } from "../ui/chart.js";
import { badge, card, emptyState, facts, loaded, muted, notice } from "../ui/widgets.js";

const states = {
  primary: ["good", "This cluster accepts writes. The standby's console shows the lag."],
  fenced: ["warning", "This cluster has stopped accepting writes for a switchover."],
  deposed: ["bad", "The standby was promoted. Fail back with `fscluster dc link`."],
  copying: ["info", "This cluster has no complete copy yet, and cannot be promoted."],
  following: ["good", "This cluster follows the primary and serves reads."],
  paused: ["warning", "Replication is paused. Continue it with `fscluster dc resume`."],
  switching: ["info", "This cluster is becoming the primary."],
  promoting: ["info", "This cluster is becoming the primary."],
  reverting: ["warning", "This cluster is undoing the writes that the new primary lacks."],
};

const failoverTones = { starting: "info", ready: "good", degraded: "warning", stopping: "info" };

function notLinked() {
  const commands = `TOKEN=$(fscluster dc token --directory east)
fscluster dc link --directory west --primary HOST:PORT --token "$TOKEN"`;
  const advice = h(
    "p",
    {},
    "A standby is a second cluster that follows this one and can take over. To link an empty cluster:",
  );
  return card({}, emptyState("replication", "This cluster has no standby", advice, h("pre.code", {}, commands)));
}

function diagram(link, cluster, nodes) {
  const site = (name, addresses) => (role) =>
    h(
      "div.site",
      {},
      muted(role),
      h("strong", {}, name),
      addresses.map((address) => h("code", {}, format.hostAndPort(address))),
    );
  const own = site(
    `${cluster.name} (this cluster)`,
    nodes.map((node) => node.address),
  );
  const other = site(`Cluster ${link.peer.slice(0, 8)}`, link.peer_endpoints);
  const [primary, standby] = link.role === "primary" && link.state !== "deposed" ? [own, other] : [other, own];
  const state = badge({ tone: link.problem ? "bad" : states[link.state][0], label: format.capitalized(link.state) });
  const lag = muted(link.lag_ms === undefined ? "Asynchronous" : `${format.milliseconds(link.lag_ms)} behind`);
  const arrow = h("div.link", {}, state, h("span.arrow", {}), lag);
  return h(
    "div.sites",
    {},
    primary("Primary"),
    arrow,
    standby(link.state === "deposed" ? "Former primary" : "Standby"),
  );
}

function details(link) {
  return facts([
    ["State", states[link.state][1].split("`").map((part, index) => (index % 2 ? h("code", {}, part) : part))],
    ["Other cluster", h("code", {}, link.peer)],
    link.replicated_time && ["Replicated up to", `${format.dateTime(link.replicated_time)} UTC`],
    link.replicated_timestamp && ["Timestamp", h("code", {}, link.replicated_timestamp)],
    link.lag_bytes !== undefined && ["Backlog", format.bytes(link.lag_bytes)],
    link.copied_rows !== undefined && ["Rows copied", format.integer(link.copied_rows)],
    link.handover_time && ["Last change of roles", `${format.dateTime(link.handover_time)} UTC`],
  ]);
}

function failoverDetails({ failover, sequence_margin: margin }) {
  const skipped = margin !== undefined && ["Sequences skip", `up to ${format.integer(margin)} values in a promotion`];
  if (!failover) {
    return facts([["Mode", ["Manual. ", h("code", {}, "fscluster dc witness"), " makes it automatic."]], skipped]);
  }
  return facts([
    ["Mode", "Automatic"],
    ["State", badge({ tone: failoverTones[failover.state], label: format.capitalized(failover.state) })],
    ["Witness", h("code", {}, failover.witness_endpoints.map((address) => format.hostAndPort(address)).join(", "))],
    ["Max data loss", `${format.milliseconds(failover.max_data_loss_ms)}, plus one lease`],
    failover.lease_ms !== undefined && ["Lease", failover.lease_ms > 0 ? "Valid" : "Expired"],
    skipped,
  ]);
}

export function replicationPage({ monitor, load }) {
  const state = load(() => get("/v1/replication"), 2000);
  const chart = new Chart({
    title: "Replication lag",
    series: [["Lag", "replicationLag"]],
    unit: format.seconds,
    floor: 1,
  });
  const linked = (link, cluster, nodes) => [
    link.problem && notice("bad", h("strong", {}, "The link is not working: "), link.problem),
    link.failover?.lease_ms === 0 &&
      notice("bad", h("strong", {}, "The lease has expired: "), "this cluster rejects reads and writes."),
    link.failover?.problem && notice("warning", h("strong", {}, "Failover is degraded: "), link.failover.problem),
    card({}, diagram(link, cluster, nodes)),
    h(
      "div.columns",
      {},
      card({ title: "Link" }, details(link)),
      card({ title: "Failover" }, failoverDetails(link)),
      link.role === "standby" && monitor.history.samples.length > 0 && chart.view(monitor.history),
    ),
  ];
  const content = (link, cluster, nodes) => (link.peer ? linked(link, cluster, nodes) : notLinked());
  return { view: () => loaded([state, monitor.cluster, monitor.nodes], content) };
}
