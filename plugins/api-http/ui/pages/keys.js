// One level of keys, or the results of a search below a prefix.

import { countdown } from "../ttl.js";
import { askToDeleteAll, askToImport, exportFolder, folderReport } from "./folder.js";
import {
  action, breadcrumbs, button, bytesField, empty, errorNotice, escapeNotice, focus, form, fromText,
  get, go, h, icon, iconButton, input, link, list, liveBadge, loading, mayPrefix, mayWriteAny,
  nameLink, number, pageHead, pager, parentOf, parseName, preview, readableRanges, redraw, repeat,
  select, showName, size, sleep, t, table, toText,
} from "./shared.js";

const PAGE_ITEMS = 200;
const PREVIEW_BYTES = 200;
const TYPING_PAUSE_MS = 250;
const FLASH_MS = 900;
const nameOf = (item) => item.prefix ?? item.key;

/**
 * Loads a page again after each change below its prefix. A long poll instead of a stream keeps
 * the cost at one request a second, however many keys change. A later page has the revision of its
 * cursor, and never changes.
 */
function liveList(query, signal) {
  const state = { page: null, changed: new Set() };
  const { prefix, start, end } = query;
  const level = { ...query, separator: start || end ? null : "/" };
  // The first count of many keys is slow, so the list does not wait for it.
  async function count(signal) {
    const counts = { ...level, preview: 0, counts: true, consistency: "stale",
      min_revision: state.page.revision };
    const { total, items } = await list(counts, signal);
    Object.assign(state, { total, counts: new Map(items.map((item) => [item.prefix, item.keys])) });
  }
  async function waitForChange(signal) {
    const from_revision = state.page.revision + 1;
    const { events } = await get("/watch", { prefix, start, end, from_revision, wait: "25s" },
      { signal }).catch(() => ({ events: [] })); // the next list reports a lasting failure
    return events.map((event) => bytesField(event, "key"));
  }
  if (query.cursor) {
    state.task = action();
    state.task.run(async () => {
      state.page = await list(level, signal);
      redraw();
      await count(signal);
    });
    return state;
  }
  state.task = repeat(signal, 50, async (signal) => {
    const keys = state.page && !state.task.error ? await waitForChange(signal) : [];
    if (state.task.error) await sleep(2000);
    const before = state.page;
    state.page = await list(level, signal);
    redraw();
    if (!before) return count(signal);
    const isChanged = (item) => item.mod_revision > before.revision ||
      (item.prefix && keys.some((key) => key.startsWith(item.prefix)));
    state.changed = new Set(state.page.items.filter(isChanged).map(nameOf));
    redraw();
    await Promise.all([count(signal), sleep(FLASH_MS)]);
    state.changed = new Set();
  });
  return state;
}

/** Continues until there is a result, because one request examines only part of the keys. */
function searchList(query, signal) {
  const state = { page: null, changed: new Set(), task: action(), scanned: 0 };
  state.task.run(async () => {
    let page = query;
    do {
      page = await list({ ...query, cursor: page.cursor }, signal);
      state.scanned += page.scanned;
      redraw();
    } while (page.more && page.items.length === 0);
    state.page = page;
  });
  return state;
}

function keyTable(prefix, { page, changed, counts }, expiry) {
  const columns = [[t.name, "third"], [t.value, "third"], [t.expires, "labelled"],
    [t.size, "number"], [t.keyVersion, "number minor"], [t.revision, "number"]];
  return table(t.keys, columns, page.items.map((item) => {
    const name = nameOf(item);
    const label = name.slice(prefix.length) || name;
    const count = counts?.has(name) && h("span.muted", t.keyCount(counts.get(name)));
    const value = "preview" in item ? atob(item.preview) : null;
    const cells = item.prefix
      ? [nameLink(link("keys", name), "folder", label), count, "", "", "", ""]
      : [nameLink(link("key", name), "file", label), h("code.preview", preview({ value })),
        expiry(item), size(item.size), number(item.version), number(item.mod_revision)];
    return { key: link(item.prefix ? "keys" : "key", name), class: changed.has(name) && "flash",
      cells };
  }));
}

