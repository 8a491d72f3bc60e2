import { KvstoreError } from "./errors.js";
import { fromBase64, keyOf, type WireItem } from "./wire.js";

export type { Keys, Value } from "./wire.js";

/** A value that can be read once for each attempt, such as a `Blob` or a `File`. */
export interface Source {
  /** The number of bytes. */
  size: number;
  /** Reads the bytes from the start. */
  stream(): AsyncIterable<Uint8Array> | { getReader(): unknown };
}

/** The options of every call. */
export interface CallOptions {
  /** Ends the call with the signal's reason, or a write that was sent with `UnknownOutcomeError`. */
  signal?: AbortSignal;
}

/** The options of reads. */
export interface ReadOptions extends CallOptions {
  /** Reads this earlier state. */
  revision?: number;
}

/** The options of `list()`. */
export interface ListOptions extends ReadOptions {
  /** Omits the values. */
  keysOnly?: boolean;
  /** Lists the keys in descending order. */
  reverse?: boolean;
}

/** The options of writes. */
export interface WriteOptions extends CallOptions {
  /** Replaces the random key of the write. Calls with the same key take effect once. */
  idempotencyKey?: string;
}

/** The options of `delete()`. */
export interface DeleteOptions extends WriteOptions {
  /** Throws `ConditionFailedError` unless the key has this `modRevision`. A missing key has 0. */
  ifRevision?: number;
}

/** When a key is deleted. The default is never. */
export interface Expiry {
  /** After this time. */
  ttlMs?: number;
  /** When the lease with this id ends. */
  lease?: bigint;
}

/** The options of `put()` and `upload()`. */
export interface PutOptions extends DeleteOptions, Expiry {
  /** Throws `ConditionFailedError` if the key exists. */
  ifAbsent?: boolean;
}

/** The options of `watch()`. */
export interface WatchOptions extends CallOptions {
  /** The first revision to deliver. By default, the watch starts when the iteration does. */
  fromRevision?: number;
}

/** The options of leases, locks and elections. The signal limits only the wait. */
export interface LeaseOptions extends CallOptions {
  /** How long it outlives a crashed program. The default is 15,000. */
  ttlMs?: number;
}

let decoder: TextDecoder | undefined; // jsdom lacks the class, but must be able to load this

/** A version of a key. */
export class Item {
  /** In a key that is not UTF-8, the bytes from 0x80 on appear as U+DC80 to U+DCFF. */
  readonly key: string;
  /** The revision that created the key. */
  readonly createRevision: number;
  /** The revision that wrote this version. */
  readonly modRevision: number;
  /** 1 at creation, and one more with each put. */
  readonly version: number;
  /** The id of the lease whose end deletes the key. */
  readonly lease?: bigint;
  /** The TTL that the key was put with. */
  readonly ttlMs?: number;
  readonly #value?: Uint8Array;
  readonly #storeRevision: number;

  /** @internal */
  constructor(wire: WireItem, value?: Uint8Array, storeRevision = wire.mod_revision) {
    this.#storeRevision = storeRevision;
    this.key = keyOf(wire);
    this.createRevision = wire.create_revision;
    this.modRevision = wire.mod_revision;
    this.version = wire.version;
    this.lease = wire.lease ? BigInt(wire.lease) : undefined;
    this.ttlMs = wire.ttl_ms;
    this.#value = typeof wire.value === "string" ? fromBase64(wire.value) : value;
  }

  /** A revision at which this version was current; after `get()` and `list()`, that of the store. */
  get storeRevision(): number {
    return this.#storeRevision;
  }

  /** The value. Throws if the response did not include it. */
  get value(): Uint8Array {
    if (this.#value) return this.#value;
    const message = `the response omits the value of ${JSON.stringify(this.key)}: read it with get()`;
    throw new KvstoreError(message, "value_omitted");
  }

  /** The value, decoded as UTF-8. */
  get text(): string {
    decoder ??= new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
    return decoder.decode(this.value);
  }

  /** For `JSON.stringify()`: all but the value, with the lease as text. */
  toJSON(): object {
    return { ...this, lease: this.lease?.toString() };
  }

  /** Returns the value, parsed as JSON. */
  json<T = unknown>(): T {
    return JSON.parse(this.text.replace(/^\ufeff/, ""));
  }
}

/** The state of a key or a prefix. */
export interface Snapshot {
  /** In the order of their keys. */
  items: Item[];
  /** The store's revision. Watch from the next one. */
  revision: number;
}

/** A put or a deletion of one key. */
export interface Change {
  /** The key that changed. */
  key: string;
  /** All changes of a transaction have the same revision. */
  revision: number;
  /** The new version. It is absent after a deletion. */
  item?: Item;
  /** When the leader accepted the write, if that is known. */
  time?: Date;
  /** The writer, unless there was none or the user has been deleted. */
  user?: string;
  /** The key was deleted because its lease or TTL ended. */
  expired: boolean;
  /** In a watch: further changes of the same revision follow. */
  more: boolean;
}
