// The cluster settings (Docs/Operating/Settings.md).

import { get, request } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { confirmAndPerform } from "../ui/dialog.js";
import { Table } from "../ui/table.js";
import { badge, card, loaded, muted } from "../ui/widgets.js";

const sources = {
  cluster: { tone: "info", label: "Set for the cluster" },
  node: { tone: "warning", label: "Node's configuration" },
  default: { tone: "neutral", label: "Default" },
};

const validValues = (setting) => setting.valid_values.replaceAll("`", "");

export function settingsPage({ load }) {
  const list = load(() => get("/v1/settings"), 5000);
  const send = (method, name, body) =>
    request(method, `/v1/settings/${encodeURIComponent(name)}`, { body }).then(() => list.refresh());
  const change = (setting) => {
    const { name, value } = setting;
    let text = value;
    const oninput = (event) => (text = event.target.value);
    const field = h("input", { name: "value", value, oninput, autofocus: true, autocomplete: "off" });
    return confirmAndPerform(
      `Change ${name}?`,
      [
        h("p", {}, `All nodes apply the new value at once. It can be ${validValues(setting)}.`),
        h("label.inline", {}, "Value", field),
      ],
      "Change setting",
      () => send("PUT", name, { value: text.trim() }),
    );
  };
  const reset = ({ name }) =>
    confirmAndPerform(
      `Reset ${name}?`,
      h("p", {}, "Each node returns to the value in its own configuration, or else to the default."),
      "Reset setting",
      () => send("DELETE", name),
    );
  const button = (label, setting, perform) =>
    h("button.button.small", { "aria-label": `${label} ${setting.name}`, onclick: () => perform(setting) }, label);
  const actions = (setting) => [
    button("Change", setting, change),
    setting.source === "cluster" && [" ", button("Reset", setting, reset)],
  ];
  const table = new Table({
    label: "Settings",
    key: (setting) => setting.name,
    sortBy: "Setting",
    columns: [
      { title: "Setting", value: (setting) => setting.name, class: "strong" },
      { title: "Value", value: (setting) => setting.value, cell: (setting) => h("code", {}, setting.value) },
      { title: "Source", value: ({ source }) => sources[source].label, cell: ({ source }) => badge(sources[source]) },
      { title: "Valid values", value: validValues, class: "wrap" },
      { title: "Action", cell: actions },
    ],
  });
  const content = ({ node, settings }) => [
    muted(`These values are in effect on ${node}. Other nodes may differ, unless a value is set for the cluster.`),
    card({ title: "Cluster settings", flush: true, actions: table.filterBox() }, table.view(settings)),
  ];
  return { view: () => loaded([list], content) };
}
