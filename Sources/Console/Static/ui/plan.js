// Shows the text of EXPLAIN as a tree of steps.

import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { meter, muted } from "./widgets.js";

const estimated = / {2}\(cost=[\d.]+ rows=(\d+) width=\d+\)/;
const measured = / \(actual (?:time=\d+\.\d+\.\.([\d.]+) )?rows=(\d+) loops=(\d+)\)| \((never executed)\)/;
const numbers = new RegExp(`^([^]*?)(?:${estimated.source})?(?:${measured.source})?$`);

/** Returns the first step, and the totals that follow the plan. */
function parsePlan(lines) {
  const open = [];
  const totals = [];
  for (const line of lines) {
    const indent = line.search(/\S/);
    const text = line.slice(indent);
    if (indent === 0 && open.length) {
      totals.push(text);
    } else if (!open.length || /^(-> {2}|InitPlan$|SubPlan$|CTE )/.test(text)) {
      const [, title, estimate, time, rows, loops, skipped] = text.replace(/^-> {2}/, "").match(numbers);
      const step = { title, estimate, time, rows, loops, skipped, indent, details: [], inputs: [] };
      while (open.length > 1 && open.at(-1).indent >= indent) open.pop();
      open.at(-1)?.inputs.push(step);
      open.push(step);
    } else if (/^Shards: \d+$/.test(text)) {
      open.at(-1).shards = text.split(" ")[1];
    } else {
      open.at(-1).details.push(text);
    }
  }
  return { root: open[0], totals };
}

function stepView(step, totalMs) {
  // EXPLAIN shows the time of one loop.
  const ms = step.time * step.loops;
  const measurements = [
    step.rows && h("span", {}, format.plural(BigInt(step.rows), "row")),
    step.estimate && muted(`${format.integer(BigInt(step.estimate))} estimated`),
    step.loops > 1 && muted(format.plural(BigInt(step.loops), "loop")),
    step.shards && muted(format.plural(BigInt(step.shards), "shard")),
    step.skipped && muted(step.skipped),
    step.time && meter(ms / totalMs, format.milliseconds(ms)),
  ];
  return h(
    "li",
    {},
    h(
      "div.step",
      {},
      h("div.step-title", {}, h("strong", {}, step.title), h("div.step-numbers", {}, measurements)),
      step.details.map((detail) => h("code", {}, detail)),
    ),
    step.inputs.length > 0 &&
      h(
        "ul",
        {},
        step.inputs.map((input) => stepView(input, totalMs)),
      ),
  );
}

export function planView(lines) {
  const { root, totals } = parsePlan(lines);
  return h(
    "div.plan",
    {},
    h("ul", {}, stepView(root, root.time)),
    totals.length > 0 && h("p.muted", {}, totals.join(" · ")),
    h("details", {}, h("summary", {}, "Plan as text"), h("pre.code", {}, lines.join("\n"))),
  );
}
