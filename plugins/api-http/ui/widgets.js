// Small views that several pages use. A `tone` is "good", "warn", "bad" or "info".

import { fromText, markEscapes, showName } from "./bytes.js";
import { h } from "./dom.js";
import { duration } from "./format.js";
import { icon } from "./icons.js";
import { link } from "./routes.js";
import { user } from "./session.js";
import { t } from "./settings.js";

/** A busy button ignores clicks. It is not disabled, because it would lose the focus. */
export function button(label, onclick, { symbol, busy, ...attributes } = {}) {
  const type = onclick ? "button" : "submit";
  return h("button.button",
    { type, onclick: busy ? null : onclick, "aria-disabled": busy || null, ...attributes },
    symbol && icon(symbol), label);
}

export function iconButton(label, symbol, onclick, attributes) {
  return button(null, onclick,
    { symbol, class: "quiet square", "aria-label": label, title: label, ...attributes });
}

export function form(attributes, submit, ...children) {
  const onsubmit = (event) => {
    event.preventDefault();
    submit();
  };
  return h("form", { ...attributes, onsubmit }, children);
}

/** Returns the attributes that connect a control to `state[name]`. */
export const bind = (state, name) => ({
  value: state[name],
  oninput: (event) => (state[name] = event.target.value),
});

export function input(state, name, attributes) {
  const plain = { autocomplete: "off", autocapitalize: "off", spellcheck: "false" };
  return h("input", { ...plain, ...bind(state, name), ...attributes });
}

/** `options` maps values to labels. */
export function select(state, name, options, attributes) {
  return h("select", { ...bind(state, name), ...attributes },
    Object.entries(options).map(([value, label]) => h("option", { value }, label)));
}

export const field = (label, control) => h("label.field", h("span", label), control);

export function checkbox(label, checked, change) {
  const onchange = (event) => change(event.target.checked);
  return h("label.check", h("input", { type: "checkbox", checked, onchange }), label);
}

export function segments(label, options, current, change) {
  return h("div.segments", { role: "group", "aria-label": label },
    Object.entries(options).map(([value, text]) => h("button",
      { type: "button", "aria-pressed": value === current, onclick: () => change(value) }, text)));
}

export const badge = (tone, text) => h("span.badge", { class: tone }, text);

export function liveBadge(live) {
  return h("span.live", { class: live && "good" }, live ? t.live : t.connecting);
}

export function notice(tone, ...content) {
  return h("div.notice", { class: tone, role: tone === "bad" ? "alert" : "status" },
    icon(tone), h("div", content));
}

/** Shows how parseName() will read `state[name]`, unless that is as typed. */
export function escapeNotice(state, name) {
  const marked = markEscapes(state[name]);
  return marked !== state[name] && notice("warn", h("p", t.hasEscapes, h("code", marked)),
    button(t.useAsTyped, () => (state[name] = showName(fromText(state[name])))));
}

export function errorNotice(error) {
  if (!error) return null;
  return notice("bad", t.errors[error.code] ?? error.message,
    error.committed === "unknown" && h("p", t.outcomeUnknown));
}

export const empty = (symbol, title, ...content) =>
  h("div.empty", icon(symbol), h("h2", title), content);

export const loading = () =>
  h("div.loading", { role: "status", "aria-label": t.loading }, h("i"), h("i"), h("i"));

export const pageHead = (title, ...actions) =>
  h("div.page-head", h("h1", title), h("div.actions", actions));

/** `pairs` are [label, value]. */
export function facts(pairs) {
  return h("dl.facts", pairs.map(([label, value]) => h("div", h("dt", label), h("dd", value))));
}

/**
 * `columns` are [heading, class]. A row is {cells, ...attributes}. On a narrow screen the rows
 * become cards. Some browsers then drop the implicit roles, so they are explicit.
 */
export function table(label, columns, rows) {
  const cell = (content, index) =>
    h("td", { role: "cell", class: columns[index][1], "data-label": columns[index][0] }, content);
  return h("table.table", { role: "table", "aria-label": label },
    h("thead", h("tr", { role: "row" }, columns.map(([heading, kind]) =>
      h("th", { role: "columnheader", class: kind }, h("span", heading))))),
    h("tbody", rows.map(({ cells, ...attributes }) =>
      h("tr", { role: "row", ...attributes }, cells.map(cell)))));
}

/** `starts` has the position of each page up to the current one. `next` is that of the next. */
export function pager(summary, starts, next, turn) {
  return h("div.card-foot", h("span", { role: "status" }, summary),
    (starts.length > 1 || next) && h("div.actions",
      button(t.previous, () => turn(starts.slice(0, -1)), { busy: starts.length === 1 }),
      button(t.next, () => turn([...starts, next]), { busy: !next })));
}

export function nameLink(href, symbol, name) {
  return h("a.name", { href }, icon(symbol), h("span", showName(name)));
}

export function breadcrumbs(prefix) {
  let path = "";
  return h("nav.crumbs", { "aria-label": t.path }, h("a", { href: link("keys") }, t.allKeys),
    prefix.split("/").slice(0, -1).map((part) =>
      h("a", { href: link("keys", (path += `${part}/`)) }, showName(part) || t.emptyName)));
}

export function expiry({ lease, ttl_ms }) {
  if (lease) return h("a", { href: link("leases", lease) }, t.leaseNamed(lease));
  return ttl_ms && `TTL ${duration(ttl_ms)}`;
}

/** Replaces a list or watch that the user may not read. Links to what they may read. */
export function readableRanges(page) {
  if (!user.permissions) return loading();
  const readable = user.permissions.filter(({ access }) => access.includes("read"));
  const links = readable.map(({ key, prefix, start, end }) => {
    if (key) return nameLink(link("key", key), "file", key);
    if (prefix) return nameLink(link(page, prefix), "folder", prefix);
    return nameLink(link(page, "", { start, end }), "folder", `${start ?? ""} ... ${end ?? ""}`);
  });
  return empty("lock", t.limitedTitle, h("p", links.length ? t.limited : t.nothingReadable),
    h("ul.choices", links.map((item) => h("li", item))));
}

/** Makes the browser download a URL. */
export function saveFile(href, name = "") {
  Object.assign(document.createElement("a"), { href, download: name }).click();
}

export function saveBlob(blob, name) {
  const url = URL.createObjectURL(blob);
  saveFile(url, name);
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}
