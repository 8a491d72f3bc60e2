// Views describe elements with h(). redraw() changes the document to match the description.
// Elements are updated in place, so they keep focus, selection and scroll position.
// Strings always become text nodes: nothing here parses HTML.

const SVG = "http://www.w3.org/2000/svg";
// These can make a text read as another one, so they appear as escapes.
const REORDERING = /[\u202a-\u202e\u2066-\u2069]/g;
const drawn = new WeakMap(); // DOM node -> {id, node} that it shows
const onRemoval = new Map(); // element -> its `removed`
let root, rootView, scheduled, created;

/**
 * Describes an element, as in h("a.button", {href}, "Open"). The attributes are optional.
 * `key` identifies an item of a list. `created` is called with the new element, and `removed`
 * when it has left the document.
 * An event handler ("onclick") is followed by a redraw.
 * Children are elements, strings, numbers or arrays. null, undefined, false and "" are skipped.
 */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const first = children[0];
  const attributes = first?.constructor === Object && !first.tag ? { ...children.shift() } : {};
  attributes.class = [...classes, attributes.class].filter(Boolean).join(" ") || null;
  return { tag, attributes, children };
}

export function mount(element, view) {
  root = element;
  rootView = view;
  redraw();
}

/** Draws the view once, after the running code has finished. */
export function redraw() {
  if (scheduled) return;
  scheduled = true;
  queueMicrotask(() => {
    scheduled = false;
    created = [];
    updateChildren(root, [rootView()]);
    for (const [element, removed] of onRemoval) {
      if (!element.isConnected && onRemoval.delete(element)) removed();
    }
    for (const callback of created) callback();
  });
}

export const focus = (element) => element.focus();

// A child without a key is identified by its position. Skipped children keep theirs.
function flatten(children, path = "", nodes = new Map()) {
  children.forEach((child, index) => {
    if (Array.isArray(child)) {
      flatten(child, `${path}${index}.`, nodes);
    } else if (child || child === 0) {
      nodes.set(`${path}${child.attributes?.key ?? index}:${child.tag}`, child);
    }
  });
  return nodes;
}

function updateChildren(parent, children) {
  const nodes = flatten(children);
  const kept = new Map();
  for (const element of [...parent.childNodes]) {
    const id = drawn.get(element)?.id;
    if (nodes.has(id)) kept.set(id, element);
    else if (id) element.remove(); // a child without an id belongs to a library
  }
  let next = parent.firstChild;
  for (const [id, node] of nodes) {
    const element = kept.get(id) ?? create(node);
    update(element, node, drawn.get(element)?.node);
    drawn.set(element, { id, node });
    if (element === next) next = next.nextSibling;
    else parent.insertBefore(element, next);
  }
}

function create({ tag, attributes }) {
  if (!tag) return document.createTextNode("");
  const isSvg = tag === "svg" || tag === "path";
  const element = isSvg ? document.createElementNS(SVG, tag) : document.createElement(tag);
  if (attributes.created) created.push(() => attributes.created(element));
  if (attributes.removed) onRemoval.set(element, attributes.removed);
  return element;
}

function update(element, node, old) {
  if (node === old) return;
  if (!node.tag) {
    element.data = String(node).replace(REORDERING, (c) => `\\u${c.charCodeAt(0).toString(16)}`);
    return;
  }
  updateChildren(element, node.children);
  for (const name in { ...old?.attributes, ...node.attributes }) {
    const value = node.attributes[name];
    if (value !== old?.attributes[name]) setAttribute(element, name, value);
  }
}

function setAttribute(element, name, value) {
  if (name === "key" || name === "created" || name === "removed") return;
  if (name.startsWith("on")) {
    element[name] = (event) => {
      value?.(event);
      redraw();
    };
  } else if (name === "value" || name === "checked") {
    if (element[name] !== value) element[name] = value;
  } else if (value == null || (value === false && !name.startsWith("aria-"))) {
    element.removeAttribute(name);
  } else {
    element.setAttribute(name, value);
  }
}
