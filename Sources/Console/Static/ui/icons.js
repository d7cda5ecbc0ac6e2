// Line icons on a grid of 24 by 24.

import { h } from "../lib/dom.js";

const ring = "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18z";

const paths = {
  overview: "M4 11l8-7 8 7v9h-5.5v-6h-5v6H4z",
  metrics: "M4 4v16h16M8 15l3.5-5 3.5 3 5-7",
  nodes: "M4 4.5h16v6H4zM4 13.5h16v6H4zM7.5 7.5h.1M7.5 16.5h.1",
  shards: "M4 4h16v16H4zM13 4v16M13 11h7M4 14h9",
  jobs: "M4 7l2 2 3-4M4 16l2 2 3-4M13 7h7M13 16h7",
  replication: "M4 8h15M16 4l4 4-4 4M20 16H5M8 12l-4 4 4 4",
  backups: "M3.5 5h17v4h-17zM5 9v10h14V9M10 13h4",
  events: "M6 17v-7a6 6 0 0 1 12 0v7M4 17h16M10 20.5h4",
  settings: "M4 7h8M16 7h4M14 5v4M4 17h4M12 17h8M10 15v4",
  leases: "M7 4h10M7 20h10M8 4v3l8 10v3M16 4v3L8 17v3",
  watches: "M2.5 12c5-8 14-8 19 0-5 8-14 8-19 0zM12 9.5a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5z",
  sql: "M3 5h18v14H3zM7 9.5l3 2.5-3 2.5M13 15h4",
  tables: "M4 5h16v14H4zM4 10h16M10 10v9",
  statements: "M4 6h16M4 12h11M4 18h6",
  slow: `${ring}M12 7v5l3 2`,
  active: "M3 12h4l3-7 4 14 3-7h4",
  slots: "M7 4h10v16l-5-4-5 4z",
  users: "M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8zM4.5 20a7.5 5.5 0 0 1 15 0",
  good: `${ring}M8 12.5l2.8 2.8L16 9.5`,
  warning: "M12 4l9.5 16h-19zM12 10v4.5M12 17.2v.1",
  bad: `${ring}M9 9l6 6M15 9l-6 6`,
  info: `${ring}M12 11v5.5M12 7.7v.1`,
  lock: "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3",
  theme: `${ring}M12 3v18M12 9l5-4.4M12 14.5l8-7M12.5 20l8.3-7.3`,
  keyboard: "M3 6h18v12H3zM7 10h.1M12 10h.1M17 10h.1M8 14.5h8",
  signOut: "M10 4H5v16h5M10 12h10M16 8l4 4-4 4",
  run: "M7 5l12 7-12 7z",
};

export function icon(name) {
  return h("svg.icon", { viewBox: "0 0 24 24", "aria-hidden": "true" }, h("path", { d: paths[name] }));
}
