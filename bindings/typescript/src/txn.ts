import { type Call, unknownOutcome } from "./call.js";
import type { KvstoreError } from "./errors.js";
import { type Expiry, Item, type Keys, type Value } from "./types.js";
import { checkOptions, duration, errorOf, keyBytes, toBase64, valueBytes, type WireResult } from "./wire.js";

/** A condition of a transaction. {@link key} creates them. */
export interface Condition {
  readonly target: string;
}

/** An operation of a transaction or a batch. {@link op} creates them. */
export interface Operation {
  readonly op: string;
}

/** The operator of a condition. */
export type Operator = "=" | "!=" | "<" | ">";

/** A transaction. It runs `then` if all conditions hold, and `else` if not. */
export interface Txn {
  if?: Condition[];
  then?: Operation[];
  else?: Operation[];
}

/** The result of one operation. */
export interface Result {
  /** The items that a get found. */
  items: Item[];
  /** The number of keys that a delete removed. */
  deleted: number;
  /** The response had no room for all items or values. Read them with `get()` or `list()`. */
  incomplete: boolean;
  /** Why this operation of a batch failed. */
  error?: KvstoreError;
}

/** The result of a transaction. */
export interface TxnResult {
  /** All conditions held, so `then` ran. */
  succeeded: boolean;
  /** The revision after the transaction. */
  revision: number;
  /** One for each operation that ran. */
  results: Result[];
}

function selecting<T>(keys: Keys, fields: T): T {
  if (typeof keys === "string") return { ...fields, key_base64: toBase64(keyBytes(keys)) };
  return { ...fields, prefix_base64: toBase64(keyBytes(keys.prefix)) };
}

/** Creates conditions, such as `key("a").value("=", "x")`. The numbers of a missing key are 0. */
export function key(name: string) {
  const compare = (target: string, op: Operator, value: string | number): Condition =>
    selecting(name, { target, op, value });
  return {
    /** Holds if the key exists. */
    exists: () => compare("version", ">", 0),
    /** Holds if the key does not exist. */
    absent: () => compare("version", "=", 0),
    /** Compares the bytes of the value. */
    value: (op: Operator, value: Value) => compare("value", op, toBase64(valueBytes(value))),
    /** Compares the number of puts since the key was created. */
    version: (op: Operator, version: number) => compare("version", op, version),
    /** Compares the revision that created the key. */
    createRevision: (op: Operator, revision: number) => compare("create_revision", op, revision),
    /** Compares the revision of the key's last change. */
    modRevision: (op: Operator, revision: number) => compare("mod_revision", op, revision),
  };
}

/** @internal A lock's guard also has its lease, which is a second compare. */
export function comparesOf({ lease, ...compare }: Condition & { lease?: string }): object[] {
  return lease ? [compare, { ...compare, target: "lease", value: Number(lease) }] : [compare];
}

/** Creates operations. Only a transaction accepts a prefix. */
export const op = {
  /** Stores a value. */
  put(key: string, value: Value, expiry: Expiry = {}): Operation {
    checkOptions(expiry, "ttlMs", "lease");
    const lifetime = { ttl: duration(expiry.ttlMs), lease: expiry.lease?.toString() };
    return selecting(key, { op: "put", value: toBase64(valueBytes(value)), ...lifetime });
  },
  /** Reads a key or a prefix. */
  get: (keys: Keys): Operation => selecting(keys, { op: typeof keys === "string" ? "get" : "range" }),
  /** Deletes a key or a prefix. */
  delete: (keys: Keys): Operation => selecting(keys, { op: "delete" }),
};

/** @internal */
export function resultOf(wire: WireResult, call: Call): Result {
  const items = wire.items ?? (wire.item ? [wire.item] : []);
  let error = wire.error && wire.error.code !== "not_found" ? errorOf(wire.error, wire.status) : undefined;
  if (error && wire.op !== "get" && (call.mayHaveHappened || wire.error?.committed !== "no")) {
    error = unknownOutcome(error, call);
  }
  const incomplete = wire.omitted || wire.more || items.some((item) => item.value === null);
  return { items: items.map((item) => new Item(item)), deleted: wire.deleted ?? 0, incomplete, error };
}
