// The retained versions of a key, with their differences. Also works for a deleted key.

import { download, keyHead } from "./key.js";
import {
  action, author, badge, button, cached, changeSummary, dateTime, diffView, empty, errorNotice,
  expiryOf, formatsOf, h, loading, mayKey, number, openDialog, put, read, readBlob, readHistory,
  segments, showName, t, toast, valueView, watch,
} from "./shared.js";

const VERSIONS_MAX = 500;
const KEPT_VALUE_BYTES_MAX = 16_384;

// Larger values are read when they are shown.
function toVersion(change) {
  const isKept = change.size <= KEPT_VALUE_BYTES_MAX || change.value === null;
  return { ...change, value: isKept ? change.value : undefined };
}

/** Collects the changes of a key, newest first. `versions` is null until they have been read. */
function liveHistory(key, signal) {
  const state = { versions: null, oldest: 1 };
  function add(version) {
    const before = state.versions[0]?.value;
    const summary = before && version.value && changeSummary(before, version.value);
    state.versions.unshift({ ...version, summary });
    state.versions.length = Math.min(state.versions.length, VERSIONS_MAX);
  }
  async function start(signal) {
    let page = await readHistory({ key }, signal);
    const [revision, found] = [page.revision, page.events.map(toVersion)];
    while (page.more && found.length < VERSIONS_MAX) {
      page = await readHistory({ key, cursor: page.cursor }, signal);
      found.push(...page.events.map(toVersion));
    }
    Object.assign(state, { versions: [], oldest: page.oldest_revision });
    found.reverse().forEach(add);
    return revision + 1;
  }
  state.watch = watch(signal, { key }, start, (change) => add(toVersion(change)));
  // A version's own revision may be compacted, but not the last one at which it was current.
  state.readableAt = ({ revision }) => {
    const next = state.versions.findLast((version) => version.revision > revision);
    return next ? next.revision - 1 : Math.max(revision, state.oldest);
  };
  return state;
}

// An existing key keeps its TTL or lease. A deleted key gets that of the old version.
async function restore(state, version, current) {
  const value = await readBlob(version, state.readableAt(version));
  async function store(expiry) {
    await put(version.key, version.value ?? value, current, expiry);
    toast(t.restored(number(version.revision)));
  }
  await store(expiryOf(current ?? version)).catch((error) => {
    if (error.code !== "lease_not_found") throw error;
    const body = () => h("p", t.leaseEndedBody);
    openDialog({ title: t.leaseEnded, body, confirm: t.restore, run: () => store({}) });
  });
}

// The history compares a version with its predecessor. A restore replaces the current value.
async function askToRestore(state, version, done) {
  let current, difference;
  async function compare() {
    current = (await read(version.key)).item;
    difference = current && diffView(t.changes, current.value, version.value);
  }
  const run = () => restore(state, version, current).then(done, async (error) => {
    if (error.code === "precondition_failed") await compare();
    throw error;
  });
  await compare();
  if (!current) return run();
  const body = () => [h("p", t.restoreBody), h("div.card", difference)];
  openDialog({ title: t.restoreNamed(number(version.revision)), body, confirm: t.restore, run });
}

export function changeBadge({ type, expired, version }) {
  if (type === "delete") return badge("bad", expired ? t.expired : t.deleted);
  return version === 1 ? badge("good", t.created) : badge("info", t.updated);
}

function versionList(state, selected, select) {
  const { versions, oldest } = state;
  const end = versions.length === VERSIONS_MAX ? t.newestVersions(VERSIONS_MAX)
    : oldest > 1 && t.historyBegins(number(oldest));
  return h("div.card",
    h("ol.versions", { "aria-label": t.history }, versions.map((version) =>
      h("li", { key: version.revision }, h("button",
        { "aria-pressed": version === selected, onclick: () => select(version) },
        h("strong", t.revisionNamed(number(version.revision))), changeBadge(version),
        h("span.muted", version.time_ms ? dateTime(version.time_ms) : t.timeUnknown),
        h("span.muted", author(version)),
        version.summary && h("code.preview", version.summary))))),
    end && h("p.note", end));
}

function contentView(version, previous, mode) {
  const valueOf = (change) => (change?.type === "put" ? change.value : "");
  const value = valueOf(version.type === "put" ? version : previous);
  if (mode === "changes" && previous) {
    return diffView(t.changes, valueOf(previous), valueOf(version));
  }
  return value === null ? h("p.note", t.largeValueBody) : valueView(value, formatsOf(value)[0]);
}

export function historyPage({ subject: key, query, signal }) {
  const state = liveHistory(key, signal);
  const task = action();
  const contentOf = cached(contentView);
  let revision = Number(query.revision);
  let mode = "changes";

  // Returns an action whose `versions` have their values once it has finished.
  const withValues = cached((...versions) => {
    const loader = action();
    async function load(version) {
      if (version?.type !== "put" || version.value !== undefined) return version;
      return { ...version, ...(await read(key, state.readableAt(version), signal)).item };
    }
    loader.run(async () => (loader.versions = await Promise.all(versions.map(load))));
    return loader;
  });

  function detailView(selected, before) {
    const { versions: [version, previous] = [], error } = withValues(selected, before);
    // The version to restore after a delete is the one before it.
    const source = selected.type === "put" ? version : previous;
    const isCurrent = source && source.revision === state.versions[0].revision;
    const run = (work) => () => task.run(work);
    return h("section.card", { "aria-label": t.revisionNamed(number(selected.revision)) },
      h("div.card-head",
        segments(t.showAs, { changes: t.changes, value: t.value }, mode, (name) => (mode = name)),
        source?.type === "put" && h("div.actions",
          button(t.download, run(() => download(source, state.readableAt(source)))),
          isCurrent ? badge("good", t.currentVersion) : mayKey("write", key) &&
            button(selected.type === "put" ? t.restoreThis : t.restoreDeleted,
              run(() => askToRestore(state, source, () => (revision = Infinity))),
              { class: "primary", symbol: "restore", busy: task.busy }))),
      version ? contentOf(version, previous, mode) : errorNotice(error) ?? loading());
  }

  function body() {
    const { versions } = state;
    if (!versions) return errorNotice(state.watch.error) ?? h("div.card", loading());
    if (versions.length === 0) {
      return h("div.card", empty("restore", t.noHistory, h("p", t.noHistoryBody)));
    }
    const index = Math.max(0, versions.findIndex((version) => version.revision === revision));
    revision ||= versions[0].revision; // later changes must not move the selection
    return h("div.history",
      versionList(state, versions[index], (version) => (revision = version.revision)),
      detailView(versions[index], versions[index + 1]));
  }
  const view = () => [keyHead(key, "history"), errorNotice(task.error), body()];
  return { title: () => `${t.history} · ${showName(key)}`, view };
}
