// The SQL editor.

import { execute, query } from "../lib/api.js";
import { h, redraw } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { splitStatements, tokenize } from "../lib/sql-text.js";
import { showDialog } from "../ui/dialog.js";
import { icon } from "../ui/icons.js";
import { resultView } from "../ui/result.js";
import { card, dropdown, emptyState, highlighted, muted, notice, route } from "../ui/widgets.js";

const rowsMax = 1000;
const resultsMax = 20;
const historyMax = 20;

export const defaultDatabase = "filestore";

export const listDatabases = () => query("select datname from pg_database where datallowconn order by 1");

export function databaseChoices(databases, selected) {
  return [...new Set([...(databases.value ?? []).map((row) => row.datname), selected])].map((name) => [name, name]);
}

// The editor's state lasts across pages. It is never stored, because statements can contain passwords and row data.
const editor = { text: "", database: defaultDatabase, results: [], history: [], running: null };

export function openInEditor(text, database) {
  Object.assign(editor, { text, database });
  if (!editor.running) editor.results = [];
  location.hash = route("sql");
}

/** The statements in the selection, or else all of them. */
function chosenStatements() {
  const { value, selectionStart, selectionEnd } = document.querySelector(".editor textarea");
  return splitStatements(value.slice(selectionStart, selectionEnd) || value);
}

/** Runs statements in order, each as its own transaction, until one fails. */
async function run(statements, prefix = "") {
  if (editor.running || !statements.length) return;
  const { text, database } = editor;
  const { signal } = (editor.running = new AbortController());
  editor.results = [];
  editor.history = [{ text, database }, ...editor.history.filter((entry) => entry.text !== text)].slice(0, historyMax);
  for (const [index, statement] of statements.entries()) {
    const started = performance.now();
    const outcome = await execute(prefix + statement, database, { rowsMax, signal }).catch((error) => ({ error }));
    const result = {
      ...outcome,
      statement,
      started,
      milliseconds: performance.now() - started,
      isCancelled: signal.aborted,
    };
    editor.results = [...editor.results, { ...result, skipped: statements.length - index - 1 }].slice(-resultsMax);
    redraw();
    if (outcome.error) break;
  }
  editor.running = null;
}

const explain = () => run(chosenStatements(), "explain (costs) ");

async function analyze() {
  const statements = chosenStatements();
  const writes = (statement) =>
    tokenize(statement).some(({ text }) => /^(insert|update|delete|create|execute)$/i.test(text));
  const warning = h("p", {}, "EXPLAIN ANALYZE executes the statement, and its changes are committed.");
  if (statements.some(writes) && !(await showDialog("Run a statement that writes?", warning, "Run and analyze")))
    return;
  await run(statements, "explain analyze ");
}

function textArea() {
  const onkeydown = (event) => {
    if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey)) return;
    event.preventDefault();
    return event.shiftKey ? explain() : run(chosenStatements());
  };
  // The text area is transparent. It lies on top of a highlighted copy, which determines the size of both.
  return h(
    "div.editor",
    {},
    h("pre", { "aria-hidden": "true" }, highlighted(editor.text), "\n"),
    h("textarea", {
      "aria-label": "SQL statements",
      placeholder: "select * from pg_tables;",
      spellcheck: "false",
      autocapitalize: "none",
      value: editor.text,
      oninput: (event) => (editor.text = event.target.value),
      onkeydown,
    }),
  );
}

function failure({ error, isCancelled, skipped }) {
  const uncertain = "If the statement writes, check whether it has committed.";
  const consequence = skipped > 0 && h("p", {}, `Skipped ${format.plural(skipped, "more statement")}.`);
  if (isCancelled) return notice("warning", `Cancelled. ${uncertain}`, consequence);
  const state = error.sqlstate && h("strong", {}, `SQLSTATE ${error.sqlstate}: `);
  return notice("bad", state, error.message, !error.status && ` ${uncertain}`, consequence);
}

function resultCard(result) {
  const statement = h("code.statement", {}, highlighted(result.statement.slice(0, 300)));
  return h(
    "section.card.result",
    { key: result.started },
    h("header", {}, statement, muted(format.milliseconds(result.milliseconds))),
    result.error ? h("div.card-body", {}, failure(result)) : resultView(result),
  );
}

function historyCard() {
  const restore = (entry) => {
    Object.assign(editor, entry);
    document.querySelector(".editor textarea").focus();
  };
  const item = (entry) =>
    h(
      "li",
      {},
      h("button", { onclick: () => restore(entry) }, h("code.statement", {}, highlighted(entry.text.slice(0, 300)))),
    );
  return card({ title: "History", flush: true }, h("ul.history", {}, editor.history.map(item)));
}

export function editorPage({ load }) {
  const databases = load(listDatabases);
  const button = (selector, onclick, ...label) =>
    h(selector, { onclick, "aria-disabled": String(Boolean(editor.running)) }, label);
  const hint = h(
    "p",
    {},
    "Ctrl+Enter runs the selection or all statements. Each statement is a transaction of its own.",
  );
  const view = () => [
    h(
      "section.card",
      {},
      textArea(),
      h(
        "div.toolbar.editor-tools",
        {},
        button(
          "button.button.primary",
          () => run(chosenStatements()).then(() => databases.refresh()),
          icon("run"),
          "Run",
        ),
        button("button.button", explain, "Explain"),
        button("button.button", analyze, "Explain analyze"),
        editor.running && h("button.button", { key: "cancel", onclick: () => editor.running?.abort() }, "Cancel"),
        h("span.muted.grow", { role: "status" }, editor.running && "Running…"),
        dropdown(
          "Database",
          databaseChoices(databases, editor.database),
          editor.database,
          (name) => (editor.database = name),
        ),
      ),
    ),
    editor.results.map(resultCard),
    !editor.history.length && emptyState("sql", "Results appear here", hint),
    editor.history.length > 0 && historyCard(),
  ];
  return { view };
}
