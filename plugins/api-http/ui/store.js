// Reads, writes and watches keys. In an item, `key`, `prefix` and `value` are byte strings.
// `value` is null above 1 MiB, and `size` is its length in any case.

import { ApiError, get, readLines, send, write } from "./api.js";
import { bytesField, percentEncode, toArray } from "./bytes.js";
import { redraw } from "./dom.js";
import { repeat, sleep } from "./tasks.js";

export function toItem(json) {
  const value = json.value == null ? null : atob(json.value);
  const [key, prefix] = [bytesField(json, "key"), bytesField(json, "prefix")];
  return { ...json, key, prefix, value, size: json.value_bytes ?? value?.length };
}

export async function list(query, signal) {
  const page = await get("/kv", { consistency: "linearizable", ...query }, { signal });
  return { ...page, items: page.items.map(toItem) };
}

const only = (key) => ({ start: key, end: `${key}\0` });
const pathOf = (key) => `/kv/${percentEncode(key)}`;

// Browsers remove these two names from a path, even if they are percent-encoded.
const fitsInPath = (key) => key !== "." && key !== "..";

/** Returns {item, revision}. Uses a list, because a list omits a large value. */
export async function read(key, revision, signal) {
  const page = await list({ ...only(key), revision }, signal).catch((error) => {
    if (error.code !== "key_too_large") throw error;
    return list({ prefix: key, revision }, signal); // no key is longer than this one
  });
  return { item: page.items[0] ?? null, revision: page.revision };
}

/** Returns a value of any size as a Blob. */
export async function readBlob({ key, value }, revision) {
  if (value !== null) return new Blob([toArray(value)]);
  if (fitsInPath(key)) {
    return (await send("GET", pathOf(key), { query: { raw: true, revision } })).blob();
  }
  const headers = { Accept: "application/x-ndjson" };
  const response = await send("GET", "/kv", { query: { ...only(key), revision }, headers });
  return readBlob(toItem(JSON.parse((await response.text()).split("\n")[0])));
}

const condition = (base) =>
  base ? { "If-Match": `"${base.mod_revision}"` } : { "If-None-Match": "*" };

async function writeInTransaction(key, base, operation) {
  const compares = [{ key, target: "mod_revision", value: base?.mod_revision ?? 0 }];
  const result = await write("POST", "/txn", { json: { compares, then: [{ key, ...operation }] } });
  if (!result.succeeded) throw new ApiError({ code: "precondition_failed" }, 412);
  return result;
}

/** Returns the parameters that give a new value the TTL or lease of an item. */
export const expiryOf = ({ ttl_ms, lease }) => ({ ttl: ttl_ms && `${ttl_ms}ms`, lease });

/**
 * Stores a byte string or a Blob if the key still is the item `base`. If `base` is null, the key
 * must not exist. Otherwise throws "precondition_failed".
 */
export function put(key, value, base, { ttl, lease }) {
  const isBlob = value instanceof Blob;
  if (fitsInPath(key) || isBlob) {
    const body = isBlob ? value : toArray(value);
    return write("PUT", pathOf(key), { query: { ttl, lease }, headers: condition(base), body });
  }
  const expiry = lease && lease === base?.lease ? { keep_lease: true }
    : { ttl, lease: lease && Number(lease) };
  return writeInTransaction(key, base, { op: "put", value: btoa(value), ...expiry });
}

export function remove(item) {
  if (!fitsInPath(item.key)) return writeInTransaction(item.key, item, { op: "delete" });
  return write("DELETE", pathOf(item.key), { headers: condition(item) });
}

/** Returns a page of a key's changes, newest first. */
export async function readHistory(query, signal) {
  const page = await get("/history", { consistency: "linearizable", ...query }, { signal });
  return { ...page, events: page.events.map(toItem) };
}

/** Returns the oldest revision that this node can still read. */
export async function oldestRevision(signal) {
  return Math.max(1, (await get("/cluster/status", {}, { signal })).compacted_revision);
}

/**
 * Passes each change to `onChange` once, and reconnects after failures. `start` returns the first
 * revision, or null for new changes. It is called again if the position has been compacted.
 * Returns {live, error, hasGap, revision}. All changes up to `revision` have been delivered.
 * Pass it to a later call to continue from there.
 */
export function watch(signal, target, start, onChange, revision = null) {
  const state = { live: false, error: null, hasGap: false, revision };
  async function follow(signal) {
    const from = state.revision === null ? await start(signal) : state.revision + 1;
    const query = { ...target, from_revision: from, origin: true, heartbeat: "1s" };
    let changes = [];
    for await (const lines of readLines("/watch", query, signal)) {
      signal.throwIfAborted();
      for (const line of lines) {
        if (line.type === "error") throw new ApiError(line.error);
        if (line.type !== "progress") changes.push(toItem(line));
        if (line.more) continue;
        changes.forEach(onChange);
        changes = [];
        state.revision = line.revision;
      }
      Object.assign(state, { live: true, error: null });
      redraw();
      await sleep(50); // limits the rate of redraws
    }
  }
  repeat(signal, 1000, (signal) => follow(signal).catch((error) => {
    if (error.code === "compacted") Object.assign(state, { revision: null, hasGap: true });
    Object.assign(state, { live: false, error: signal.aborted ? null : error });
    throw error;
  }));
  return state;
}
