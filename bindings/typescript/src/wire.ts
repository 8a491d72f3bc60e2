// The documents and encodings of the HTTP API.
import {
  CompactedError, ConditionFailedError, KvstoreError, LeaseNotFoundError, PermissionDeniedError,
  UnauthenticatedError,
} from "./errors.js";

/** Text is stored as UTF-8, and `{ json }` as JSON. */
export type Value = string | Uint8Array | { json: unknown };

/** One key, or all keys with a prefix. */
export type Keys = string | { prefix: string };

export type Query = Record<string, string | number | bigint | boolean | undefined>;

export interface WireItem {
  key?: string;
  key_base64?: string;
  value?: string | null;
  value_bytes?: number;
  create_revision: number;
  mod_revision: number;
  version: number;
  lease?: string;
  ttl_ms?: number;
}

export interface WireChange extends WireItem {
  type: string;
  revision: number;
  time_ms?: number;
  user?: string;
  expired?: boolean;
  more?: boolean;
}

export interface WirePage {
  items: WireItem[];
  events: WireChange[];
  count: number;
  cursor?: string;
  revision: number;
  oldest_revision: number;
}

export interface WireError {
  code: string;
  message: string;
  retryable: boolean;
  committed: string;
  hosts?: { api_address?: string }[];
}

export interface WireResult {
  op: string;
  status: number;
  item?: WireItem | null;
  items?: WireItem[];
  deleted?: number;
  more?: boolean;
  omitted?: boolean;
  error?: WireError;
}

// Lease ids have 63 bits, which JSON.parse would round. No string can contain these patterns,
// because its quotes are escaped.
export const parse = <T>(text: string): T => JSON.parse(text.replace(/"lease":(\d+)/g, '"lease":"$1"'));
export const stringify = (data: object) => JSON.stringify(data).replace(/"lease":"(\d+)"/g, '"lease":$1');

export function tryToParse<T>(text: string): T | undefined {
  try {
    return text.startsWith("{") ? parse<T>(text) : undefined;
  } catch {
    return undefined;
  }
}

export const duration = (ms?: number) => (ms === undefined ? undefined : `${Math.ceil(ms)}ms`);

const ESCAPED_BYTE = /[\udc80-\udcff]/u;

export function valueBytes(value: Value): Uint8Array {
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice();
  const text = typeof value === "string" ? value : JSON.stringify(value?.json);
  if (text === undefined) throw new TypeError("a value must be a string, a Uint8Array or { json }");
  return typeof Buffer === "function" ? Buffer.from(text) : new TextEncoder().encode(text);
}

export function checkKey(key: string): string {
  if (typeof key !== "string") throw new TypeError(`a key or a prefix must be a string, not ${typeof key}`);
  return key;
}

/** A misspelt condition or TTL must not be ignored. */
export function checkOptions<T extends object>(options: T, ...known: string[]): T {
  if (typeof options !== "object") throw new TypeError(`the options must be an object with ${known.join(", ")}`);
  for (const name in options) {
    if (!known.includes(name)) throw new TypeError(`unknown option "${name}": use ${known.join(", ")}`);
  }
  return options;
}

export function keyBytes(key: string): Uint8Array {
  if (!ESCAPED_BYTE.test(checkKey(key))) return valueBytes(key);
  return Uint8Array.from([...key].flatMap((c) =>
    (ESCAPED_BYTE.test(c) ? c.charCodeAt(0) & 0xff : [...valueBytes(c)])));
}

export function keyOf({ key, key_base64 = "" }: WireItem): string {
  return key ?? atob(key_base64).replace(/[\x80-\xff]/g, (c) => String.fromCharCode(0xdc00 + c.charCodeAt(0)));
}

export function escape(text: string): string {
  if (!ESCAPED_BYTE.test(text)) return encodeURIComponent(text);
  return Array.from(keyBytes(text), (byte) => "%" + byte.toString(16).padStart(2, "0")).join("");
}

export const keyPath = (key: string) => "/kv/" + escape(checkKey(key)).replaceAll(".", "%2E");

export const selector = (keys: Keys): Query =>
  (typeof keys === "string" ? { key: keys } : { prefix: checkKey(keys.prefix) });

export function toBase64(bytes: Uint8Array): string {
  if (typeof Buffer === "function") return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64");
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
}

export function fromBase64(text: string): Uint8Array {
  if (typeof Buffer === "function") return Buffer.from(text, "base64");
  const binary = atob(text);
  return new Uint8Array(binary.length).map((_, i) => binary.charCodeAt(i));
}

const CLASSES = new Map([
  ["precondition_failed", ConditionFailedError],
  ["compacted", CompactedError],
  ["lease_not_found", LeaseNotFoundError],
  ["permission_denied", PermissionDeniedError],
]);

export function errorOf({ code, message }: WireError, status: number): KvstoreError {
  return new (status === 401 ? UnauthenticatedError : CLASSES.get(code) ?? KvstoreError)(message, code);
}

/** This is about the attempt that got the error. */
export const mayHaveHappened = (error?: WireError) => error && error.committed !== "no" && error.code !== "request_too_old";
