// The frame around the pages: navigation, routing by the URL's fragment, and keyboard shortcuts.

import { h, redraw } from "../lib/dom.js";
import { Monitor } from "../lib/monitor.js";
import { Resource } from "../lib/resource.js";
import { identity, signOut } from "../lib/session.js";
import { dialogView, showDialog } from "./dialog.js";
import { icon } from "./icons.js";
import { toggleTheme } from "./theme.js";
import { badge, route } from "./widgets.js";

function currentSegments() {
  try {
    return location.hash.slice(2).split("/").map(decodeURIComponent);
  } catch {
    return [];
  }
}

export class Shell {
  #monitor = new Monitor();
  #sections;
  #pages;
  /** The open page: its entry in `#pages`, its title and view, and the resources that it has loaded. */
  #current = null;
  #isAfterG = false;

  /**
   * `sections` lists `[heading, pages]`. A page is `{ id, title, shortcut, open }`. `open` receives `{ monitor, load,
   * parameters }` and returns `{ view }`, optionally with its own `title`. `load` creates a `Resource` that stops when
   * the user leaves the page, and `parameters` are the segments of the address after the page's id.
   */
  constructor(sections) {
    this.#sections = sections;
    this.#pages = sections.flatMap(([, pages]) => pages);
    addEventListener("hashchange", () => this.#open());
    addEventListener("keydown", (event) => this.#handleKey(event));
    this.#open();
  }

  #open() {
    this.#current?.resources.forEach((resource) => resource.stop());
    this.#monitor.retryForbidden();
    const [id, ...parameters] = currentSegments();
    const page = this.#pages.find((one) => one.id === id) ?? this.#pages[0];
    const resources = [];
    const load = (fetch, intervalMs) => {
      resources.push(new Resource(fetch, intervalMs));
      return resources.at(-1);
    };
    const { view, title = page.title } = page.open({ monitor: this.#monitor, load, parameters });
    this.#current = { page, title, view, resources, key: location.hash };
    document.title = `${title} · FileStore`;
    redraw();
  }

  #handleKey(event) {
    const isAfterG = this.#isAfterG;
    this.#isAfterG = false;
    if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog")) return;
    if (event.target.matches("input, textarea, select")) {
      if (event.key === "Escape") document.querySelector("main").focus({ preventScroll: true });
      return;
    }
    const page = isAfterG && this.#pages.find((one) => one.shortcut === event.key);
    if (page) location.hash = route(page.id);
    else if (event.key === "g") this.#isAfterG = true;
    else if (event.key === "/") document.querySelector("main .filter, main textarea")?.focus();
    else if (event.key === "?") this.#showShortcuts();
    else return;
    event.preventDefault();
  }

  #showShortcuts() {
    const shortcuts = [
      ...this.#pages.map((page) => [page.title, "g", page.shortcut]),
      ["Filter or editor", "/"],
      ["Leave a text field", "Esc"],
      ["Run statements", "Ctrl", "Enter"],
      ["Explain statements", "Ctrl", "Shift", "Enter"],
      ["Move in a chart or the map", "←", "→"],
      ["This list", "?"],
    ];
    const entry = ([label, ...keys]) =>
      h(
        "li",
        {},
        h("span", {}, label),
        keys.map((key) => h("kbd", {}, key)),
      );
    showDialog("Keyboard shortcuts", h("ul.shortcuts", {}, shortcuts.map(entry)));
  }

  view() {
    const { page, title, view, key } = this.#current;
    // The focus follows the user to each new page, so that Tab continues there and a screen reader announces it.
    const mounted = (element) => {
      element.focus({ preventScroll: true });
      scrollTo(0, 0);
    };
    const parent = title !== page.title && h("a.parent", { href: route(page.id) }, page.title);
    return [
      h("button.skip.button", { onclick: () => document.querySelector("main").focus() }, "Skip to content"),
      this.#navigation(),
      this.#topBar(),
      h(
        "main.page",
        { key, tabindex: -1, "aria-label": title, mounted },
        h("div.heading", {}, parent, h("h1", {}, title)),
        view(),
      ),
      dialogView(),
    ];
  }

  #navigation() {
    const item = (page) =>
      h(
        "a",
        { href: route(page.id), "aria-current": page === this.#current.page && "page" },
        icon(page.id),
        page.title,
      );
    return h(
      "nav.sidebar",
      { "aria-label": "Pages" },
      h("div.brand", {}, h("img", { src: "/console/icon.svg", alt: "", width: 26, height: 26 }), "FileStore"),
      this.#sections.map(([heading, pages]) => [h("div.section", {}, heading), pages.map(item)]),
    );
  }

  #topBar() {
    const { health, cluster } = this.#monitor;
    const tool = (name, label, onclick) => h("button.tool", { title: label, "aria-label": label, onclick }, icon(name));
    return h(
      "header.top-bar",
      {},
      h("strong", {}, cluster.value?.name ?? location.host),
      h("span.health", { role: "status" }, health && badge(health)),
      cluster.value?.role === "standby" && badge({ tone: "info", label: "Standby" }),
      h("span.muted.version", {}, cluster.value && `Version ${cluster.value.version}`),
      h("span.user", { title: identity.superuser ? "Superuser" : identity.roles.join(", ") }, identity.user),
      tool("keyboard", "Keyboard shortcuts", () => this.#showShortcuts()),
      tool("theme", "Switch between light and dark", toggleTheme),
      tool("signOut", "Sign out", signOut),
    );
  }
}
