// What the pages for users, roles, service keys and quotas have in common.

import {
  button, checkbox, empty, errorNotice, fromText, h, link, loading, notice, openDialog, pageHead,
  pager, percentEncode, repeat, request, t, table, user,
} from "../shared.js";

/** @typedef {{subject: string, signal: AbortSignal}} Route */

const PAGE_ROWS = 100;

/** True for root, and for everyone unless auth is on. */
export const isAdmin = () => !user.permissions;

/** @param {string} collection @param {string} name a byte string */
export function pathOf(collection, name) {
  if (name === "." || name === "..") throw new Error(t.dotName); // browsers remove it from a path
  return `${collection}/${percentEncode(name)}`;
}

/** @param {"users" | "roles"} kind @param {string} name */
export const authPath = (kind, name) => pathOf(`/auth/${kind}`, fromText(name));

/** @param {string} label @param {string} name @param {() => unknown} onclick */
export const rowButton = (label, name, onclick, tone = "") =>
  button(label, onclick, { class: `small ${tone}`, "aria-label": `${label}: ${name}` });

/** @param {string} label @param {() => unknown} onclick */
export const addButton = (label, onclick) =>
  button(label, onclick, { class: "primary", symbol: "plus" });

/**
 * A button that asks, and then sends DELETE.
 * @param {{label?: string, name: string, warning: string, path: () => string, query?: object,
 *   typed?: string}} options
 */
export function deleteButton({ label = t.delete, name, warning, path, query, typed }) {
  const dialog = { title: `${label} ${name}`, body: () => h("p", warning), confirm: label,
    danger: true, typed, run: () => request("DELETE", path(), { query }) };
  return rowButton(label, name, () => openDialog(dialog), "danger");
}

/** @param {string} legend @param {string[][]} options [value, label] @param {Set<string>} chosen */
export const choices = (legend, options, chosen) => h("fieldset", h("legend", legend),
  options.length === 0 && h("p.muted", t.none),
  options.map(([value, label]) => checkbox(label, chosen.has(value),
    (/** @type {boolean} */ on) => (on ? chosen.add(value) : chosen.delete(value)))));

/**
 * Applies only the boxes that the user changed, so that a right that was revoked meanwhile does not
 * return.
 * @param {string[]} current @param {string[]} shown @param {Set<string>} chosen
 */
export const withChanges = (current, shown, chosen) => [...new Set([
  ...current.filter((name) => chosen.has(name) || !shown.includes(name)),
  ...[...chosen].filter((name) => !shown.includes(name))])];

/** @param {string} current */
function tabs(current) {
  const all = [["access", t.users], ["roles", isAdmin() && t.userRoles],
    ["service-keys", t.serviceKeys], ["quotas", isAdmin() && t.quotas]];
  return h("nav.tabs", { "aria-label": t.access }, all.map(([page, label]) => label &&
    h("a", { href: link(page), "aria-current": page === current ? "page" : null }, label)));
}

/**
 * Returns a page with a table that stays current. The last cell of a row has its buttons.
 * @template T
 * @param {AbortSignal} signal
 * @param {(signal: AbortSignal) => Promise<T[]>} load
 * @param {(record: T) => {key: string, cells: unknown[]}} row
 * @param {() => {tab: string, title: string, about: string, columns: string[][], actions: unknown,
 *   above?: unknown}} describe
 */
export function tablePage(signal, load, row, describe) {
  /** @type {T[] | undefined} */
  let records;
  let starts = [0];
  const task = repeat(signal, 1000, async (/** @type {AbortSignal} */ signal) => {
    await user.known;
    records = await load(signal);
  });
  function body() {
    const { title, about, columns } = describe();
    if (!records) return loading();
    if (records.length === 0) return empty("lock", t.nothingYet, h("p", about));
    const end = starts.length * PAGE_ROWS;
    const rows = records.slice(end - PAGE_ROWS, end).map(row);
    const turn = (/** @type {number[]} */ to) => (starts = to);
    return [table(title, [...columns, [t.actions, "buttons"]], rows),
      pager(about, starts, end < records.length && end, turn)];
  }
  function view() {
    const { tab, title, actions, above } = describe();
    const isOpen = tab !== "quotas" && user.auth && user.auth !== "on";
    return [pageHead(title, records && actions), tabs(tab),
      isOpen && notice("warn", t.authIsOff(h("code", "kvstore-client auth on"))),
      errorNotice(task.error) ?? [records && above, h("div.card", body())]];
  }
  return { title: () => describe().title, view };
}
