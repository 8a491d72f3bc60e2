// Keys and values are arbitrary bytes. The console holds them in "byte strings", which have one
// character from 0 to 255 per byte. These sort like the server's keys, and atob() returns them.

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const fromHexPair = (digits) => String.fromCharCode(parseInt(digits, 16));

const hexPair = (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0");

export function toArray(bytes) {
  const array = new Uint8Array(bytes.length);
  for (let i = 0; i < bytes.length; i++) array[i] = bytes.charCodeAt(i);
  return array;
}

export function fromArray(array) {
  let bytes = "";
  for (let i = 0; i < array.length; i += 8192) {
    bytes += String.fromCharCode(...array.subarray(i, i + 8192));
  }
  return bytes;
}

export const fromText = (text) => fromArray(new TextEncoder().encode(text));

/** Returns null if the bytes are not UTF-8. */
export function toText(bytes) {
  try {
    return decoder.decode(toArray(bytes));
  } catch {
    return null;
  }
}

export const toHex = (bytes) => bytes.replace(/[^]/g, (byte) => `${hexPair(byte)} `).trimEnd();

/** Returns null unless the text consists of pairs of hex digits and white space. */
export function fromHex(text) {
  const digits = text.replace(/\s/g, "");
  return digits.length % 2 || /[^\da-f]/i.test(digits) ? null : digits.replace(/../g, fromHexPair);
}

const escapeAll = (bytes) => bytes.replace(/[^]/g, (byte) => `\\x${hexPair(byte)}`);

// Visible ASCII other than the backslash has no escape, so C:\x64 is ordinary text.
const ESCAPE = /\\x([0189a-f][\da-f]|20|5c|7f)/gi;

/** Returns a name for display, with \xNN for invalid and invisible bytes. */
export function showName(bytes) {
  return bytes
    .replace(ESCAPE, (escape) => escapeAll("\\") + escape.slice(1))
    .replace(/[\xc0-\xff][\x80-\xbf]*|[\x80-\xbf]/g, (run) => toText(run) ?? escapeAll(run))
    .replace(/[\p{Cc}\p{Cf}]|[^\S ]|^ | (?= |$)/gu, (blank) => escapeAll(fromText(blank)));
}

/** The inverse of showName(). */
export function parseName(text) {
  return fromText(text).replace(ESCAPE, (_, digits) => fromHexPair(digits));
}

/** Returns a typed name with <NN> for each escape, except one that only keeps \x as text. */
export function markEscapes(text) {
  return text.replace(ESCAPE,
    (escape, digits, at) => (text.startsWith("\\x5cx", at) ? escape : `<${digits}>`));
}

export const percentEncode = (bytes) => bytes.replace(/[^\w.~-]/g, (byte) => `%${hexPair(byte)}`);

export function percentDecode(text) {
  return fromText(text).replace(/%([\da-f]{2})/gi, (_, digits) => fromHexPair(digits));
}

/** Encodes parameters, whose strings are byte strings. Omits those that are null or empty. */
export function queryString(parameters) {
  const pairs = Object.entries(parameters)
    .filter(([, value]) => value != null && value !== "")
    .map(([name, value]) => `${name}=${percentEncode(String(value))}`);
  return pairs.length ? `?${pairs.join("&")}` : "";
}

/** Reads a field that the API sends either as `name` or as `name_base64`. */
export function bytesField(object, name) {
  if (name in object) return fromText(object[name]);
  return `${name}_base64` in object ? atob(object[`${name}_base64`]) : undefined;
}

export const parentOf = (key) => key.slice(0, key.slice(0, -1).lastIndexOf("/") + 1);
