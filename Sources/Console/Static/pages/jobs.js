// Splits, merges, moves, leadership transfers and drains.

import { get, request } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { confirmAndPerform } from "../ui/dialog.js";
import { Table } from "../ui/table.js";
import { badge, card, link, loaded, notice } from "../ui/widgets.js";

const tones = { done: "good", cancelled: "neutral", cancelling: "warning" };

const columns = [
  { title: "Job", value: (job) => job.id },
  { title: "Kind", value: (job) => format.capitalized(job.kind) },
  {
    title: "State",
    value: (job) => job.state,
    cell: ({ state }) => badge({ tone: tones[state] ?? "info", label: format.capitalized(state) }),
  },
  {
    title: "Shards",
    value: (job) => job.shards.join(),
    cell: (job) => job.shards.map((id, index) => [index > 0 && ", ", link(id, "shards", id)]),
  },
  { title: "Nodes", value: (job) => job.nodes.join(), cell: (job) => job.nodes.map((id) => h("span.chip", {}, id)) },
  { title: "Reason", value: (job) => job.reason, class: "wrap" },
];

function balanceNotice({ balanced, passed_over: skipped }) {
  if (skipped.length) {
    return notice(
      "warning",
      `The scheduler skips ${skipped.map(({ node, state }) => `${node} (${state})`).join(", ")}.`,
    );
  }
  return balanced
    ? notice("good", "No replica or leader needs to move.")
    : notice("info", "The cluster is rebalancing.");
}

export function jobsPage({ load }) {
  const jobs = load(() => get("/v1/jobs"), 2000);
  const events = load(() => get("/v1/events"), 4000);
  const cancel = (job) =>
    confirmAndPerform(
      `Cancel job ${job.id}?`,
      h("p", {}, `${format.capitalized(job.kind)}: ${job.reason}`),
      "Cancel job",
      async () => {
        await request("DELETE", `/v1/jobs/${job.id}`);
        await Promise.all([jobs.refresh(), events.refresh()]);
      },
    );
  const cancelButton = (job) =>
    h("button.button.small", { "aria-label": `Cancel job ${job.id}`, onclick: () => cancel(job) }, "Cancel");
  const shared = { key: (job) => job.id, sortBy: "Job", descending: true };
  const running = new Table({
    ...shared,
    label: "Running jobs",
    empty: "No jobs are running.",
    columns: [
      ...columns,
      { title: "Waiting for", value: (job) => job.waits_for, class: "wrap" },
      { title: "Action", cell: cancelButton },
    ],
  });
  const finished = new Table({
    ...shared,
    label: "Finished jobs",
    empty: "No job has finished yet.",
    columns,
    pageSize: 20,
  });
  const view = () =>
    loaded([jobs, events], (current, past) => [
      balanceNotice(current),
      card({ title: "Running", flush: true }, running.view(current.jobs)),
      card({ title: "Finished", flush: true, actions: finished.filterBox() }, finished.view(past.events)),
    ]);
  return { view };
}
