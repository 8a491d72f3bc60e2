import { WATCH } from "./call.js";
import type { Caller } from "./caller.js";
import { CompactedError } from "./errors.js";
import { Reads } from "./reads.js";
import { pause } from "./signals.js";
import type { Change, Keys } from "./types.js";
import { duration, selector, tryToParse, type WireChange } from "./wire.js";

const LINE_LENGTH_MAX = 16 << 20;
const IDLE_HEARTBEATS_MAX = 3;

/** A watch, over as many connections as it takes. */
export class Watcher {
  isConnected = true;
  /** When it was last known to follow the cluster. */
  currentAt = performance.now();
  readonly #reads: Reads;
  #next = 0;
  /** Counts the changes of the revision `#next`. */
  #delivered = 0;

  constructor(private readonly caller: Caller, private readonly keys: Keys, private readonly signal?: AbortSignal) {
    this.#reads = new Reads(caller, signal, "watch");
  }

  async* changes(start?: number): AsyncGenerator<Change> {
    const outlast = (error: unknown) => this.caller.outlast(error, this.signal);
    for ([this.#next, this.#delivered] = [start ?? 0, 0]; ; await pause(0, this.signal)) {
      try {
        start ??= this.#next = await this.#reads.revision() + 1;
        // After a failure, this read also finds a connection to a node that has a leader.
        yield* this.#follow(this.isConnected ? 0 : await this.#reads.revision().catch(outlast) ?? undefined);
      } catch (error) {
        outlast(error);
      }
      this.setConnected(false);
    }
  }

  /** Returns the first change after `revision`, unless that is gone. */
  async nextChange(revision: number): Promise<Change | undefined> {
    try {
      for await (const change of this.changes(revision + 1)) return change;
    } catch (error) {
      if (!(error instanceof CompactedError)) throw error;
    }
  }

  setConnected(isConnected: boolean): void {
    if (isConnected !== this.isConnected) {
      const news = isConnected ? `has resumed after ${Math.round(performance.now() - this.currentAt)} ms` : "is disconnected";
      this.caller.settings.logger?.info(`the watch of ${JSON.stringify(this.keys)} ${news}`);
    }
    if ((this.isConnected = isConnected)) this.currentAt = performance.now();
  }

  /** Reads one connection. The next one reports an error that persists. */
  async* #follow(awaited?: number): AsyncGenerator<Change> {
    const heartbeat = duration(Math.min(Math.max(this.caller.settings.timeoutMs / 3, 100), 600_000));
    const query = { ...selector(this.keys), from_revision: this.#next, origin: true, heartbeat };
    const body = await this.#reads.open(WATCH, query, "application/x-ndjson");
    awaited ??= body.revision + 1; // only a new revision proves that this node has a leader
    if (body.revision >= awaited) this.setConnected(true);
    let repeated = this.#delivered, idle = 0;
    for await (const event of eventsOf(body.pieces())) {
      const { type, revision, more } = event, before = this.#next;
      if (type === "progress") {
        if (revision >= this.#next) [this.#next, this.#delivered, repeated, idle] = [revision + 1, 0, 0, 0];
        // A node that is cut off from its cluster still sends heartbeats.
        if (++idle % IDLE_HEARTBEATS_MAX === 0 && awaited >= this.#next) break;
        if (idle % IDLE_HEARTBEATS_MAX === IDLE_HEARTBEATS_MAX - 1) {
          awaited = await this.#reads.revision();
          if (this.#next > awaited) this.setConnected(true);
        }
      } else if ((type === "put" || type === "delete") && repeated-- <= 0) {
        idle = 0;
        this.signal?.throwIfAborted();
        yield await this.#reads.change(event, revision);
        [this.#next, this.#delivered] = more ? [revision, this.#delivered + 1] : [revision + 1, 0];
      }
      if (this.#next > Math.max(before, awaited)) this.setConnected(true);
    }
    body.demote();
  }
}

async function* eventsOf(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<WireChange> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const piece of pieces) {
    const lines = (rest + decoder.decode(piece, { stream: true })).split("\n");
    rest = lines.pop()!;
    const events = lines.filter(Boolean).map(tryToParse<WireChange>);
    if (rest.length > LINE_LENGTH_MAX || !events.every((event) => event !== undefined)) return;
    yield* events;
  }
}
