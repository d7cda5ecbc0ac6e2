// The web console (Docs/Operating/Console.md).
//
//   lib/     the API client, the session, shared cluster state, and the DOM updater
//   ui/      the frame and the widgets
//   pages/   one module for each entry of the navigation

import { h, mount } from "./lib/dom.js";
import { identity, resume } from "./lib/session.js";
import { activeQueriesPage } from "./pages/active-queries.js";
import { backupsPage } from "./pages/backups.js";
import { editorPage } from "./pages/editor.js";
import { eventsPage } from "./pages/events.js";
import { jobsPage } from "./pages/jobs.js";
import { leasesPage } from "./pages/leases.js";
import { metricsPage } from "./pages/metrics.js";
import { nodesPage } from "./pages/nodes.js";
import { overviewPage } from "./pages/overview.js";
import { replicationPage } from "./pages/replication.js";
import { settingsPage } from "./pages/settings.js";
import { shardsPage } from "./pages/shards.js";
import { slotsPage } from "./pages/slots.js";
import { slowStatementsPage, statementsPage } from "./pages/statements.js";
import { tablesPage } from "./pages/tables.js";
import { usersPage } from "./pages/users.js";
import { watchesPage } from "./pages/watches.js";
import { loginForm } from "./ui/login.js";
import { Shell } from "./ui/shell.js";
import { restoreTheme } from "./ui/theme.js";
import { notice } from "./ui/widgets.js";

const clusterPages = [
  { id: "overview", title: "Overview", shortcut: "o", open: overviewPage },
  { id: "metrics", title: "Metrics", shortcut: "m", open: metricsPage },
  { id: "nodes", title: "Nodes", shortcut: "n", open: nodesPage },
  { id: "shards", title: "Shards", shortcut: "h", open: shardsPage },
  { id: "jobs", title: "Jobs", shortcut: "j", open: jobsPage },
  { id: "replication", title: "Replication", shortcut: "r", open: replicationPage },
  { id: "backups", title: "Backups", shortcut: "b", open: backupsPage },
  { id: "events", title: "Events", shortcut: "e", open: eventsPage },
  { id: "settings", title: "Settings", shortcut: "c", open: settingsPage },
];

const rowAPIPages = [
  { id: "leases", title: "Leases", shortcut: "k", open: leasesPage },
  { id: "watches", title: "Watches", shortcut: "w", open: watchesPage },
];

const sqlPages = [
  { id: "sql", title: "SQL editor", shortcut: "q", open: editorPage },
  { id: "tables", title: "Tables", shortcut: "t", open: tablesPage },
  { id: "statements", title: "Statements", shortcut: "s", open: statementsPage },
  { id: "slow", title: "Slow statements", shortcut: "l", open: slowStatementsPage },
  { id: "active", title: "Active queries", shortcut: "a", open: activeQueriesPage },
  { id: "slots", title: "Replication slots", shortcut: "p", open: slotsPage },
  { id: "users", title: "Users", shortcut: "u", open: usersPage },
];

const container = document.getElementById("app");

function showConsole() {
  const shell = new Shell([
    ["Cluster", clusterPages],
    ["SQL", sqlPages],
    ["Row API", rowAPIPages],
  ]);
  mount(container, () => shell.view());
}

restoreTheme();
if (JSON.rawJSON) {
  const message = await resume();
  if (identity) showConsole();
  else mount(container, loginForm(message, showConsole));
} else {
  // Without access to the source text of JSON, 64-bit integers would be rounded.
  mount(container, () =>
    h("main.login", {}, notice("bad", "This browser is too old for the console. Please update it.")),
  );
}
