// Reads and writes many keys. None of this is atomic.

import { ApiError, write } from "./api.js";
import { fromArray, showName } from "./bytes.js";
import { redraw } from "./dom.js";
import { expiryOf, list, put, read, readBlob } from "./store.js";

/**
 * @typedef {import("./export_file.js").Entry} Entry
 * @typedef {{written: number, kept: number, leased: number}} Tally
 * @typedef {{revision: number, deleted: number}} Deletion the first keys of a prefix
 */

const BATCH_KEYS_MAX = 500;
const BATCH_BYTES_MAX = 512 * 1024;
const DELETION_KEYS_MAX = 10_000;
const LEASE_ERRORS = ["lease_not_found", "permission_denied"];

/** Yields the pages of a list, all at one revision. @param {object} query */
async function* pagesOf(query) {
  let page = await list(query);
  yield page;
  while (page.more) {
    page = await list({ ...query, revision: page.revision, cursor: page.cursor });
    yield page;
  }
}

/**
 * Yields the first `count` keys below a prefix, with their whole values.
 * @param {string} prefix @param {number} [revision]
 * @param {(bytes: number) => void} [admit] may throw before a value is loaded
 * @returns {AsyncGenerator<Entry>}
 */
export async function* readAll(prefix, revision, count = Infinity, admit = () => {}) {
  for await (const page of pagesOf({ prefix, revision })) {
    for (const item of page.items) {
      admit(item.size);
      const blob = item.value === null && await readBlob(item, page.revision);
      yield blob ? { ...item, value: fromArray(new Uint8Array(await blob.arrayBuffer())) } : item;
      if (--count === 0) return;
    }
  }
}

/** @param {Entry[]} entries @param {boolean} replaces @returns {Promise<any[]>} their errors */
async function putBatch(entries, replaces) {
  const operations = entries.map(({ key, value, ttl_ms }) => ({ op: "put", key_base64: btoa(key),
    value: btoa(value), ttl: ttl_ms && `${ttl_ms}ms`, ...(!replaces && { if_absent: true }) }));
  try {
    const { results } = await write("POST", "/batch", { json: { operations } });
    return results.map((/** @type {{error?: object}} */ result) => result.error);
  } catch (/** @type {any} */ error) {
    if (![400, 413].includes(error.status)) throw error;
    if (entries.length === 1) return [error];
    const half = entries.length >> 1; // the server may have lower limits
    return [...await putBatch(entries.slice(0, half), replaces),
      ...await putBatch(entries.slice(half), replaces)];
  }
}

/**
 * Counts each entry in `tally`. Stops after the first request in which a key fails.
 * @param {AsyncIterable<Entry> | Entry[]} entries
 * @param {boolean} replaces if false, keys that exist are kept
 * @param {Tally} tally
 */
export async function writeAll(entries, replaces, tally) {
  /** @type {Entry[]} */
  let batch = [];
  let bytes = 0;
  /** @param {Entry[]} sent @param {any[]} errors */
  function count(sent, errors) {
    let failure;
    for (const [index, error] of errors.entries()) {
      if (!error) tally.written++;
      else if (error.code === "precondition_failed") tally.kept++;
      else if (sent[index].lease && LEASE_ERRORS.includes(error.code)) tally.leased++;
      else failure ??= { ...error, message: `${showName(sent[index].key)}: ${error.message}` };
    }
    redraw();
    if (failure) throw new ApiError(failure);
  }
  async function flush() {
    if (batch.length) count(batch, await putBatch(batch, replaces));
    [batch, bytes] = [[], 0];
  }
  for await (const entry of entries) {
    const { key, value, ttl_ms, lease } = entry;
    if (lease && [10, 16].some((base) => key.endsWith(`/${BigInt(lease).toString(base)}`))) {
      tally.leased++; // the key of a lock, which would block its queue
    } else if (lease || value.length > BATCH_BYTES_MAX) { // JSON would round a lease id
      const base = replaces ? (await read(key)).item : null;
      const done = put(key, value, base, expiryOf({ ttl_ms, lease }));
      count([entry], [await done.then(() => null, (error) => error)]);
    } else {
      bytes += key.length + value.length;
      if (batch.push(entry) === BATCH_KEYS_MAX || bytes > BATCH_BYTES_MAX) await flush();
    }
  }
  await flush();
}

/**
 * Sends one request for each transaction, because readDeleted() needs all their revisions.
 * @param {string} prefix @param {(deletion: Deletion) => void} onDeleted
 */
export async function deleteAll(prefix, onDeleted) {
  for (let more = true; more;) {
    const result = await write("DELETE", "/kv", { query: { prefix, limit: DELETION_KEYS_MAX } });
    if (result.deleted > 0) onDeleted(result);
    more = result.more;
  }
}

/** Yields exactly the keys of a deletion. @param {string} prefix @param {Deletion} deletion */
export const readDeleted = (prefix, { revision, deleted }) =>
  readAll(prefix, revision - 1, deleted);
