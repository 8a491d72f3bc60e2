// Who loads the cluster: users, addresses, prefixes, lagging watches and slow requests.

import {
  bytesField, cluster, dateTime, errorNotice, get, h, link, loading, measure, milliseconds, notice,
  number, pageHead, repeat, segments, showName, size, t, table,
} from "./shared.js";

/** @typedef {Record<string, any>} Row */
/** @typedef {[heading: string, cell: (row: Row) => unknown, kind?: string]} Column */

/** @param {Row} row */
function rangeOf(row) {
  const [key, prefix, start, end] =
    ["key", "prefix", "start", "end"].map((name) => bytesField(row, name));
  if (prefix != null) return `${showName(prefix)}*`;
  if (start != null) return `${showName(start)} … ${showName(end ?? "")}`;
  return row.hidden ? t.load.hidden : key ? showName(key) : "–";
}

/** @param {Row} row */
function durationOf(row) {
  const phases = Object.entries(t.load.phases).filter(([phase]) => row[`${phase}_ms`] > 0)
    .map(([phase, label]) => h("div", `${label} ${milliseconds(row[`${phase}_ms`])}`));
  return [h("strong", milliseconds(row.total_ms)), ...phases];
}

/** @returns {Record<string, Column[]>} The columns of each list of a report. */
function columnsByList() {
  /** @type {Column[]} */
  const [user, address, node, operation, range, ...rates] = [
    [t.user, (row) => row.user || "–"],
    [t.load.address, (row) => row.address],
    [t.load.node, (row) => row.node_id],
    [t.load.operation, (row) => row.operation],
    [t.load.range, (row) => h("code", rangeOf(row))],
    [t.load.measures.calls, (row) => `${measure(row.calls_per_s)}/s`, "number"],
    [t.load.measures.bytes, (row) => `${size(row.bytes_per_s)}/s`, "number"],
    [t.load.measures.time, (row) => `${milliseconds(row.time_ms_per_s)}/s`, "number"],
    [t.load.refused, (row) => `${measure(row.refused_per_s)}/s`, "number"],
  ];
  return {
    users: [user, ...rates],
    addresses: [address, user, ...rates],
    prefixes: [range, operation, user, ...rates],
    watches: [range, user, address, node,
      [t.load.lag, (row) => number(row.lag_revisions), "number"]],
    slow: [range, operation, user, address, node, [t.size, (row) => size(row.bytes)],
      [t.load.duration, durationOf], [t.time, (row) => dateTime(row.time_ms)]],
  };
}

/** @param {string} title @param {Column[]} columns @param {Row[]} rows */
function card(title, columns, rows) {
  return h("section.card", h("div.card-head", h("h2", title)),
    rows.length === 0 ? h("p.note", t.none) : table(title,
      columns.map(([heading, , kind]) => [heading, kind]),
      rows.map((row) => ({ cells: columns.map(([, cell]) => cell(row)) }))));
}

/** @param {{signal: AbortSignal}} page */
export function loadPage({ signal }) {
  let sort = "bytes";
  /** @type {Row | null} */
  let report = null;
  const task = repeat(signal, 1000, async (/** @type {AbortSignal} */ signal) => {
    report = await get("/cluster/top", { sort }, { signal });
  });
  /** @param {Row} lists */
  const body = (lists) => [
    /** @type {any} */ (cluster.status)?.other_keyspaces && notice("info", t.onlyDefault),
    lists.missing.length > 0 && notice("warn", t.load.missing(lists.missing.join(", "))),
    Object.entries(columnsByList()).map(([name, columns]) =>
      card(t.load.lists[name], columns, lists[name])),
  ];
  const view = () => [
    h("nav.crumbs", { "aria-label": t.path }, h("a", { href: link("overview") }, t.overview)),
    pageHead(t.load.title,
      segments(t.load.sort, t.load.measures, sort, (/** @type {string} */ by) => (sort = by))),
    errorNotice(task.error) ?? (report ? body(report) : loading()),
  ];
  return { title: () => t.load.title, view };
}
