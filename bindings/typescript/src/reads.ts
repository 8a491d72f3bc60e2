// Reads that take several requests: lists, histories and downloads.
import { type Call, type Lane, revisionCall, WATCH } from "./call.js";
import type { Caller } from "./caller.js";
import { KvstoreError, UnavailableError } from "./errors.js";
import type { Stream } from "./failover.js";
import { onAbort } from "./signals.js";
import { type Change, Item, type Snapshot } from "./types.js";
import { keyOf, keyPath, type Query, selector, type WireChange, type WireItem, type WirePage } from "./wire.js";

export const LINEARIZABLE = { consistency: "linearizable" };
const STALLS_MAX = 5;

/** Any node that has reached a revision can serve it. */
export const at = (revision: number): Query =>
  ({ revision, min_revision: revision, consistency: "stale", max_staleness: undefined });

/** The body of an open response. */
class Body {
  isComplete = false;
  #heardAt = performance.now();

  constructor(private readonly caller: Caller, private readonly call: Call, private readonly stream: Stream,
    readonly revision = call.storeRevision!) {}

  /** Must be iterated. Ends early after a failure or a long silence. */
  async* pieces(): AsyncGenerator<Uint8Array> {
    const { caller, call, stream: { exchange, reply } } = this, source = reply.pieces(), abort = () => exchange.abort();
    const removers = [onAbort(call.signal, abort), onAbort(caller.closed, abort)];
    if (call.path === WATCH) caller.cluster.watches.add(exchange);
    try {
      for (;;) {
        const timer = setTimeout(abort, caller.settings.timeoutMs), step = await source.next().catch(() => undefined);
        clearTimeout(timer);
        caller.checkRunning(call);
        this.isComplete = Boolean(step?.done);
        if (!step || step.done) return;
        this.#heardAt = performance.now();
        yield step.value;
      }
    } finally {
      for (const remove of removers) remove();
      caller.cluster.watches.delete(exchange);
      if (!this.isComplete) abort();
    }
  }

  demote(): void {
    this.caller.cluster.demote(this.stream.server, this.stream.exchange, this.#heardAt);
  }
}

export class Reads {
  constructor(private readonly caller: Caller, private readonly signal?: AbortSignal, private readonly lane?: Lane) {}

  #call(path: string, query: Query): Call {
    return { method: "GET", path, query, signal: this.signal, lane: this.lane };
  }

  run<T>(path: string, query: Query): Promise<T> {
    return this.caller.run(this.#call(path, query));
  }

  async open(path: string, query: Query, type: string): Promise<Body> {
    const call = { ...this.#call(path, query), headers: { Accept: type }, streams: true };
    return new Body(this.caller, call, await this.caller.run(call));
  }

  async revision(): Promise<number> {
    return (await this.caller.run<WirePage>(revisionCall({ signal: this.signal, lane: this.lane }))).revision;
  }

  async get(key: string, query: Query): Promise<Snapshot> {
    const call = this.#call(keyPath(key), query), items = [];
    try {
      items.push(new Item(await this.caller.run(call), undefined, call.storeRevision));
    } catch (error) {
      if (!(error instanceof KvstoreError && error.code === "not_found")) throw error;
    }
    return { items, revision: call.storeRevision! };
  }

  async* pages(path: string, query: Query): AsyncGenerator<WirePage> {
    do {
      const page = await this.run<WirePage>(path, query);
      yield page;
      query = { ...query, ...at(page.revision), cursor: page.cursor };
    } while (query.cursor);
  }

  /** Fetches a value that was too large for its page or stream. */
  async item(wire: WireItem, revision: number): Promise<Item> {
    if (wire.value !== null) return new Item(wire, undefined, revision);
    const value = new Uint8Array(wire.value_bytes!);
    let size = 0;
    for await (const piece of this.download(keyOf(wire), at(revision))) {
      value.set(piece, size);
      size += piece.length;
    }
    return new Item(wire, value, revision);
  }

  async change(event: WireChange, readableAt: number): Promise<Change> {
    const { revision, time_ms, user, expired = false, more = false } = event;
    const item = event.type === "put" ? await this.item(event, readableAt) : undefined;
    return { key: keyOf(event), revision, item, time: time_ms ? new Date(time_ms) : undefined, user, expired, more };
  }

  async snapshot(prefix: string, query: Query = LINEARIZABLE): Promise<Snapshot> {
    const result = { items: [] as Item[], revision: 0 };
    for await (const page of this.pages("/kv", { ...query, ...selector({ prefix }) })) {
      result.revision = page.revision;
      for (const item of page.items) result.items.push(await this.item(item, page.revision));
    }
    return result;
  }

  async* download(key: string, query: Query): AsyncGenerator<Uint8Array> {
    if (this.lane) return yield* this.#pieces(key, query);
    const { downloads, settings: { timeoutMs } } = this.caller, deadline = performance.now() + timeoutMs;
    await downloads.enter({ ...this.#call(key, query), timeoutMs, deadline }, "it waited for earlier downloads of this client");
    // Nothing ends a generator that its reader has dropped, so the slot expires.
    const expiry = AbortSignal.timeout(Math.ceil(timeoutMs)), leave = () => downloads.leave(), remove = onAbort(expiry, leave);
    try {
      yield* this.#pieces(key, query);
    } finally {
      remove();
      if (!expiry.aborted) leave();
    }
  }

  async* #pieces(key: string, query: Query): AsyncGenerator<Uint8Array> {
    let delivered = 0;
    for (let stalls = 0; stalls < STALLS_MAX; stalls++) {
      const stream = await this.open(keyPath(key), query, "application/octet-stream");
      let offset = 0;
      for await (const piece of stream.pieces()) {
        if ((offset += piece.length) <= delivered) continue;
        yield piece.subarray(delivered - offset);
        [delivered, stalls] = [offset, 0];
      }
      if (stream.isComplete) return;
      query = at(stream.revision);
      stream.demote();
    }
    throw new UnavailableError(`the download keeps breaking after ${delivered} bytes`, "unavailable");
  }
}
