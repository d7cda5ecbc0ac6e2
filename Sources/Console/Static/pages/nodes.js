// The list of nodes, and the details of one.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { Table } from "../ui/table.js";
import { badge, card, facts, link, loaded, meter, muted, notice } from "../ui/widgets.js";
import { chartGrid } from "./metrics.js";

function stateBadge({ state, member }) {
  if (state === "up" && member !== "voter")
    return badge({ tone: "info", label: format.capitalized(member ?? "not a member") });
  return badge({
    tone: { up: "good", draining: "warning", relayed: "warning" }[state] ?? "bad",
    label: format.capitalized(state),
  });
}

/** A node that is down reports no replicas, which does not mean that it has none. */
const countReplicas = (node, matches) => (node.state === "down" ? null : node.replicas.filter(matches).length);
const isLeader = (replica) => replica.role === "leader";

const zoneOf = ({ datacenter, zone }) => (datacenter && datacenter !== "default" ? `${datacenter}/${zone}` : zone);

function memoryMeter({ memory }) {
  return memory && meter(memory.resident_bytes / memory.budget_bytes, format.bytes(memory.resident_bytes));
}

export function nodeTable(monitor) {
  const now = (node) => monitor.history.latest(node.id);
  return new Table({
    label: "Nodes",
    key: (node) => node.id,
    sortBy: "Node",
    columns: [
      { title: "Node", value: (node) => node.id, cell: (node) => link(node.id, "nodes", node.id) },
      { title: "State", value: (node) => node.state, cell: stateBadge },
      { title: "Address", value: (node) => format.hostAndPort(node.address) },
      { title: "Zone", value: zoneOf },
      { title: "Version", value: (node) => node.version },
      { title: "Uptime", value: (node) => now(node).uptime, format: format.seconds },
      { title: "Replicas", value: (node) => countReplicas(node, () => true), format: format.integer },
      { title: "Leaders", value: (node) => countReplicas(node, isLeader), format: format.integer },
      { title: "CPU", value: (node) => now(node).cpu, format: format.percent },
      { title: "Data", value: (node) => node.disk?.data_bytes, format: format.bytes },
      { title: "Free disk", value: (node) => now(node).diskAvailable, format: format.bytes },
      { title: "Memory", value: (node) => node.memory?.resident_bytes, format: format.bytes, cell: memoryMeter },
    ],
  });
}

function scrubText({ state, percent, finished_seconds_ago: age }) {
  if (state === "running") return `Running, ${percent}% done`;
  return state === "off" ? "Off" : age === null ? "Waiting" : `Finished ${format.seconds(age)} ago`;
}

function nodeFacts(node, now) {
  const { disk, memory, scrub } = node;
  const process = facts([
    ["State", stateBadge(node)],
    ["Address", format.hostAndPort(node.address)],
    ["Zone", zoneOf(node) ?? format.missing],
    ["Version", node.version ?? format.missing],
    ["Uptime", format.seconds(now.uptime)],
    memory && ["Memory", [format.bytes(memory.resident_bytes), muted(` of ${format.bytes(memory.budget_bytes)}`)]],
    node.state !== "down" && ["Replicas", [node.replicas.length, muted(`, leads ${countReplicas(node, isLeader)}`)]],
  ]);
  const storage = facts([
    ["Data", format.bytes(disk?.data_bytes)],
    ["Log", format.bytes(disk?.log_bytes)],
    ["Garbage", format.bytes(disk?.garbage_bytes)],
    ["Free disk", format.bytes(now.diskAvailable)],
    scrub && ["Scrub", scrubText(scrub)],
    scrub && ["Damaged pages", `${scrub.damage_found} found, ${scrub.damage_rewritten} rewritten`],
  ]);
  return h("div.columns", {}, card({ title: "Process" }, process), card({ title: "Storage" }, storage));
}

function nodePage(monitor, id) {
  const grid = chartGrid(monitor);
  const view = () =>
    loaded([monitor.nodes], (nodes) => {
      const node = nodes.find((one) => one.id === id);
      return node
        ? [nodeFacts(node, monitor.history.latest(id)), grid(id)]
        : notice("warning", "This node does not exist.");
    });
  return { title: `Node ${id}`, view };
}

export function nodesPage({ monitor, parameters: [id] }) {
  if (id) return nodePage(monitor, id);
  const table = nodeTable(monitor);
  const list = (nodes) =>
    card({ title: format.plural(nodes.length, "node"), flush: true, actions: table.filterBox() }, table.view(nodes));
  return { view: () => loaded([monitor.nodes], list) };
}
