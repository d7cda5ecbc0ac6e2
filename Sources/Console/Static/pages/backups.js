// What the cluster retains for backups, and the results that it has recorded (Docs/Operating/Backup.md).
// Only `fscluster` reads the backups themselves.

import { get, request } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { confirmAndPerform } from "../ui/dialog.js";
import { Table } from "../ui/table.js";
import { badge, card, emptyState, figures, loaded, notice } from "../ui/widgets.js";

const isBackup = ({ name }) => name.startsWith("backup-");

/** A warning about a backup names its bookmark. */
const isAbout = (warning, { name }) => warning.cause.split(/[\s(),.]+/).includes(name);

function state(warnings) {
  if (warnings.some(({ kind }) => kind === "lost-consumer")) return { tone: "bad", label: "Has a gap" };
  if (warnings.some(({ kind }) => kind === "failed-backup")) return { tone: "bad", label: "Failed" };
  return warnings.length ? { tone: "warning", label: "Falling behind" } : { tone: "good", label: "Retaining changes" };
}

const warningNotice = (warning) => notice(state([warning]).tone, `${warning.cause} ${warning.remedy}`);

function noBackups() {
  const advice = h("p", {}, "The cluster retains no changes for a backup. To take one now, and then every minute:");
  const command = h("pre.code", {}, "fscluster backup create /srv/backups --follow");
  return card({}, emptyState("backups", "No backups are being taken", advice, command));
}

/** The seconds since the latest point that a run of one of these kinds has covered, or null. */
function age(results, ...kinds) {
  const times = results.filter(({ kind, time }) => time && kinds.includes(kind)).map(({ time }) => Number(time));
  return times.length ? Math.max(0, Date.now() / 1e3 - Math.max(...times) / 1e6) : null;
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
  const ageColumn = (title, ...kinds) => ({
    title,
    value: ({ name }) =>
      age(
        results().filter(({ bookmark }) => bookmark === name),
        ...kinds,
      ),
    format: format.seconds,
  });
  const warningsOf = (backup) => workload.value.warnings.filter((warning) => isAbout(warning, backup));
  const release = ({ name }) =>
    confirmAndPerform(
      `Stop retaining changes for ${name}?`,
      h("p", {}, "The existing backups remain. The next backup to that destination must be a full one."),
      "Drop bookmark",
      () => request("DELETE", `/v1/bookmarks/${encodeURIComponent(name)}`).then(() => listing.refresh()),
    );
  const destinations = new Table({
    label: "Destinations",
    key: (backup) => backup.name,
    sortBy: "Bookmark",
    columns: [
      { title: "Bookmark", value: (backup) => backup.name },
      { title: "State", cell: (backup) => badge(state(warningsOf(backup))) },
      ageColumn("Last good", "verification", "rehearsal"),
      ageColumn("Newest", "backup"),
      ageColumn("Last rehearsed", "rehearsal"),
      { title: "User", value: (backup) => backup.owner },
      { title: "Changes retained after", value: (backup) => backup.cursor },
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
          ["Last good backup", format.seconds(age(results(), "verification", "rehearsal")), "Age of the verified point"],
          ["Destinations", format.integer(backups.length), "Each has a bookmark"],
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
