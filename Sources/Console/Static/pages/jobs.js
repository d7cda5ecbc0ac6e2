// Splits, merges, moves, leadership transfers, drains and online rewrites.

import { get, query, request } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { confirmAndPerform } from "../ui/dialog.js";
import { Table } from "../ui/table.js";
import { badge, card, link, loaded, notice } from "../ui/widgets.js";

const tones = { done: "good", cancelled: "neutral", cancelling: "warning", paused: "warning", failed: "bad" };

const stateColumn = {
  title: "State",
  value: (job) => job.state,
  cell: ({ state }) => badge({ tone: tones[state] ?? "info", label: format.capitalized(state) }),
};

/** Jobs from before cluster version 4 have no times. */
const timeColumn = (title, member) => ({
  title: `${title} (UTC)`,
  value: (job) => job[member] && Date.parse(job[member]),
  cell: (job) => format.dateTime(job[member]),
});

const durationColumn = {
  title: "Took",
  value: ({ started_at: start, finished_at: end }) => start && end && Math.max(0, Date.parse(end) - Date.parse(start)),
  format: format.milliseconds,
};

const columns = [
  { title: "Job", value: (job) => job.id },
  { title: "Kind", value: (job) => format.capitalized(job.kind) },
  stateColumn,
  {
    title: "Shards",
    value: (job) => job.shards.join(),
    cell: (job) => job.shards.map((id, index) => [index > 0 && ", ", link(id, "shards", id)]),
  },
  { title: "Nodes", value: (job) => job.nodes.join(), cell: (job) => job.nodes.map((id) => h("span.chip", {}, id)) },
  { title: "Reason", value: (job) => job.reason, class: "wrap" },
];

const rewriteQuery = `select id, database::text, description, state, phase, pause_reason, waiting_for, rows_copied,
  rows_compared, started_at, finished_at, error from pg_catalog.fs_all_rewrites`;

const rewriteName = (job) => `${job.database}/${job.id}`;

function rewriteProgress({ state, phase, rows_copied: copied, rows_compared: compared }) {
  const rows = format.plural(copied, "row");
  if (state === "done") return `${rows} copied`;
  if (phase === "copy") return `Copy: ${rows}`;
  return phase === "compare" ? `Compare: ${format.integer(compared)} of ${rows}` : format.capitalized(phase);
}

function rewriteDetail(job) {
  if (job.pause_reason === "request") return "Paused on request";
  return job.error ?? (job.waiting_for ? `Waiting for ${job.waiting_for}` : "");
}

/** Returns a view of the online rewrites that the user may manage. It is empty while there are none. */
function rewriteList(load) {
  const list = load(() => query(rewriteQuery), 2000);
  const cancel = (job) =>
    confirmAndPerform(
      `Cancel job ${rewriteName(job)}?`,
      h("p", {}, `${format.capitalized(job.description)}. The tables stay as they were, and the copy is removed.`),
      "Cancel job",
      () => query("call pg_catalog.fs_cancel_rewrite($1, false)", [job.id], job.database).then(() => list.refresh()),
    );
  const cancelButton = (job) =>
    ["queued", "running", "paused"].includes(job.state) &&
    h("button.button.small", { "aria-label": `Cancel job ${rewriteName(job)}`, onclick: () => cancel(job) }, "Cancel");
  const table = new Table({
    key: rewriteName,
    sortBy: "Started (UTC)",
    descending: true,
    label: "Rewrites",
    pageSize: 10,
    columns: [
      { title: "Job", value: rewriteName },
      { title: "Request", value: (job) => job.description, class: "wrap" },
      stateColumn,
      { title: "Progress", value: rewriteProgress },
      timeColumn("Started", "started_at"),
      timeColumn("Finished", "finished_at"),
      { title: "Detail", value: rewriteDetail, class: "wrap" },
      { title: "Action", cell: cancelButton },
    ],
  });
  return () =>
    list.value?.length > 0 && loaded([list], (jobs) => card({ title: "Rewrites", flush: true }, table.view(jobs)));
}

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
  const rewrites = rewriteList(load);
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
    empty: "No shard job, such as a split, a move or a drain, is running.",
    columns: [
      ...columns,
      timeColumn("Started", "started_at"),
      { title: "Waiting for", value: (job) => job.waits_for, class: "wrap" },
      { title: "Action", cell: cancelButton },
    ],
  });
  const finished = new Table({
    ...shared,
    label: "Finished jobs",
    empty: "No shard job has finished yet.",
    columns: [...columns, timeColumn("Finished", "finished_at"), durationColumn],
    pageSize: 20,
  });
  const view = () =>
    loaded([jobs, events], (current, past) => [
      balanceNotice(current),
      rewrites(),
      card({ title: "Running shard jobs", flush: true }, running.view(current.jobs)),
      card({ title: "Finished shard jobs", flush: true, actions: finished.filterBox() }, finished.view(past.events)),
    ]);
  return { view };
}
