// Runs the calls on standard input with the TypeScript library. See ../README.md.
import assert from "node:assert";
import { appendFileSync, createReadStream, statSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

import { Client, key as keyNamed, KvstoreError, op, UnauthenticatedError } from "kvstore-client";

const kv = new Client({ timeoutMs: process.argv[2] * 1000, readNearest: "KVSTORE_ZONE" in process.env,
  consistency: process.env.KVSTORE_CONSISTENCY });
const show = (item) => `${item.key}=${item.text}`;
let lock, view, idempotencyKey;

function showChange({ revision, key, item, time, user = "" }) {
  assert(time.getFullYear() > 2000);
  return `${revision} ${item ? show(item) : key} ${user}`.trim();
}

async function collect(elements, convert, count) {
  const result = [];
  for await (const element of elements) if (result.push(await convert(element)) === count) break;
  return result;
}

async function inParallel(count, work) {
  await Promise.all(Array.from({ length: 16 }, async () => {
    for (let i = 0; i < count; i++) await work();
  }));
}

async function untilKnown(call) {
  for (let key; ;) {
    try {
      return await call(key);
    } catch (error) {
      if (error.code === "precondition_failed") return undefined;
      if (error.code !== "unavailable" && error.code !== "unknown_outcome") throw error;
      key = error.idempotencyKey;
    }
  }
}

async function tally(key) {
  await untilKnown((idempotencyKey) => kv.put(`${key}/puts`, "x", { idempotencyKey }));
  for (; ; await setTimeout(Math.random() * 200)) {
    const old = await untilKnown(() => kv.get(key)), ifRevision = old.modRevision;
    if (await untilKnown((idempotencyKey) => kv.put(key, { json: old.json() + 1 }, { ifRevision, idempotencyKey }))) return;
  }
}

const calls = {
  get: async ({ key, revision }) => (await kv.get(key, { revision: revision || undefined }))?.text ?? false,
  put: async ({ key, value }) => (await kv.put(key, value)).modRevision,
  swap: async ({ key, value, revision }) => (await kv.put(key, value, { ifRevision: revision })).modRevision,
  repeat: async ({ key, value }) => (await kv.put(key, value, { idempotencyKey })).modRevision,
  async create({ key, value }) {
    const done = await kv.txn({ if: [keyNamed(key).absent()], then: [op.put(key, value)], else: [op.get(key)] });
    return done.succeeded || done.results[0].items[0].text;
  },
  batch: async ({ key, count }) =>
    (await kv.batch(Array.from({ length: count }, (_, i) => op.put(key + i, "x")))).filter(({ error }) => error).length,
  list: ({ key }) => collect(kv.list(key), show),
  count: ({ key }) => kv.count(key),
  delete_each: async ({ key }) =>
    (await collect(kv.list(key, { keysOnly: true }), (item) => kv.delete(item.key))).filter(Boolean).length,
  delete_prefix: ({ key }) => kv.delete({ prefix: key }),
  history: ({ key }) => collect(kv.history(key), showChange),
  watch: ({ key, revision, count }) =>
    collect(kv.watch({ prefix: key }, { fromRevision: revision || undefined }), showChange, count),
  async view({ key, value }) {
    view ??= await kv.view(key);
    for await (const items of view.updates()) if (items.has(value)) return [...items.values()].map(show).sort();
  },
  async await_view({ value }) {
    while ((view.disconnectedForMs === undefined) !== (value === "connected")) await setTimeout(10);
  },
  revisions: async ({ key, value }) => [(await kv.get(key)).storeRevision, (await kv.list(key).next()).value.storeRevision,
    (await kv.snapshot(value)).revision, (await kv.snapshot({ prefix: value })).revision].map(String),
  async watch_own_put({ key, value }) {
    const changes = await kv.openWatch(key);
    await kv.put(key, value);
    return (await collect(changes, showChange, 1))[0];
  },
  upload: async ({ key, value }) =>
    (await kv.upload(key, { size: statSync(value).size, stream: () => createReadStream(value) })).modRevision,
  download: ({ key, value }) => writeFile(value, kv.download(key)),
  lock: async ({ key, value, ttl }) => (lock = await kv.campaign(key, value, { ttlMs: ttl * 1000 })).fencingToken,
  guarded_put: async ({ key, value }) => (await kv.txn({ if: [lock.guard], then: [op.put(key, value)] })).succeeded,
  put_lock_key: async ({ value }) => (await kv.put(lock.key, value)).modRevision,
  put_with_lease: async ({ key, value }) => (await kv.put(key, value, { lease: lock.id })).modRevision,
  refusals: async ({ key, count }) => (await Promise.allSettled(Array.from({ length: count }, () => kv.get(key))))
    .filter(({ reason }) => reason instanceof UnauthenticatedError).length,
  crowd({ key, count }) {
    for (let i = 0; i < count; i++) kv.watch(key).next();
  },
  get_within: ({ key, count }) => kv.get(key, { signal: AbortSignal.timeout(count) }).then(Boolean, String),
  burst: async ({ key, count }) =>
    new Set(await Promise.all(Array.from({ length: count }, async (_, i) => (await kv.put(key + i, "x")).modRevision))).size,
  async close_waiter({ key }) {
    const other = new Client(), ended = assert.rejects(other.lock(key, { ttlMs: 600_000 }));
    while (await kv.count(key) < 2) await setTimeout(10);
    other.close();
    await ended;
  },
  wait_lost: () => lock.waitLost().then(() => !lock.held),
  unlock: () => lock.release().then(() => !lock.lost),
  try_lock: async ({ key }) => (await kv.tryLock(key))?.release() ?? false,
  proclaim: ({ value }) => lock.proclaim(value),
  tally: ({ key, count }) => inParallel(count, () => tally(key)),
  leader: async ({ key }) => (await kv.leader(key))?.text ?? false,
  increment: ({ key, count }) => inParallel(count, () => kv.update(key, (item) => ({ json: (item?.json() ?? 0) + 1 }))),
  contend: ({ key, value, count }) => inParallel(count, async () => {
    const turn = await kv.lock(key);
    appendFileSync(value, `${turn.fencingToken}\n`);
    await setTimeout(5);
    appendFileSync(value, `${turn.fencingToken}\n`);
    await turn.release();
    assert(!turn.lost);
  }),
};

for await (const line of createInterface({ input: process.stdin })) {
  const step = JSON.parse(line);
  try {
    console.log(JSON.stringify({ returns: await calls[step.call](step) ?? true }));
  } catch (error) {
    if (!(error instanceof KvstoreError)) throw error;
    ({ idempotencyKey } = error);
    const fails = error instanceof UnauthenticatedError ? "unauthenticated" : error.code;
    console.log(JSON.stringify({ fails, message: error.message }));
  }
}
