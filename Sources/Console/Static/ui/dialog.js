// Modal dialogs. The browser traps the focus in one, closes it on Escape, and returns the focus afterwards.

import { h, redraw } from "../lib/dom.js";

let current = null;
let count = 0;

/** Shows a dialog. With `action`, the label of a second button, the result says whether that button was pressed. */
export function showDialog(title, content, action = null) {
  return new Promise((resolve) => {
    current?.resolve(false);
    current = { title, content, action, resolve, key: count++ };
    redraw();
  });
}

/** Asks for confirmation, then calls `perform` and shows its error, if any. */
export async function confirmAndPerform(title, content, action, perform) {
  if (!(await showDialog(title, content, action))) return;
  await perform().catch((error) => showDialog("The request failed", h("p", {}, error.message)));
}

export function dialogView() {
  if (!current) return null;
  const { title, content, action, resolve, key } = current;
  const close = (value) => (event) => event.target.closest("dialog").close(value);
  const onclose = (event) => {
    if (current?.key === key) current = null;
    resolve(event.target.returnValue === "confirmed");
  };
  return h(
    "dialog",
    { key, "aria-labelledby": "dialog-title", mounted: (element) => element.showModal(), onclose },
    h("h2", { id: "dialog-title" }, title),
    content,
    h(
      "footer",
      {},
      h("button.button", { autofocus: true, onclick: close("") }, action ? "Go back" : "Close"),
      action && h("button.button.danger", { onclick: close("confirmed") }, action),
    ),
  );
}
