// Describes the page as a tree of values, and updates the DOM to match it.
//
// The whole page is described again after every event and every response. Only the differences reach the DOM, so the
// focus, the selection and scroll positions survive a refresh. A string always becomes a text node or the value of an
// attribute, never markup.

const svgTags = new Set(["svg", "path", "line"]);

class ElementView {
  constructor(tag, identity, properties, children) {
    Object.assign(this, { tag, identity, properties, children });
  }
}

/**
 * Describes an element: `h("a.button.primary", { href }, "Open")`.
 *
 * `properties` are attributes, except for `key` (the identity among siblings), `value`, `style` (an object), event
 * handlers such as `onclick`, and `mounted`, which is called once with the new element. Attributes and children that
 * are null, undefined or false are omitted.
 */
export function h(selector, properties, ...children) {
  const [tag, ...classes] = selector.split(".");
  const className = [...classes, properties?.class].filter(Boolean).join(" ") || null;
  const identity = `${selector} ${properties?.key ?? ""}`;
  return new ElementView(tag, identity, { ...properties, class: className }, flatten(children));
}

const isPresent = (value) => value !== null && value !== undefined && value !== false;

function flatten(children) {
  return children
    .flat(Infinity)
    .filter(isPresent)
    .map((child) => (child instanceof ElementView ? child : String(child)));
}

/** The view that each element currently shows. */
const views = new WeakMap();
let root = null;
let isScheduled = false;

/** Shows the result of `view()` in `container`, now and after each `redraw`. */
export function mount(container, view) {
  root = { container, view };
  draw();
}

export function redraw() {
  if (isScheduled || !root) return;
  isScheduled = true;
  setTimeout(draw);
}

function draw() {
  isScheduled = false;
  const focused = document.activeElement;
  const created = [];
  updateChildren(root.container, flatten([root.view()]), created);
  // Moving an element among its siblings takes the focus away from it.
  if (focused?.isConnected && document.activeElement !== focused) focused.focus({ preventScroll: true });
  for (const element of created) views.get(element).properties.mounted?.(element);
}

/** A node is reused for a sibling view with the same selector and key. */
const identity = (view) => (view instanceof ElementView ? view.identity : "#text");

function updateChildren(parent, children, created) {
  const reusable = Map.groupBy([...parent.childNodes], (node) => identity(views.get(node)));
  const nodes = children.map((child) => update(reusable.get(identity(child))?.shift(), child, created));
  for (const unused of reusable.values()) unused.forEach((node) => node.remove());
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
}

function update(node, view, created) {
  if (typeof view === "string") {
    if (node && node.data !== view) node.data = view;
    return node ?? document.createTextNode(view);
  }
  if (views.get(node) === view) return node;
  if (!node) {
    node = svgTags.has(view.tag)
      ? document.createElementNS("http://www.w3.org/2000/svg", view.tag)
      : document.createElement(view.tag);
    created.push(node);
  }
  const previous = views.get(node)?.properties ?? {};
  views.set(node, view);
  updateChildren(node, view.children, created);
  for (const name of Object.keys({ ...previous, ...view.properties })) {
    setProperty(node, name, view.properties[name], previous[name]);
  }
  return node;
}

function setProperty(element, name, value, previous) {
  if (name === "key" || name === "mounted") return;
  if (name === "value") {
    if (element.value !== (value ?? "")) element.value = value ?? "";
  } else if (name === "style") {
    for (const one of Object.keys({ ...previous, ...value })) element.style.setProperty(one, value?.[one] ?? "");
  } else if (name.startsWith("on")) {
    element.addEventListener(name.slice(2), dispatch);
  } else if (value !== previous) {
    if (isPresent(value)) element.setAttribute(name, value === true ? "" : value);
    else element.removeAttribute(name);
  }
}

function dispatch(event) {
  const result = views.get(event.currentTarget).properties[`on${event.type}`]?.(event);
  redraw();
  if (result instanceof Promise) result.finally(redraw);
}
