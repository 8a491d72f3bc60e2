// The list of leases, and one lease with its keys.

import {
  button, bytesField, duration, empty, errorNotice, facts, field, get, go, h, input, link, loading,
  nameLink, openDialog, pageHead, pager, redraw, repeat, request, showName, t, table, toast,
} from "./shared.js";

const PAGE_LEASES = 100;
const pathOf = (id) => `/leases/${encodeURIComponent(id)}`;

/** Polls one page of a list whose pages begin `after` an element. */
function polledPages(path, query, signal) {
  const state = { starts: [null], page: null };
  state.load = async (signal) => {
    const { starts } = state;
    const page = await get(path, { ...query, after: starts.at(-1) }, { signal });
    if (starts === state.starts) state.page = page;
  };
  state.turn = (starts) => Object.assign(state, { starts, page: null });
  state.task = repeat(signal, 1000, state.load);
  return state;
}

/** Reads the keys of each listed lease once. Returns a Map from its id to a short description. */
function keySummaries(list, signal) {
  const summaries = new Map();
  repeat(signal, 500, async (signal) => {
    const ids = list.page?.leases.map((lease) => lease.id) ?? [];
    for (const id of summaries.keys()) {
      if (!ids.includes(id)) summaries.delete(id);
    }
    for (const id of ids.filter((id) => !summaries.has(id))) {
      const { keys, more_keys } = await get(pathOf(id), {}, { signal }).catch((error) => {
        if (error.status === 403) summaries.set(id, ""); // only other failures are repeated
        throw error;
      });
      const count = more_keys ? t.moreThan(t.keyCount(keys.length)) : t.keyCount(keys.length);
      const first = keys.length > 0 && showName(bytesField(keys[0], "key"));
      summaries.set(id, first ? `${first} (${count})` : t.none);
      redraw();
    }
  });
  return summaries;
}

function remaining({ remaining_ms, ttl_ms }) {
  const bar = h("progress", { max: ttl_ms, value: remaining_ms, "aria-hidden": true });
  return h("span.remaining", bar, duration(remaining_ms));
}

function askToCreate() {
  const entry = { ttl: "60s" };
  const body = () => [h("p", t.leasesBody), field(t.ttlField, input(entry, "ttl"))];
  const run = async () => go("leases", (await request("POST", "/leases", { json: entry })).id);
  openDialog({ title: t.newLease, body, confirm: t.create, run });
}

function askToRevoke({ id, keys, more_keys }, isFirstPage) {
  const count = t.keyCount(keys.length);
  const body = () => h("p", t.revokeBody(more_keys || !isFirstPage ? t.moreThan(count) : count));
  async function run() {
    toast(t.deletedKeys((await request("DELETE", pathOf(id))).deleted));
    go("leases");
  }
  openDialog({ title: t.revokeNamed(id), body, confirm: t.revoke, danger: true, run });
}

function leaseListPage(signal) {
  const state = polledPages("/leases", { limit: PAGE_LEASES }, signal);
  const summaries = keySummaries(state, signal);
  function body({ page, starts, turn, task }) {
    if (!page) return task.error ? h("div.padded", errorNotice(task.error)) : loading();
    const { leases, more } = page;
    if (!leases.length && starts.length === 1) return empty("leases", t.noLeases, t.leasesBody);
    const rows = leases.map((lease) => ({
      key: lease.id,
      cells: [nameLink(link("leases", lease.id), "leases", lease.id),
        h("span.preview", summaries.get(lease.id)), duration(lease.ttl_ms), remaining(lease)],
    }));
    const columns = [[t.leaseId, "third"], [t.keys], ["TTL", "number"], [t.timeLeft, "time-left"]];
    return [
      table(t.leases, columns, rows),
      pager(t.pageSummary(starts.length, leases.length, more), starts, more && leases.at(-1).id,
        turn),
    ];
  }
  const view = () => [
    pageHead(t.leases, button(t.newLease, askToCreate, { class: "primary", symbol: "plus" })),
    h("div.card", body(state)),
  ];
  return { title: () => t.leases, view };
}

function leasePage(id, signal) {
  const state = polledPages(pathOf(id), {}, signal);
  function body({ page, starts, turn, task }) {
    if (task.error?.code === "lease_not_found") {
      return h("div.card", empty("leases", t.leaseEnded, t.errors.lease_not_found));
    }
    if (!page) return errorNotice(task.error) ?? h("div.card", loading());
    const keys = page.keys.map((entry) => bytesField(entry, "key"));
    const rows = keys.map((key) => ({ key, cells: [nameLink(link("key", key), "file", key)] }));
    return [
      h("div.card", facts([["TTL", duration(page.ttl_ms)], [t.timeLeft, remaining(page)]])),
      h("div.card", keys.length === 0 && starts.length === 1 ? empty("keys", t.noLeaseKeys) : [
        table(t.keys, [[t.key]], rows),
        pager(t.keyCount(keys.length), starts, page.more_keys && keys.at(-1), turn)]),
    ];
  }
  const revoke = () => askToRevoke(state.page, state.starts.length === 1);
  const view = () => [
    h("nav.crumbs", { "aria-label": t.path }, h("a", { href: link("leases") }, t.leases)),
    pageHead(t.leaseNamed(id), state.page && state.task.error?.code !== "lease_not_found" &&
      button(t.revoke, revoke, { class: "danger", symbol: "trash" })),
    body(state),
  ];
  return { title: () => t.leaseNamed(id), view };
}

export const leasesPage = ({ subject, signal }) =>
  subject ? leasePage(subject, signal) : leaseListPage(signal);
