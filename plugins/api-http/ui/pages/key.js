// The value of one key, and the page for a new key.

import { countdown } from "../ttl.js";
import { editor } from "./editor.js";
import {
  action, author, breadcrumbs, button, cached, dateTime, empty, errorNotice, facts, formatsOf, go,
  h, icon, iconButton, link, loading, mayKey, number, openDialog, pageHead, parentOf, read,
  readBlob, readHistory, redraw, remove, saveBlob, segments, showName, size, t, toast, toText,
  valueView, watch,
} from "./shared.js";

/** The heading and the tabs of the pages "key" and "history". */
export function keyHead(key, current, ...actions) {
  const tab = (page, label) =>
    h("a", { href: link(page, key), "aria-current": page === current ? "page" : null }, label);
  const copy = () => navigator.clipboard.writeText(showName(key)).then(() => toast(t.copied));
  return [
    breadcrumbs(parentOf(key)),
    pageHead([showName(key.slice(parentOf(key).length)),
      navigator.clipboard && iconButton(t.copyName, "copy", copy)], actions),
    h("nav.tabs", { "aria-label": t.key }, tab("key", t.value), tab("history", t.history)),
  ];
}

export async function download(item, revision) {
  const name = toText(item.key.slice(parentOf(item.key).length)) ?? "value";
  saveBlob(await readBlob(item, revision), name);
}

function askToDelete(item) {
  const name = showName(item.key);
  async function run() {
    await remove(item);
    toast(t.deletedNamed(name));
  }
  const body = () => h("p", t.deleteKeyBody(h("code", name)));
  openDialog({ title: t.deleteKey, body, confirm: t.delete, danger: true, run });
}

/** Keeps `item` current. It is undefined until it has been read, and null for a missing key. */
function liveKey(key, signal) {
  const state = { item: undefined, revision: 0, origin: null };
  state.load = async (signal) => {
    const { item, revision } = await read(key, null, signal);
    if (revision >= state.revision) Object.assign(state, { item, revision });
    redraw();
  };
  // Only a change has the time and the user.
  async function start(signal) {
    await state.load(signal);
    const { item, revision } = state;
    if (item) {
      [state.origin] = (await readHistory({ key, limit: 1, keys_only: true }, signal)).events;
    }
    return revision + 1;
  }
  state.watch = watch(signal, { key }, start, (change) => {
    state.origin = change;
    if (change.revision <= state.revision) return;
    state.item = change.type === "put" ? change : null;
    state.revision = change.revision;
  });
  return state;
}

function factsView({ item, origin }, expiry) {
  const change = origin?.revision === item.mod_revision ? origin : {};
  return h("div.card", facts([
    [t.changed, change.time_ms ? h("time", dateTime(change.time_ms)) : "–"],
    [t.changedBy, author(change) ?? "–"],
    [t.revision, number(item.mod_revision)],
    [t.keyVersion, number(item.version)],
    [t.size, size(item.size)],
    [t.expires, expiry(item) || t.never],
  ]));
}

function missingView(key, create) {
  return h("div.card", empty("file", t.noSuchKey, h("p", t.noSuchKeyBody), h("div.actions",
    h("a.button", { href: link("history", key) }, icon("restore"), t.showHistory),
    h("a.button", { href: link("keys", `${key}/`) }, icon("folder"), t.openAsPrefix),
    mayKey("write", key) && button(t.createKey, create, { class: "primary", symbol: "plus" }))));
}

export function keyPage({ subject: key, signal }) {
  const state = liveKey(key, signal);
  const expiry = countdown(() => (state.item ? [state.item] : []), signal);
  const downloading = action();
  const [formatsFor, viewOf] = [cached(formatsOf), cached(valueView)];
  let editing = null;
  let chosen = null;

  async function closeEditor(hasChanged) {
    if (hasChanged) await state.load().catch(() => null); // otherwise the watch delivers it later
    editing = null;
    redraw();
    queueMicrotask(() => document.querySelector("[data-shortcut=e]")?.focus());
  }
  const edit = () => (editing = editor({ key, base: state.item, close: closeEditor }));

  function valueCard({ value }) {
    if (value === null) return empty("download", t.largeValue, h("p", t.largeValueBody));
    const formats = formatsFor(value);
    const format = formats.includes(chosen) ? chosen : formats[0];
    const options = Object.fromEntries(formats.map((name) => [name, t[name]]));
    return [
      h("div.card-head", segments(t.showAs, options, format, (name) => (chosen = name)),
        mayKey("write", key) &&
          button(t.edit, edit, { class: "primary", symbol: "edit", "data-shortcut": "e" })),
      viewOf(value, format),
    ];
  }

  function view() {
    const { item, watch: { error } } = state;
    const save = () => downloading.run(() => download(item, null));
    return [
      keyHead(key, "key", item && !editing && [
        button(t.download, save, { symbol: "download", busy: downloading.busy }),
        mayKey("write", key) &&
          button(t.delete, () => askToDelete(item), { class: "danger", symbol: "trash" })]),
      errorNotice(downloading.error ?? (item === undefined || !error?.retryable ? error : null)),
      item === undefined && !error && h("div.card", loading()),
      item && factsView(state, expiry),
      editing ? editing.view(item)
        : [item && h("div.card", valueCard(item)), item === null && missingView(key, edit)],
    ];
  }
  return { title: () => showName(key), view, isDirty: () => editing?.isDirty() };
}

export function newKeyPage({ subject: prefix }) {
  const close = (key) => (key ? go("key", key) : go("keys", prefix));
  const editing = editor({ prefix, base: null, close });
  const view = () => [breadcrumbs(prefix), pageHead(t.newKey), editing.view(null)];
  return { title: () => t.newKey, view, isDirty: editing.isDirty };
}
