import "./dispose.js";

import { type Call, type Lane, post } from "./call.js";
import { Caller } from "./caller.js";
import { ConditionFailedError, LeaseNotFoundError } from "./errors.js";
import { fetchTransport } from "./fetch.js";
import { Lease, Lock, readQueue, waitForQueue } from "./leases.js";
import { type ClientOptions, headerValue, settingsOf } from "./options.js";
import type { Platform } from "./platform.js";
import { LINEARIZABLE, Reads } from "./reads.js";
import { interruptible, linger, pause, until } from "./signals.js";
import { comparesOf, type Operation, type Result, resultOf, type Txn, type TxnResult } from "./txn.js";
import {
  type CallOptions, type Change, type DeleteOptions, Item, type Keys, type LeaseOptions, type ListOptions,
  type PutOptions, type ReadOptions, type Snapshot, type Source, type Value, type WatchOptions, type WriteOptions,
} from "./types.js";
import { View } from "./view.js";
import { Watcher } from "./watch.js";
import {
  checkKey, checkOptions, duration, keyPath, type Query, selector, valueBytes, type WireItem, type WirePage, type WireResult,
} from "./wire.js";

/** The calls of `Client`, which are the same on all platforms. */
export class BaseClient {
  readonly #caller: Caller;
  readonly #platform: Platform;
  readonly #read: Query;

  /** @internal */
  constructor(options: ClientOptions, platform: Platform) {
    const settings = settingsOf(options, platform);
    this.#platform = platform;
    this.#caller = new Caller(settings, settings.fetch ? fetchTransport(settings.fetch as typeof fetch) : platform.connect(settings));
    this.#read = { consistency: options.consistency, max_staleness: duration(options.maxStalenessMs) };
  }

  /**
   * Ends all calls, watches and views. Leases and locks that are still held will expire.
   * Await it before `process.exit()`, so that waiters can leave their queues.
   */
  close(): void;
  close(): Promise<void> {
    return this.#caller.close();
  }

