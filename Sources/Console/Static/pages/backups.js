// What the cluster retains for backups, and the results that it has recorded (Docs/Operating/Backup.md).
// Only `fscluster` reads the backups themselves.

import { get, request } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { confirmAndPerform } from "../ui/dialog.js";
import { Table } from "../ui/table.js";
import { badge, card, emptyState, figures, loaded, muted, notice } from "../ui/widgets.js";

const isBackup = ({ name }) => name.startsWith("backup-");

/** A warning about a backup names its bookmark. */
const isAbout = (warning, { name }) => warning.cause.split(/[\s(),.]+/).includes(name);

function problemState(warnings) {
  if (warnings.some(({ kind }) => kind === "lost-consumer")) return { tone: "bad", label: "Has a gap" };
  if (warnings.some(({ kind }) => kind === "failed-backup")) return { tone: "bad", label: "Failed" };
  return { tone: "warning", label: "Falling behind" };
}

/** A backup is good once it has been read (Docs/Decisions/0315). */
const readingKinds = ["verification", "rehearsal"];

function state(warnings, results) {
  if (warnings.length) return problemState(warnings);
  if (latest(results, readingKinds)) return { tone: "good", label: "Verified" };
  return results.length ? { tone: "warning", label: "Not verified" } : { tone: "neutral", label: "No result recorded" };
}

const warningNotice = (warning) => notice(problemState([warning]).tone, `${warning.cause} ${warning.remedy}`);

function noBackups() {
  const advice = h("p", {}, "The cluster retains no changes for a backup. To take one now, and then every minute:");
  const command = h("pre.code", {}, "fscluster backup create /srv/backups --follow");
  return card({}, emptyState("backups", "No backups are being taken", advice, command));
}

/** The latest point that a run of one of these kinds has covered, in milliseconds since 1970, or null. */
function latest(results, kinds) {
  const times = results.filter(({ kind, time }) => time && kinds.includes(kind)).map(({ time }) => Number(time));
  return times.length ? Math.max(...times) / 1e3 : null;
}

const age = (time) => `${format.seconds(Math.max(1, Math.round((Date.now() - time) / 1e3)))} ago`;

const twoLines = (first, second) => [h("div", {}, first), muted(second)];

function timeFigure(label, time, advice) {
  return time ? [label, age(time), `${format.dateTime(time)} UTC`] : [label, "None", advice];
}

const snapshotColumns = [
  { title: "Snapshot", value: (pin) => pin.snapshot },
  { title: "User", value: (pin) => pin.owner },
  { title: "Age", value: (pin) => pin.age_seconds, format: format.seconds },
  { title: "Expires in", value: (pin) => pin.expires_in_seconds, format: format.seconds },
];

export function backupsPage({ load }) {
  const listing = load(() => get("/v1/bookmarks"), 5000);
  const pins = load(() => get("/v1/snapshots"), 5000);
  const workload = load(() => get("/v1/warnings"), 5000);
  const recorded = load(() => get("/v1/tables/fs_settings/rows?start=backup_&end=backupa&limit=1000"), 5000);
  const results = () => recorded.value.rows.map((row) => row.value);
  const resultsOf = ({ name }) => results().filter(({ bookmark }) => bookmark === name);
  const destinationOf = (backup) => resultsOf(backup).find((result) => result.destination)?.destination;
  const timeColumn = (title, kinds) => {
    const value = (backup) => latest(resultsOf(backup), kinds);
    const cell = (backup) => value(backup) && twoLines(format.dateTime(value(backup)), age(value(backup)));
    return { title: `${title} (UTC)`, value, cell };
  };
  const warningsOf = (backup) => workload.value.warnings.filter((warning) => isAbout(warning, backup));
  const release = (backup) =>
    confirmAndPerform(
      `Stop retaining changes for ${destinationOf(backup) ?? backup.name}?`,
      h("p", {}, "The existing backups remain. The next backup to that destination must be a full one."),
      "Drop bookmark",
      () => request("DELETE", `/v1/bookmarks/${encodeURIComponent(backup.name)}`).then(() => listing.refresh()),
    );
  const destinations = new Table({
    label: "Destinations",
    key: (backup) => backup.name,
    sortBy: "Destination",
    columns: [
      {
        title: "Destination",
        class: "wrap",
        value: (backup) => destinationOf(backup) ?? backup.name,
        cell: (backup) => twoLines(destinationOf(backup) ?? "Not recorded", `Bookmark ${backup.name}`),
      },
      { title: "State", cell: (backup) => badge(state(warningsOf(backup), resultsOf(backup))) },
      timeColumn("Newest", ["backup"]),
      timeColumn("Last good", readingKinds),
      timeColumn("Last rehearsed", ["rehearsal"]),
      { title: "User", value: (backup) => backup.owner },
      {
        title: "Action",
        cell: (backup) =>
          h("button.button.small", { "aria-label": `Drop ${backup.name}`, onclick: () => release(backup) }, "Drop"),
      },
    ],
  });
  const snapshots = new Table({
    label: "Pinned snapshots",
    key: (pin) => pin.snapshot,
    empty: "No full backup or export is running.",
    columns: snapshotColumns,
  });
  const view = () =>
    loaded([listing, pins, workload, recorded], ({ bookmarks, retained_bytes: retained }, pinned) => {
      const backups = bookmarks.filter(isBackup);
      if (!backups.length) return noBackups();
      return [
        backups.flatMap(warningsOf).map(warningNotice),
        figures([
          timeFigure("Newest backup", latest(results(), ["backup"]), "No result has been recorded"),
          timeFigure("Last good backup", latest(results(), readingKinds), "Run fscluster backup verify"),
          ["Retained changes", format.bytes(retained), "For all consumers, on one node"],
          ["Pinned snapshots", format.integer(pinned.snapshots.length), "A running full backup has one"],
        ]),
        card({ title: "Destinations", flush: true }, destinations.view(backups)),
        card({ title: "Pinned snapshots", flush: true }, snapshots.view(pinned.snapshots)),
        card(
          { title: "Restore" },
          h("p", {}, "The destination has the list of the backups, and the periods that can be restored."),
          h("pre.code", {}, "fscluster backup list DESTINATION\nfscluster restore DESTINATION --table NAME"),
        ),
      ];
    });
  return { view };
}
