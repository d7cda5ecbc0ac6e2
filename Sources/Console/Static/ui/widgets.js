// Small parts that many pages use. A tone is "good", "warning", "bad", "info" or "neutral".

import { h } from "../lib/dom.js";
import { tokenize } from "../lib/sql-text.js";
import { icon } from "./icons.js";

/** The address of a page of the console. The result always starts with `#/`, whatever the segments contain. */
export const route = (...segments) => `#/${segments.map(encodeURIComponent).join("/")}`;

export const link = (text, ...segments) => h("a", { href: route(...segments) }, text);

export const badge = ({ tone, label }) => h(`span.badge.${tone}`, {}, label);

export const muted = (text) => h("span.muted", {}, text);

export function card({ title, actions, flush = false }, ...content) {
  return h(
    "section.card",
    { key: title },
    title && h("header", {}, h("h2", {}, title), actions && h("div.actions", {}, actions)),
    h("div.card-body", { class: flush && "flush" }, content),
  );
}

/** A row of key figures, each `[label, value, note]`. */
export function figures(items) {
  const figure = ([label, value, note]) =>
    h("div.figure", {}, h("dt", {}, label), h("dd.value", {}, value), note && h("dd.note", {}, note));
  return h("dl.figures", {}, items.map(figure));
}

/** A list of `[label, value]`. Entries that are false are omitted. */
export function facts(items) {
  return h(
    "dl.facts",
    {},
    items.filter(Boolean).map(([label, value]) => [h("dt", {}, label), h("dd", {}, value)]),
  );
}

export function meter(fraction, text) {
  const bar = h("span.bar", {}, h("span", { style: { width: `${Math.min(1, fraction || 0) * 100}%` } }));
  return h("span.meter", {}, h("span", {}, text), bar);
}

export function notice(tone, ...content) {
  return h(`div.notice.${tone}`, { role: tone === "bad" ? "alert" : "status" }, icon(tone), h("div", {}, content));
}

export function emptyState(iconName, title, ...content) {
  return h("div.empty", {}, icon(iconName), h("h3", {}, title), content);
}

/** Shows `view(...values)` once all resources have a value, and otherwise the reason why they have none. */
export function loaded(resources, view) {
  const error = resources.find((resource) => resource.error)?.error;
  if (error?.status === 403) {
    return h(
      "div.card.forbidden",
      { role: "alert" },
      emptyState("lock", "Permission denied", h("p", {}, error.message)),
    );
  }
  if (resources.some((resource) => resource.value === null)) {
    return error ? notice("bad", error.message) : h("div.loading", { role: "status" }, "Loading…");
  }
  return [
    error && notice("warning", h("strong", {}, "This data is out of date. "), error.message),
    view(...resources.map((resource) => resource.value)),
  ];
}

/** A group of buttons, one of which is pressed. `options` are `[value, label]`. */
export function segmented(label, options, selected, select) {
  const button = ([value, text]) =>
    h("button", { type: "button", "aria-pressed": String(value === selected), onclick: () => select(value) }, text);
  return h("div.segmented", { role: "group", "aria-label": label }, options.map(button));
}

/** A labelled drop-down list. `options` are `[value, label]`. */
export function dropdown(label, options, selected, select) {
  const choices = options.map(([value, text]) => h("option", { value }, text));
  const list = h("select", { value: selected, onchange: (event) => select(event.target.value) }, choices);
  return h("label.inline", {}, label, list);
}

/** Highlights SQL text. Long texts stay plain, because they would need too many elements. */
export function highlighted(text) {
  if (text.length > 20_000) return text;
  const colored = ["keyword", "string", "number", "comment"];
  return tokenize(text).map((one) => (colored.includes(one.kind) ? h(`span.sql-${one.kind}`, {}, one.text) : one.text));
}

export const sqlBlock = (text) => h("pre.code", {}, highlighted(text));