  /** Closes it, for `await using`. It takes up to a second for waiters to leave their queues. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.#caller.close();
  }

  /** Returns the item of a key, or undefined if it does not exist. */
  async get(key: string, options: ReadOptions = {}): Promise<Item | undefined> {
    const { revision, signal } = checkOptions(options, "revision", "signal");
    return (await new Reads(this.#caller, signal).get(key, { revision, ...this.#read })).items[0];
  }

  /** Returns the items of a key or a prefix with the store's revision, even if there are none. */
  async snapshot(keys: Keys, options: CallOptions = {}): Promise<Snapshot> {
    const reads = new Reads(this.#caller, checkOptions(options, "signal").signal);
    return typeof keys === "string" ? reads.get(keys, this.#read) : reads.snapshot(keys.prefix, this.#read);
  }

  /** Stores a value, and returns the new version. */
  async put(key: string, value: Value, options: PutOptions = {}): Promise<Item> {
    const bytes = valueBytes(value);
    return new Item(await this.#put(key, bytes, options), bytes);
  }

  /** Deletes a key or a prefix, and returns the number of deleted keys. */
  async delete(keys: Keys, options: DeleteOptions = {}): Promise<number> {
    const target = typeof keys === "string" ? { path: keyPath(keys), key: sharedKey(keys, options) } : { path: "/kv", query: selector(keys) };
    const call = { method: "DELETE", ...target, headers: conditions(options), ...this.#write(options, ["ifRevision"]) };
    return (await this.#caller.run<{ deleted: number }>(call)).deleted;
  }

  /**
   * Stores what `change` returns for the current item, with the key's lease or full TTL.
   * After a conflicting write, it calls `change` again. An exception from it ends the update.
   */
  async update(key: string, change: (current: Item | undefined) => Value | Promise<Value>,
    options: CallOptions = {}): Promise<Item> {
    const { signal } = checkOptions(options, "signal");
    for (let conflicts = 0; ; await pause(conflicts++, signal)) {
      const { items: [old] } = await new Reads(this.#caller, signal).get(key, LINEARIZABLE);
      const value = await change(old);
      try {
        return await this.put(key, value, { ifRevision: old?.modRevision ?? 0, ttlMs: old?.ttlMs, lease: old?.lease, signal });
      } catch (error) {
        if (!(error instanceof ConditionFailedError)) throw error;
      }
    }
  }

  /** Yields the items with a prefix in the order of their keys, all from one revision. */
  async* list(prefix: string, options: ListOptions = {}): AsyncGenerator<Item> {
    const { revision, keysOnly, reverse, signal } = checkOptions(options, "revision", "keysOnly", "reverse", "signal");
    const reads = new Reads(this.#caller, signal);
    const query = { ...this.#read, ...selector({ prefix }), revision, keys_only: keysOnly, reverse };
    for await (const page of reads.pages("/kv", query)) {
      for (const item of page.items) yield reads.item(item, page.revision);
    }
  }

  /** Returns the number of keys with a prefix. */
  async count(prefix: string, options: ReadOptions = {}): Promise<number> {
    const { revision, signal } = checkOptions(options, "revision", "signal");
    const query = { ...this.#read, ...selector({ prefix }), revision, count_only: true };
    return (await new Reads(this.#caller, signal).run<WirePage>("/kv", query)).count;
  }

  /** Atomically runs `then` if all conditions hold, and `else` if not. */
  async txn({ if: compares, ...branches }: Txn, options: WriteOptions = {}): Promise<TxnResult> {
    const operations = [...branches.then ?? [], ...branches.else ?? []];
    const call = post("/txn", { compares: compares?.flatMap(comparesOf), ...branches }, this.#write(options, [], operations));
    const done = await this.#caller.run<Omit<TxnResult, "results"> & { results: WireResult[] }>(call);
    return { ...done, results: done.results.map((result) => resultOf(result, call)) };
  }

  /** Runs up to 1,000 operations on single keys. Each may fail alone: check its `error`. */
  async batch(operations: Operation[], options: WriteOptions = {}): Promise<Result[]> {
    if (operations.length === 0) return [];
    const call = post("/batch", { operations }, this.#write(options, [], operations));
    const { results } = await this.#caller.run<{ results: WireResult[] }>(call);
    return results.map((result) => resultOf(result, call));
  }

  /** Like `put()`, for a value such as a `Blob` that need not fit into memory. The result has no value. */
  async upload(key: string, source: Source, options: PutOptions = {}): Promise<Item> {
    if (!Number.isSafeInteger(source.size)) throw new TypeError("the source must be a Blob or { size, stream }");
    return new Item(await this.#put(key, source, options));
  }

  /** Yields a value in pieces. A missing key throws a `KvstoreError` with the code "not_found". */
  download(key: string, options: ReadOptions = {}): AsyncGenerator<Uint8Array> {
    const query = { ...this.#read, revision: checkOptions(options, "revision", "signal").revision };
    return interruptible(options.signal, (signal) => new Reads(this.#caller, signal).download(key, query));
  }

  /** Yields the retained changes of a key or a prefix, newest first. */
  async* history(keys: Keys, options: ReadOptions = {}): AsyncGenerator<Change> {
    const { revision, signal } = checkOptions(options, "revision", "signal");
    const reads = new Reads(this.#caller, signal);
    let replaced: number | undefined;
    for await (const page of reads.pages("/history", { ...this.#read, ...selector(keys), revision })) {
      for (const event of page.events) {
        // The version that a compaction kept is readable only at a later revision.
        const isKept = event.revision < page.oldest_revision;
        yield reads.change(event, isKept ? (replaced ?? page.revision + 1) - 1 : event.revision);
        replaced = event.revision;
      }
    }
  }

  /** Yields each change once and in order, also across outages. Throws `CompactedError` if some are gone. */
  watch(keys: Keys, options: WatchOptions = {}): AsyncGenerator<Change> {
    const { fromRevision } = checkOptions(options, "fromRevision", "signal");
    return interruptible(options.signal, (signal) => new Watcher(this.#caller, keys, signal).changes(fromRevision));
  }

  /** Like `watch()`, but it starts now: it has every change after this call. */
  async openWatch(keys: Keys, options: CallOptions = {}): Promise<AsyncGenerator<Change>> {
    const { signal } = checkOptions(options, "signal");
    return this.watch(keys, { signal, fromRevision: await new Reads(this.#caller, signal).revision() + 1 });
  }

  /** Reads the keys with a prefix, and keeps the copy current until its `close()`. */
  async view(prefix: string, options: CallOptions = {}): Promise<View> {
    const { signal } = checkOptions(options, "signal");
    return new View(this.#caller, prefix, await new Reads(this.#caller, signal).snapshot(prefix));
  }

  /** Creates a lease, and renews it until its `release()`. */
  lease(options: LeaseOptions = {}): Promise<Lease> {
    return this.#grant(Lease, options);
  }

  /** Waits for a lock, and holds it until its `release()`. */
  lock(name: string, options: LeaseOptions = {}): Promise<Lock> {
    return this.campaign(name, this.#platform.identity(), options);
  }

  /** Like `lock()`, but returns undefined if the lock is taken. */
  tryLock(name: string, options: LeaseOptions = {}): Promise<Lock | undefined> {
    return this.#contend(name, this.#platform.identity(), options, false);
  }

  /** Waits to win an election. It is a `lock()`, whose value the others read with `leader()`. */
  async campaign(name: string, value: Value, options: LeaseOptions = {}): Promise<Lock> {
    return (await this.#contend(name, value, options, true))!;
  }

  async #contend(name: string, value: Value, options: LeaseOptions, waits: boolean): Promise<Lock | undefined> {
    const caller = this.#caller, bytes = valueBytes(value), prefix = `${checkKey(name)}/`;
    for (const { signal } = options; ; await pause(0, signal)) {
      let lock: Lock | undefined, isFirst = false;
      try {
        caller.leaving.add(lock = await this.#grant(Lock, options, "watch"));
        const own = new Item(await this.#put(prefix + lock.id, bytes, { lease: lock.id, signal }, "watch"));
        isFirst = await until(lock.acquire(caller, name, own, waits, this.txn.bind(this)), signal);
        return isFirst ? lock : undefined;
      } catch (error) {
        if (error instanceof LeaseNotFoundError) continue;
        if (!waits) throw error;
        caller.outlast(error, signal);
      } finally {
        if (lock && isFirst) caller.leaving.delete(lock);
        else if (lock) await linger(lock.release());
      }
    }
  }

  /** Returns the item of an election's leader or a lock's holder, or undefined if there is none. */
  async leader(name: string, options: CallOptions = {}): Promise<Item | undefined> {
    const { signal } = checkOptions(options, "signal");
    return (await readQueue(this.#caller, name, signal)).queue[0];
  }

  /** Yields the `leader()` now, and whenever it has changed. */
  observe(name: string, options: CallOptions = {}): AsyncGenerator<Item | undefined> {
    return interruptible(checkOptions(options, "signal").signal, (signal) => this.#observe(name, signal));
  }

  async* #observe(name: string, signal: AbortSignal): AsyncGenerator<Item | undefined> {
    for (let reported = ""; ;) {
      const { queue: [leader], revision } = await waitForQueue(this.#caller, name, signal);
      const state = `${leader?.key} ${leader?.modRevision}`;
      if (state !== reported) yield leader;
      reported = state;
      await new Watcher(this.#caller, { prefix: `${name}/` }, signal).nextChange(revision);
    }
  }

  #write(options: WriteOptions, known: string[], operations?: Operation[]): Partial<Call> {
    checkOptions(options, ...known, "idempotencyKey", "signal");
    const { idempotencyKey, signal } = options;
    if (operations?.every(({ op }) => op === "get" || op === "range")) return { signal };
    return { signal, idempotencyKey: headerValue("the idempotency key", idempotencyKey || this.#platform.randomId()) };
  }

  #put(key: string, body: Uint8Array | Source, options: PutOptions, lane?: Lane): Promise<WireItem> {
    const query = { ttl: duration(options.ttlMs), lease: options.lease };
    // With the type of a JSON file, the server would expect its own document.
    const headers = { "Content-Type": "application/octet-stream", ...conditions(options) };
    const write = this.#write(options, ["ttlMs", "lease", "ifRevision", "ifAbsent"]);
    return this.#caller.run({ method: "PUT", path: keyPath(key), query, body, headers, lane, key: sharedKey(key, options), ...write });
  }

  async #grant<T>(Kind: new (...args: ConstructorParameters<typeof Lease>) => T, options: LeaseOptions, lane?: Lane): Promise<T> {
    checkOptions(options, "ttlMs", "signal");
    const { ttlMs = 15_000, signal } = options, call = post("/leases", { ttl: duration(ttlMs) }, { signal, lane });
    const { id } = await this.#caller.run<{ id: number }>(call);
    return new Kind(this.#caller, BigInt(id), ttlMs, call.sent!);
  }
}

function sharedKey(key: string, { ifRevision, ifAbsent, idempotencyKey }: PutOptions): string | undefined {
  return ifRevision === undefined && !ifAbsent && !idempotencyKey ? key : undefined;
}

function conditions({ ifRevision, ifAbsent }: PutOptions): Record<string, string> {
  const headers: Record<string, string> = {};
  if (ifRevision !== undefined && ifRevision !== 0) headers["If-Match"] = `"${ifRevision}"`;
  if (ifAbsent || ifRevision === 0) headers["If-None-Match"] = "*";
  return headers;
}