function toolbar(prefix, query, entry, search) {
  function goTo() {
    const name = parseName(entry.target);
    go(name === "" || name.endsWith("/") ? "keys" : "key", name);
  }
  function oninput() {
    clearTimeout(entry.timer);
    entry.timer = setTimeout(search, TYPING_PAUSE_MS);
  }
  return h("div.toolbar",
    form({ class: "joined", role: "search", oninput }, search,
      icon("search"),
      input(entry, "text", { type: "search", "aria-label": t.search, "data-shortcut": "/",
        placeholder: prefix ? t.searchBelow : t.searchAll, created: query.focus && focus }),
      select(entry, "in", { keys: t.inNames, values: t.inValues }, { "aria-label": t.searchIn }),
      iconButton(t.search, "arrow", null)),
    form({ class: "joined" }, goTo,
      input(entry, "target", { "aria-label": t.goTo, placeholder: t.goTo }),
      iconButton(t.go, "arrow", null)));
}

function resultView(prefix, query, state, cursors, turn, expiry) {
  const { page, task } = state;
  if (task.error?.code === "permission_denied") return readableRanges("keys");
  if (!page) {
    const restart = cursors.length > 1 && button(t.previous, () => turn([null]));
    return task.error ? h("div.padded", errorNotice(task.error), restart)
      : [loading(), state.scanned > 0 && h("p.note", t.scanned(number(state.scanned)))];
  }
  if (page.items.length || cursors.length > 1) {
    const summary = [t.pageSummary(cursors.length, page.items.length, page.more),
      state.total > 0 && ` · ${t.keysInAll(state.total)}`];
    return [keyTable(prefix, state, expiry), pager(summary, cursors, page.cursor, turn)];
  }
  if (query.q) {
    const inValues = link("keys", prefix, { ...query, in: "values" });
    return empty("search", t.noMatches, h("p", t.noMatchesBody),
      query.in !== "values" && h("a.button", { href: inValues }, t.searchValues),
      h("a", { href: link("keys", prefix) }, t.clearSearch));
  }
  return empty("keys", t.noKeys, h("p", t.noKeysBody),
    h("a", { href: link("watch", prefix, { past: 1 }) }, t.recentChanges));
}

function folderActions(prefix, task) {
  const run = (work) => () => task.run(() => work(prefix));
  return [
    mayPrefix("read", prefix) && [
      h("a.button", { href: link("usage", prefix) }, icon("usage"), t.usage),
      button(t.export, run(exportFolder), { symbol: "download", busy: task.busy })],
    mayWriteAny() && button(t.import, () => askToImport(prefix), { symbol: "upload" }),
    prefix && mayPrefix("write", prefix) && button(t.deleteAll, run(askToDeleteAll),
      { class: "danger", symbol: "trash", busy: task.busy }),
  ];
}

export function keysPage({ subject: prefix, query, signal }) {
  const entry = { text: toText(query.q ?? "") ?? "", in: query.in ?? "keys", target: "" };
  const task = action();
  const expiry = countdown(() => state.page?.items ?? [], signal);
  let cursors, state, controller;
  function turn(starts) {
    controller?.abort();
    controller = new AbortController();
    cursors = starts;
    const { start, end, q } = query;
    const range = { prefix, start, end, cursor: starts.at(-1), limit: PAGE_ITEMS,
      preview: PREVIEW_BYTES };
    state = q
      ? searchList({ ...range, contains: q, in: query.in, ignore_case: true }, controller.signal)
      : liveList(range, controller.signal);
    scrollTo(0, 0);
  }
  // Opening a new page would interrupt the typing, and add a step to the browser's history.
  function search() {
    clearTimeout(entry.timer);
    if (signal.aborted) return;
    query = { ...query, q: fromText(entry.text), in: entry.text && entry.in, focus: null };
    history.replaceState(null, "", link("keys", prefix, query));
    turn([null]);
    redraw();
  }
  signal.addEventListener("abort", () => controller.abort());
  turn([null]);

  const folder = () => showName(prefix.slice(parentOf(prefix).length)) || t.allKeys;
  const isLive = () => !query.q && cursors.length === 1;
  const view = () => [
    prefix && breadcrumbs(parentOf(prefix)),
    pageHead([folder(), isLive() && state.page && liveBadge(!state.task.error)],
      state.page && h("a.button", { href: link("watch", prefix, { past: 1 }) }, icon("restore"),
        t.recentChanges),
      folderActions(prefix, task),
      mayWriteAny() && h("a.button.primary", { href: link("new", prefix), "data-shortcut": "n" },
        icon("plus"), t.newKey)),
    errorNotice(task.error),
    folderReport(),
    toolbar(prefix, query, entry, search),
    escapeNotice(entry, "target"),
    h("div.card", resultView(prefix, query, state, cursors, turn, expiry)),
  ];
  return { title: folder, view };
}
