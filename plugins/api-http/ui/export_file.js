// The files of `kvstore-client export`: one JSON object for each key.
// client/cli/export_lines.hpp defines the marks in the first and the last line.

import { bytesField, fromText, toText } from "./bytes.js";
import { t } from "./settings.js";

/** @typedef {{key: string, value: string, ttl_ms?: number, lease?: string}} Entry */

const START_MARK = " \t ";
const TEXTS = ["key", "key_base64", "value", "text"];
const NUMBERS = ["create_revision", "mod_revision", "version", "value_bytes", "lease", "ttl_ms"];

/** Returns a line without its closing brace. @param {Entry & Record<string, any>} item */
export function exportLine({ key, value, ...item }) {
  const name = toText(key);
  const first = name === null ? `"key_base64":"${btoa(key)}"` : `"key":${JSON.stringify(name)}`;
  const numbers = NUMBERS.filter((field) => item[field] && field !== "value_bytes")
    .map((field) => `,"${field}":${item[field]}`);
  return `{${first},"value":"${btoa(value)}"${numbers.join("")}`;
}

/** @param {string[]} lines results of exportLine() */
export function exportFile(lines) {
  const endMark = START_MARK + lines.length.toString(2).replaceAll("0", " ").replaceAll("1", "\t");
  return new Blob(lines.map((line, index) =>
    `${line}${index === lines.length - 1 ? endMark : index === 0 ? START_MARK : ""}}\n`));
}

/** Replaces the browser's error. @template T @param {() => T} work @param {string} message */
function orFail(work, message) {
  try {
    return work();
  } catch (cause) {
    throw new Error(message, { cause });
  }
}

/** @param {string} line @param {string} where @returns {Entry} */
function parseLine(line, where) {
  const json = orFail(() => JSON.parse(line), where + t.notAnExport);
  if (!line.startsWith("{")) throw new Error(where + t.notAnExport);
  for (const [field, value] of Object.entries(json)) {
    const isValid = TEXTS.includes(field) ? typeof value === "string" && !/\p{Cs}/u.test(value)
      : NUMBERS.includes(field) && Number.isInteger(value) && value >= 0;
    if (!isValid) throw new Error(where + t.badField(field.slice(0, 100)));
  }
  // JSON.parse() hides a repeated field. Outside of strings, each field has one colon.
  const fields = line.replace(/\\./g, "").replace(/"[^"]*"/g, "").split(":").length - 1;
  if (fields !== Object.keys(json).length) throw new Error(where + t.repeatedField);
  const hasOneKey = ("key" in json) !== ("key_base64" in json) && (json.key || json.key_base64);
  if (!hasOneKey || ("value" in json) === ("text" in json)) throw new Error(where + t.keyAndValue);
  return orFail(() => ({
    key: bytesField(json, "key") ?? "",
    value: "text" in json ? fromText(json.text) : atob(json.value),
    ttl_ms: json.ttl_ms || undefined,
    lease: json.lease || undefined,
  }), where + t.notBase64);
}

/** Throws unless the whole file is valid. The last line of a key wins. @param {Uint8Array} bytes */
export function parseExport(bytes) {
  const encoding = { 0xff: "utf-16le", 0xfe: "utf-16be" }[bytes[0]] ?? "utf-8";
  const text = orFail(() => new TextDecoder(encoding, { fatal: true }).decode(bytes), t.notUnicode);
  /** @type {Map<string, Entry>} */
  const entries = new Map();
  let openExports = 0;
  for (const [index, line] of text.split(/\r\n?|\n/).map((line) => line.trim()).entries()) {
    if (line === "") continue;
    const entry = parseLine(line, t.inLine(index + 1));
    entries.set(entry.key, entry);
    const mark = line.slice(line.slice(0, -1).trimEnd().length, -1);
    if (mark === START_MARK) openExports++;
    if (/^ \t \t./.test(mark)) openExports--; // the end mark of two or more keys
  }
  if (openExports > 0) throw new Error(t.truncatedExport);
  if (entries.size === 0) throw new Error(t.emptyExport);
  return [...entries.values()];
}
