import { type KvstoreError, UnavailableError, UnknownOutcomeError } from "./errors.js";
import type { Source } from "./types.js";
import { type Query, stringify, valueBytes } from "./wire.js";

export const LOGIN = "/auth/login", SHARED = "/writes", WATCH = "/watch";

/** Calls wait only for those of their own lane. Those with one outlast refusals. */
export type Lane = "watch" | "renewal" | "revocation";

/** A request, and the state of its attempts. */
export interface Call {
  method: string;
  path: string;
  query?: Query;
  headers?: Record<string, string>;
  body?: Uint8Array | Source;
  /** Only writes of keys have one. */
  idempotencyKey?: string;
  timeoutMs?: number;
  signal?: AbortSignal;
  lane?: Lane;
  /** The result is a Stream instead of a document. */
  streams?: boolean;
  /** It outlives `close()` for a moment. */
  lingers?: boolean;
  /** Set if the write can share a request. */
  key?: string;
  /** An old result does no harm. */
  acceptsStandby?: boolean;

  deadline?: number;
  isWrite?: boolean;
  /** The newest that was known before the first attempt. */
  revision?: number;
  seeksLeader?: boolean;
  mayHaveHappened?: boolean;
  hasLoggedInAgain?: boolean;
  /** A caller has left this shared request, so no further attempt may start. */
  isDeserted?: boolean;
  /** That of the request that it shared, or of an earlier try during a switch. */
  failure?: unknown;
  attempts?: number;
  /** When the successful attempt began. */
  sent?: number;
  /** That of the final response. */
  storeRevision?: number;
  /** Likewise, from X-Kvstore-Site. */
  role?: string;
}

export function post(path: string, document: object, options: Partial<Call>): Call {
  const body = valueBytes(stringify(document));
  return { method: "POST", path, headers: { "Content-Type": "application/json" }, body, ...options };
}

/** Every user may read an empty range. */
export function revisionCall({ signal, lane, timeoutMs, deadline }: Partial<Call>): Call {
  const query = { start: 0, end: 0, consistency: "linearizable" };
  return { method: "GET", path: "/kv", query, signal, lane, timeoutMs, deadline };
}

/** Returns true for a read that has not asked for old data. A watch only delivers its changes late. */
export function needsPrimary({ method, path, query, isWrite, acceptsStandby }: Call): boolean {
  const isRead = path === "/txn" || path === "/batch" || (method === "GET" && path !== WATCH);
  return isRead && !isWrite && !acceptsStandby && query?.consistency !== "stale";
}

/** A second for each MiB. */
export const transferMs = ({ body }: Call) => (ArrayBuffer.isView(body) ? body.length : body?.size ?? 0) * 1000 / 2 ** 20;

export const hasSource = ({ body }: Call) => Boolean(body) && !ArrayBuffer.isView(body);

/** An attempt may be late only because its source is slow. */
export const isCheap = (call: Call) => transferMs(call) < 1000 && call.path !== LOGIN && !hasSource(call);

export function unavailable(call: Call, reason: string): KvstoreError {
  return new UnavailableError(`no success within ${Math.round(call.timeoutMs!)} ms: ${reason}`, "unavailable");
}

export function unknownOutcome(cause: unknown, call: Call): KvstoreError {
  return new UnknownOutcomeError(cause, `${call.idempotencyKey};revision=${call.revision}`);
}
