// The leases of clients (Docs/API/Leases.md).

import { get, request } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { identity } from "../lib/session.js";
import { confirmAndPerform } from "../ui/dialog.js";
import { Table } from "../ui/table.js";
import { badge, card, emptyState, loaded, notice } from "../ui/widgets.js";

const states = { active: { tone: "good", label: "Active" }, ended: { tone: "warning", label: "Deleting its rows" } };

function noLeases() {
  const advice = h("p", {}, "A client holds a lease for a lock, or for rows that must disappear when it stops.");
  return card({}, emptyState("leases", "There are no leases", advice));
}

export function leasesPage({ load }) {
  let seesAll = true;
  const list = load(async () => {
    try {
      if (seesAll) return await get("/v1/leases?all=true");
    } catch (error) {
      if (error.status !== 403) throw error;
      seesAll = false;
    }
    return get("/v1/leases");
  }, 2000);
  const revoke = ({ id, owner }) =>
    confirmAndPerform(
      `Revoke lease ${id} of ${owner}?`,
      h(
        "p",
        {},
        "Its rows are deleted, which releases its locks. The holder learns of that only at its next renewal, " +
          "so stop the holder first.",
      ),
      "Revoke lease",
      () => request("DELETE", `/v1/leases/${id}?all=${owner !== identity.user}`).then(() => list.refresh()),
    );
  const revokeButton = (lease) =>
    lease.state === "active" &&
    h("button.button.small", { "aria-label": `Revoke lease ${lease.id}`, onclick: () => revoke(lease) }, "Revoke");
  const table = new Table({
    label: "Leases",
    key: (lease) => lease.id,
    sortBy: "Lease",
    columns: [
      { title: "Lease", value: (lease) => lease.id },
      { title: "Owner", value: (lease) => lease.owner },
      { title: "State", value: (lease) => states[lease.state].label, cell: (lease) => badge(states[lease.state]) },
      { title: "Time to live", value: (lease) => lease.ttl_ms, format: format.milliseconds },
      { title: "Remaining", value: (lease) => lease.remaining_ms, format: format.milliseconds },
      { title: "Waiting for", value: (lease) => lease.waits_for, class: "wrap" },
      { title: "Action", cell: revokeButton },
    ],
  });
  const content = ({ leases, next }) => [
    !seesAll && notice("info", "Only your own leases are listed. Those of other roles need pg_monitor."),
    next && notice("info", `These are the oldest ${format.integer(leases.length)}. Run fscluster leases for all.`),
    leases.length
      ? card(
          { title: format.plural(leases.length, "lease"), flush: true, actions: table.filterBox() },
          table.view(leases),
        )
      : noLeases(),
  ];
  return { view: () => loaded([list], content) };
}
