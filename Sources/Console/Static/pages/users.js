// Users, other roles, and the tokens that the cluster has issued (Docs/Operating/Access-control.md).

import { get, query, request } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { confirmAndPerform } from "../ui/dialog.js";
import { Table } from "../ui/table.js";
import { card, loaded, notice, segmented } from "../ui/widgets.js";

const roles = `select r.rolname::text as name, r.rolcanlogin as login, r.rolsuper as superuser, r.rolcreatedb as createdb,
    r.rolcreaterole as createrole, r.rolreplication as replication, r.rolbypassrls as bypassrls,
    nullif(r.rolconnlimit, -1) as connection_limit,
    array(select g.rolname::text from pg_catalog.pg_auth_members m join pg_catalog.pg_roles g on g.oid = m.roleid
      where m.member = r.oid order by 1) as roles
  from pg_catalog.pg_roles r`;

const attributeNames = ["superuser", "createdb", "createrole", "replication", "bypassrls"];

/** A column that shows a list of names. */
const listColumn = (title, names) => ({
  title,
  class: "wrap",
  value: (role) => names(role).join(" "),
  cell: (role) => (names(role).length ? names(role).map((name) => h("span.chip", {}, name)) : null),
});

export function usersPage({ load }) {
  let showsUsers = true;
  const list = load(() => query(roles), 10_000);
  const issued = load(() => get("/v1/tokens"), 10_000);
  const roleTable = new Table({
    label: "Roles",
    key: (role) => role.name,
    sortBy: "Name",
    empty: "There are no such roles.",
    columns: [
      { title: "Name", value: (role) => role.name },
      listColumn("Attributes", (role) => attributeNames.filter((name) => role[name])),
      listColumn("Member of", (role) => role.roles),
      { title: "Connection limit", value: (role) => role.connection_limit, format: format.integer },
    ],
  });
  const revoke = ({ serial, user }) =>
    confirmAndPerform(
      `Revoke this token of ${user}?`,
      h("p", {}, `No node will accept the token ${serial}, and the sessions that use it will end.`),
      "Revoke token",
      () => request("DELETE", `/v1/tokens/${encodeURIComponent(serial)}`).then(() => issued.refresh()),
    );
  const revokeButton = (token) =>
    h("button.button.small", { "aria-label": `Revoke token ${token.serial}`, onclick: () => revoke(token) }, "Revoke");
  const tokenTable = new Table({
    label: "Tokens",
    key: (token) => token.serial,
    sortBy: "Created",
    descending: true,
    empty: "The cluster has issued no tokens that you may see.",
    columns: [
      { title: "Serial", value: (token) => token.serial },
      { title: "User", value: (token) => token.user },
      { title: "Issued by", value: (token) => token.issuer },
      { title: "Created", value: (token) => format.dateTime(token.created) },
      { title: "Expires", value: (token) => format.dateTime(token.expires) },
      { title: "Action", cell: revokeButton },
    ],
  });
  const kinds = [
    [true, "Users"],
    [false, "Other roles"],
  ];
  const roleActions = () => [
    segmented("Kind of role", kinds, showsUsers, (value) => (showsUsers = value)),
    roleTable.filterBox(),
  ];
  const view = () =>
    loaded([list, issued], (rows, { tokens }) => [
      card(
        { title: "Roles", flush: true, actions: roleActions() },
        roleTable.view(rows.filter((role) => role.login === showsUsers)),
      ),
      card({ title: "Issued tokens", flush: true, actions: tokenTable.filterBox() }, tokenTable.view(tokens)),
      notice(
        "info",
        "Tokens that were signed with the CA key are not listed. For a listed token, add --online to fscluster token --user.",
      ),
    ]);
  return { view };
}
