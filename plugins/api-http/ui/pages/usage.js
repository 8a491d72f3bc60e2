// The largest keys and prefixes below a prefix, from a scan of the names and sizes.

import {
  action, breadcrumbs, button, errorNotice, facts, h, link, list, nameLink, notice, number,
  pageHead, redraw, size, t, table,
} from "./shared.js";

/** @typedef {{name: string, keys: number, bytes: number}} Usage */

const ROWS_MAX = 20;
const KEYS_PER_RUN = 100_000;

/** @param {Usage[]} all */
const largest = (all) => all.sort((a, b) => b.bytes - a.bytes).slice(0, ROWS_MAX);

/** @param {{subject: string, signal: AbortSignal}} page */
export function usagePage({ subject: prefix, signal }) {
  const task = action();
  const total = { keys: 0, bytes: 0 };
  /** @type {{keys: Usage[], folders: Usage[]}} */
  const top = { keys: [], folders: [] };
  let folder = { name: "", keys: 0, bytes: 0 }; // of the last key; it may continue on the next page
  let page = { more: true, cursor: null, items: [] };

  /** @param {{key: string, size: number}} item */
  function add({ key, size }) {
    const bytes = key.length + size;
    const name = key.slice(0, key.indexOf("/", prefix.length) + 1);
    if (name !== folder.name) folder = { name, keys: 0, bytes: 0 };
    for (const sum of [total, folder]) {
      sum.keys++;
      sum.bytes += bytes;
    }
    top.keys.push({ name: key, keys: 1, bytes });
    if (name) top.folders.push(folder);
  }
  const scan = () => task.run(async () => {
    for (const end = total.keys + KEYS_PER_RUN; page.more && total.keys < end; redraw()) {
      page = await list({ prefix, preview: 0, cursor: page.cursor }, signal);
      page.items.forEach(add);
      top.keys = largest(top.keys);
      top.folders = largest([...new Set(top.folders)]);
    }
  });
  scan();

  /** @param {string} title @param {Usage[]} entries @param {boolean} areFolders */
  function ranking(title, entries, areFolders) {
    const [target, symbol] = areFolders ? ["usage", "folder"] : ["key", "file"];
    const rows = entries.map(({ name, keys, bytes }) => ({ key: name, cells: [
      [nameLink(link(target, name), symbol, name.slice(prefix.length) || name),
        h("progress.share", { max: total.bytes, value: bytes, "aria-hidden": true })],
      ...(areFolders ? [number(keys)] : []), size(bytes)] }));
    const columns = [[t.name], ...(areFolders ? [[t.keys, "number"]] : []), [t.size, "number"]];
    return h("section.card", h("div.card-head", h("h2", title)),
      rows.length ? table(title, columns, rows) : h("p.note", t.none));
  }
  const view = () => [
    breadcrumbs(prefix),
    pageHead(t.usage),
    errorNotice(task.error),
    page.more && total.keys > 0 && notice("info", h("div.report",
      h("p", t.partialUsage(total.keys)),
      button(t.continue, scan, { class: "small", busy: task.busy }))),
    h("div.card", facts([[t.keys, number(total.keys)], [t.namesAndValues, size(total.bytes)]])),
    h("div.halves.rankings", ranking(t.largestPrefixes, top.folders, true),
      ranking(t.largestKeys, top.keys, false)),
  ];
  return { title: () => t.usage, view };
}
