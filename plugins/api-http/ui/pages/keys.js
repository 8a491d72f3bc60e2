// One level of keys, or the results of a search below a prefix.

import {
  action, breadcrumbs, button, bytesField, empty, errorNotice, expiry, focus, form, fromText, get,
  go, h, icon, iconButton, input, link, list, liveBadge, loading, mayPrefix, mayWriteAny, nameLink,
  number, openDialog, pageHead, pager, parentOf, parseName, readableRanges, redraw, repeat, select,
  showName, size, sleep, t, table, toast, toText, write,
} from "./shared.js";

const PAGE_ITEMS = 200;
const FLASH_MS = 900;
const nameOf = (item) => item.prefix ?? item.key;

/**
 * Loads a page again after each change below its prefix. A long poll instead of a stream keeps
 * the cost at one request a second, however many keys change.
 */
function liveList(query, signal) {
  const state = { page: null, changed: new Set() };
  const { prefix, start, end } = query;
  async function waitForChange(signal) {
    const from_revision = state.page.revision + 1;
    const { events } = await get("/watch", { prefix, start, end, from_revision, wait: "25s" },
      { signal }).catch(() => ({ events: [] })); // the next list reports a lasting failure
    return events.map((event) => bytesField(event, "key"));
  }
  state.task = repeat(signal, 50, async (signal) => {
    const keys = state.page && !state.task.error ? await waitForChange(signal) : [];
    if (state.task.error) await sleep(2000);
    const before = state.page;
    state.page = await list({ ...query, separator: start || end ? null : "/" }, signal);
    if (!before) return;
    const isChanged = (item) => item.mod_revision > before.revision ||
      (item.prefix && keys.some((key) => key.startsWith(item.prefix)));
    state.changed = new Set(state.page.items.filter(isChanged).map(nameOf));
    redraw();
    await sleep(FLASH_MS);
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

async function askToDeleteAll(prefix) {
  const { count } = await get("/kv", { prefix, count_only: true });
  const name = showName(prefix);
  async function run() {
    const { deleted } = await write("DELETE", "/kv", { query: { prefix } });
    toast(t.deletedKeys(deleted));
    go("keys", parentOf(prefix));
  }
  const body = () => h("p", t.deleteAllBody(h("strong", t.keyCount(count)), h("code", name)));
  openDialog({ title: t.deleteAll, body, confirm: t.delete, danger: true, typed: name, run });
}

function keyTable(prefix, { page, changed }) {
  const columns = [[t.name, "wide"], [t.expires], [t.size, "number"], [t.keyVersion, "number"],
    [t.revision, "number"]];
  return table(t.keys, columns, page.items.map((item) => {
    const name = nameOf(item);
    const label = name.slice(prefix.length) || name;
    const cells = item.prefix ? [nameLink(link("keys", name), "folder", label), "", "", "", ""]
      : [nameLink(link("key", name), "file", label), expiry(item), size(item.size),
        number(item.version), number(item.mod_revision)];
    return { key: link(item.prefix ? "keys" : "key", name), class: changed.has(name) && "flash",
      cells };
  }));
}

function toolbar(prefix, query, entry) {
  function goTo() {
    const name = parseName(entry.target);
    go(name === "" || name.endsWith("/") ? "keys" : "key", name);
  }
  const { start, end } = query;
  const search = () => go("keys", prefix,
    { start, end, q: fromText(entry.text), in: entry.text && entry.in, focus: "search" });
  return h("div.toolbar",
    form({ class: "joined", role: "search" }, search,
      icon("search"),
      input(entry, "text", { type: "search", "aria-label": t.search, "data-shortcut": "/",
        placeholder: prefix ? t.searchBelow : t.searchAll, created: query.focus && focus }),
      select(entry, "in", { keys: t.inNames, values: t.inValues },
        { "aria-label": t.searchIn, onchange: () => entry.text && search() }),
      iconButton(t.search, "arrow", null)),
    form({ class: "joined" }, goTo,
      input(entry, "target", { "aria-label": t.goTo, placeholder: t.goTo }),
      iconButton(t.go, "arrow", null)));
}

function resultView(prefix, query, state, cursors, turn) {
  const { page, task } = state;
  if (task.error?.code === "permission_denied") return readableRanges("keys");
  if (!page) {
    return task.error ? h("div.padded", errorNotice(task.error))
      : [loading(), state.scanned > 0 && h("p.note", t.scanned(number(state.scanned)))];
  }
  if (page.items.length || cursors.length > 1) {
    const summary = t.pageSummary(cursors.length, page.items.length, page.more);
    return [keyTable(prefix, state), pager(summary, cursors, page.cursor, turn)];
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

export function keysPage({ subject: prefix, query, signal }) {
  const entry = { text: toText(query.q ?? "") ?? "", in: query.in ?? "keys", target: "" };
  const counting = action();
  let cursors, state, controller;
  function turn(starts) {
    controller?.abort();
    controller = new AbortController();
    cursors = starts;
    const { start, end, q } = query;
    const range = { prefix, start, end, cursor: starts.at(-1), limit: PAGE_ITEMS, keys_only: true };
    state = q ? searchList({ ...range, contains: q, in: query.in }, controller.signal)
      : liveList(range, controller.signal);
    scrollTo(0, 0);
  }
  signal.addEventListener("abort", () => controller.abort());
  turn([null]);

  const folder = () => showName(prefix.slice(parentOf(prefix).length)) || t.allKeys;
  const view = () => [
    prefix && breadcrumbs(parentOf(prefix)),
    pageHead([folder(), !query.q && state.page && liveBadge(!state.task.error)],
      state.page && h("a.button", { href: link("watch", prefix, { past: 1 }) }, icon("restore"),
        t.recentChanges),
      prefix && mayPrefix("write", prefix) && button(t.deleteAll,
        () => counting.run(() => askToDeleteAll(prefix)),
        { class: "danger", symbol: "trash", busy: counting.busy }),
      mayWriteAny() && h("a.button.primary", { href: link("new", prefix), "data-shortcut": "n" },
        icon("plus"), t.newKey)),
    errorNotice(counting.error),
    toolbar(prefix, query, entry),
    h("div.card", resultView(prefix, query, state, cursors, turn)),
  ];
  return { title: folder, view };
}
