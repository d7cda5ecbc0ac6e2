// The replication slots of all databases (Docs/SQL/Replication-slots.md).

import { query } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { confirmAndPerform } from "../ui/dialog.js";
import { Table } from "../ui/table.js";
import { badge, card, emptyState, loaded, notice, sqlBlock } from "../ui/widgets.js";

const slots = `select slot_name::text as name, database::text, plugin::text, active, wal_status, lag_bytes, safe_wal_size
  from pg_catalog.fs_replication_slots`;

function state(slot) {
  if (slot.wal_status === "lost") return { tone: "bad", label: "Lost" };
  if (slot.wal_status === "unreserved") return { tone: "warning", label: "Over its limit" };
  return slot.active ? { tone: "good", label: "Active" } : { tone: "neutral", label: "Inactive" };
}

function noSlots() {
  const advice = h("p", {}, "A slot retains the changes of a database for a subscriber or a change-capture tool.");
  const example = sqlBlock("select pg_create_logical_replication_slot('search', 'pgoutput')");
  return card({}, emptyState("slots", "There are no replication slots", advice, example));
}

const lostNotice = ({ name }) =>
  notice("bad", `The slot ${name} cannot continue. Drop it, create it again, and copy its tables again.`);

export function slotsPage({ load }) {
  const list = load(() => query(slots), 5000);
  const drop = ({ name, database }) =>
    confirmAndPerform(
      `Drop the slot ${name}?`,
      h("p", {}, "Its consumer loses the changes that it has not confirmed, and must copy its tables again."),
      "Drop slot",
      () => query("select pg_catalog.pg_drop_replication_slot($1)", [name], database).then(() => list.refresh()),
    );
  const dropButton = (slot) =>
    !slot.active &&
    h("button.button.small", { "aria-label": `Drop the slot ${slot.name}`, onclick: () => drop(slot) }, "Drop");
  const table = new Table({
    label: "Slots",
    key: (slot) => slot.name,
    sortBy: "Slot",
    columns: [
      { title: "Slot", value: (slot) => slot.name },
      { title: "State", value: (slot) => state(slot).label, cell: (slot) => badge(state(slot)) },
      { title: "Database", value: (slot) => slot.database },
      { title: "Plugin", value: (slot) => slot.plugin },
      { title: "Lag", value: (slot) => slot.lag_bytes, format: format.bytes },
      { title: "Space until lost", value: (slot) => slot.safe_wal_size, format: format.bytes },
      { title: "Action", cell: dropButton },
    ],
  });
  const content = (rows) => [
    rows.filter((slot) => slot.wal_status === "lost").map(lostNotice),
    card({ title: "Slots of all databases", flush: true, actions: table.filterBox() }, table.view(rows)),
  ];
  return { view: () => loaded([list], (rows) => (rows.length ? content(rows) : noSlots())) };
}
