// Shows the changes below a prefix as they happen.

import { changeBadge } from "./history.js";
import {
  author, button, checkbox, clock, dateTime, empty, errorNotice, escapeNotice, form, go, h, icon,
  iconButton, input, link, liveBadge, notice, number, oldestRevision, pageHead, parseName, preview,
  readableRanges, showName, t, table, watch,
} from "./shared.js";

const ROWS_MAX = 200;

function changeRow(change) {
  const { key, revision, time_ms, type, text } = change;
  return {
    key: link("key", key, { revision }),
    cells: [
      h("a.name", { href: link("history", key, { revision }) }, h("span", showName(key))),
      changeBadge(change),
      type === "put" && h("code.preview", text),
      author(change),
      time_ms && h("span", { title: dateTime(time_ms) }, clock(time_ms)),
      number(revision),
    ],
  };
}

function changeTable(changes) {
  const columns = [[t.key, "third"], [t.change], [t.value, "third"], [t.user], [t.time, "number"],
    [t.revision, "number"]];
  return table(t.changes, columns, changes.slice(-ROWS_MAX).reverse().map(changeRow));
}

/** Collects the newest changes. After pause(), resume() continues without a gap. */
function recorder(target, past, signal) {
  const state = { changes: [], count: 0, paused: false, watch: null };
  let controller;
  function add(change) {
    state.count++;
    state.changes.push({ ...change, value: null, text: change.type === "put" && preview(change) });
    if (state.changes.length > 2 * ROWS_MAX) state.changes.splice(0, ROWS_MAX);
  }
  const start = (signal) => (past ? oldestRevision(signal) : null);
  state.resume = () => {
    controller = new AbortController();
    state.watch = watch(controller.signal, target, start, add, state.watch?.revision);
    state.paused = false;
  };
  state.pause = () => {
    controller.abort();
    state.paused = true;
  };
  signal.addEventListener("abort", state.pause);
  state.resume();
  return state;
}

export function watchPage({ subject: prefix, query, signal }) {
  const { start, end, past } = query;
  const state = recorder({ prefix, start, end }, past, signal);
  const entry = { prefix: showName(prefix) };
  const open = (past) => go("watch", parseName(entry.prefix), { past: past ? 1 : null });

  function body() {
    const { error } = state.watch;
    if (error?.code === "permission_denied") return readableRanges("watch");
    if (error && !error.retryable) return h("div.padded", errorNotice(error));
    if (!state.changes.length) return empty("watch", t.noChanges, h("p", t.noChangesBody));
    return [changeTable(state.changes),
      h("div.card-foot", t.changeCount(number(state.count), state.count > ROWS_MAX && ROWS_MAX))];
  }
  const view = () => [
    pageHead([t.watch, state.paused ? h("span.live", t.paused) : liveBadge(state.watch.live)],
      button(t.clear, () => Object.assign(state, { changes: [], count: 0 })),
      state.paused ? button(t.resume, state.resume, { symbol: "play" })
        : button(t.pause, state.pause, { symbol: "pause" })),
    h("div.toolbar",
      form({ class: "joined" }, () => open(past), icon("folder"),
        input(entry, "prefix",
          { "aria-label": t.prefix, placeholder: t.watchPrefix, "data-shortcut": "/" }),
        iconButton(t.watchThis, "arrow", null)),
      checkbox(t.includePast, Boolean(past), open)),
    escapeNotice(entry, "prefix"),
    state.watch.hasGap && notice("warn", t.gap),
    h("div.card", body()),
  ];
  return { title: () => t.watch, view };
}
