// Reads that take several requests: lists, histories, downloads and watches.
import { type Caller, type Stream, tryToParse } from "./caller.js";
import { CompactedError, KvstoreError, UnavailableError } from "./errors.js";
import { pause } from "./signals.js";
import { type Change, Item, type Keys } from "./types.js";
import {
  duration, keyOf, keyPath, type Query, selector, type WireChange, type WireItem, type WirePage,
} from "./wire.js";

export const LINEARIZABLE = { consistency: "linearizable" };
const LINE_LENGTH_MAX = 16 << 20;
const STALLS_MAX = 5;
const IDLE_HEARTBEATS_MAX = 3;

/** Any node that has reached a revision can serve it. */
const at = (revision: number): Query =>
  ({ revision, min_revision: revision, consistency: "stale", max_staleness: undefined });

export class Reads {
  constructor(private readonly caller: Caller, private readonly signal?: AbortSignal) {}

  run<T>(path: string, query: Query, streamType?: string): Promise<T> {
    const headers = streamType ? { Accept: streamType } : undefined;
    return this.caller.run({ method: "GET", path, query, headers, streams: Boolean(headers), signal: this.signal });
  }

  async get(key: string, query: Query): Promise<Item | undefined> {
    try {
      return new Item(await this.run(keyPath(key), query));
    } catch (error) {
      if (!(error instanceof KvstoreError && error.code === "not_found")) throw error;
    }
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
    if (wire.value !== null) return new Item(wire);
    const value = new Uint8Array(wire.value_bytes!);
    let size = 0;
    for await (const piece of this.download(keyOf(wire), at(revision))) {
      value.set(piece, size);
      size += piece.length;
    }
    return new Item(wire, value);
  }

  async change(event: WireChange, readableAt: number): Promise<Change> {
    const { revision, time_ms, user, expired = false, more = false } = event;
    const item = event.type === "put" ? await this.item(event, readableAt) : undefined;
    return { key: keyOf(event), revision, item, time: time_ms ? new Date(time_ms) : undefined, user, expired, more };
  }

  async snapshot(prefix: string): Promise<{ items: Item[]; revision: number }> {
    const result = { items: [] as Item[], revision: 0 };
    for await (const page of this.pages("/kv", { ...LINEARIZABLE, ...selector({ prefix }) })) {
      result.revision = page.revision;
      for (const item of page.items) result.items.push(await this.item(item, page.revision));
    }
    return result;
  }

  async* download(key: string, query: Query): AsyncGenerator<Uint8Array> {
    let delivered = 0;
    for (let stalls = 0; stalls < STALLS_MAX; stalls++) {
      const stream = await this.run<Stream>(keyPath(key), query, "application/octet-stream");
      let offset = 0;
      for await (const piece of stream.pieces) {
        if ((offset += piece.length) <= delivered) continue;
        yield piece.subarray(delivered - offset);
        [delivered, stalls] = [offset, 0];
      }
      if (stream.isComplete) return;
      query = at(stream.revision);
      this.caller.demote(stream.server);
    }
    throw new UnavailableError(`the download keeps breaking after ${delivered} bytes`, "unavailable");
  }

  async* watch(keys: Keys, next?: number): AsyncGenerator<Change> {
    // `delivered` counts the changes of the revision `next`.
    for (let delivered = 0; ; await pause(0, this.signal)) {
      try {
        next ??= await this.caller.revision(this.signal) + 1;
        let repeated = delivered, idle = 0;
        for await (const event of this.#events(keys, next)) {
          const { type, revision, more } = event;
          if (type === "progress") {
            if (revision >= next) [next, delivered, repeated, idle] = [revision + 1, 0, 0, 0];
            // A node that is cut off from its cluster still sends heartbeats.
            if (++idle % IDLE_HEARTBEATS_MAX === 0 && await this.caller.revision(this.signal) >= next) break;
          } else if ((type === "put" || type === "delete") && repeated-- <= 0) {
            this.signal?.throwIfAborted();
            yield await this.change(event, revision);
            [next, delivered] = more ? [revision, delivered + 1] : [revision + 1, 0];
          }
        }
      } catch (error) {
        this.caller.outlast(error, this.signal);
      }
    }
  }

  /** Returns when the keys may have changed after `revision`. */
  async waitForChange(keys: Keys, revision: number): Promise<void> {
    const changes = this.watch(keys, revision + 1);
    try {
      await changes.next();
      await changes.return(undefined);
    } catch (error) {
      if (!(error instanceof CompactedError)) throw error;
    }
  }

  /** Yields the lines of one connection. The next one reports an error that persists. */
  async* #events(keys: Keys, from_revision: number): AsyncGenerator<WireChange> {
    const heartbeat = duration(Math.min(Math.max(this.caller.settings.timeoutMs / 3, 100), 600_000));
    const query = { ...selector(keys), from_revision, origin: true, heartbeat };
    const stream = await this.run<Stream>("/watch", query, "application/x-ndjson");
    const decoder = new TextDecoder();
    let rest = "";
    for await (const piece of stream.pieces) {
      const lines = (rest + decoder.decode(piece, { stream: true })).split("\n");
      rest = lines.pop()!;
      const events = lines.filter(Boolean).map(tryToParse<WireChange>);
      if (rest.length > LINE_LENGTH_MAX || !events.every((event) => event !== undefined)) break;
      yield* events;
    }
    this.caller.demote(stream.server);
  }
}
