// What both entry points export.
export * from "./errors.js";
export type { Lease, Lock } from "./leases.js";
export type { ClientOptions } from "./options.js";
export { key, op } from "./txn.js";
export type { Condition, Operation, Operator, Result, Txn, TxnResult } from "./txn.js";
export * from "./types.js";
export type { View } from "./view.js";
