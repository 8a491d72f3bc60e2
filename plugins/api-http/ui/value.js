// Displays values as text, JSON, YAML or hex, and the differences between two values.

import { toHex, toText } from "./bytes.js";
import { coloured } from "./code.js";
import { diff } from "./diff.js";
import { h } from "./dom.js";
import { size } from "./format.js";
import { t } from "./settings.js";

const HEX_BYTES_MAX = 65_536;
const DIFF_LINES_MAX = 2000;
const SUMMARY_CHARACTERS_MAX = 80;
const CONTEXT_LINES = 3;
const INDENT_LEVELS_MAX = 20;
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;

/** Returns null if the value is binary. */
export const readableText = (bytes) => (/[\0-\x08\x0e-\x1a]/.test(bytes) ? null : toText(bytes));

export function isJson(text) {
  try {
    return /^\s*[{[]/.test(text) && Boolean(JSON.parse(text));
  } catch {
    return false;
  }
}

/** Indents JSON token by token. Parsing it would round large numbers and drop repeated names. */
export function indentJson(text) {
  let depth = 0;
  const newline = () => `\n${"  ".repeat(Math.min(depth, INDENT_LEVELS_MAX))}`;
  return text.match(JSON_TOKEN).map((token) => {
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") {
      depth--;
      return newline() + token;
    }
    if (token === ":") return ": ";
    return token === "{" || token === "[" || token === "," ? token + newline() : token;
  }).join("");
}

/** Judges by the first line that is not a comment. */
export function looksLikeYaml(text) {
  const first = text.slice(0, 4096).split("\n").find((line) => /^\s*[^#\s]/.test(line));
  return /^(---|-|[\p{L}\w"'./-]+:)(\s|$)/u.test(first ?? "");
}

const rowsOf = (bytes) => bytes.match(/[^]{1,16}/g) ?? [];
export const hexLines = (bytes) => rowsOf(bytes).map(toHex);

function hexDump(bytes) {
  return rowsOf(bytes.slice(0, HEX_BYTES_MAX)).map((row, index) => {
    const offset = (index * 16).toString(16).padStart(6, "0");
    return `${offset}  ${toHex(row).padEnd(47)}  ${row.replace(/[^ -~]/g, ".")}`;
  }).join("\n");
}

/** Returns the formats that suit a value, the best one first. */
export function formatsOf(bytes) {
  const text = readableText(bytes);
  if (text === null) return ["hex"];
  if (isJson(text)) return ["json", "text", "hex"];
  return looksLikeYaml(text) ? ["yaml", "text", "hex"] : ["text", "hex"];
}

const block = (label, kind, content) =>
  h("pre.code", { class: kind, tabindex: 0, role: "region", "aria-label": label }, content);

export function valueView(bytes, format) {
  if (bytes === "") return h("p.note", t.emptyValue);
  if (format === "text") return block(t.value, null, toText(bytes));
  if (format === "json") return block(t.value, null, coloured(indentJson(toText(bytes)), format));
  if (format === "yaml") return block(t.value, null, coloured(toText(bytes), format));
  return [block(t.value, "hex", hexDump(bytes)),
    bytes.length > HEX_BYTES_MAX && h("p.note", t.firstBytes(size(HEX_BYTES_MAX)))];
}

/** Returns the start of a value, for one line of a table. */
export function preview({ value }) {
  if (value === null) return t.largeValue;
  const start = value.length > 160 ? value.slice(0, 160).replace(/[\xc0-\xff][\x80-\xbf]*$/, "")
    : value;
  return readableText(start)?.replace(/\s+/g, " ") ?? toHex(start.slice(0, 32));
}

// Indenting shows changes within one line of JSON, but would hide changes of white space.
function comparableLines(values) {
  const texts = values.map(readableText);
  if (texts.includes(null)) return values.map(hexLines);
  const indented = texts.map((text) => (isJson(text) ? indentJson(text) : text));
  return (indented[0] === indented[1] ? texts : indented)
    .map((text) => (text ? text.split("\n") : []));
}

/** Returns the start of the new lines, or of the removed lines if there are no new ones. */
export function changeSummary(before, after) {
  const [a, b] = comparableLines([before, after]).map((lines) => new Set(lines));
  const only = (own, other) => [...own].filter((line) => !other.has(line)).join(" ");
  const [added, removed] = [only(b, a), only(a, b)];
  const summary = added ? `+ ${added}` : removed && `− ${removed}`;
  return summary.replace(/\s+/g, " ").slice(0, SUMMARY_CHARACTERS_MAX);
}

// Marks the words between the common start and the common end of two lines.
function markChange(line, otherLine) {
  const [words, other] = [line, otherLine].map((text) => text.match(/\w+|[^]/gu) ?? []);
  const shorter = Math.min(words.length, other.length);
  let [head, tail] = [0, 0];
  while (head < shorter && words[head] === other[head]) head++;
  while (head + tail < shorter && words.at(-1 - tail) === other.at(-1 - tail)) tail++;
  const part = (start, end) => words.slice(start, end).join("");
  const end = words.length - tail;
  return [part(0, head), h("mark", part(head, end)), part(end)];
}

/** Shows the changes between two byte strings. null stands for a value above 1 MiB. */
export function diffView(label, before, after) {
  if (before === null || after === null) return h("p.note", t.tooLargeToCompare);
  if (before === after) return h("p.note", t.sameValue);
  const [a, b] = comparableLines([before, after]);
  const rows = [];
  const add = (tag, lines) => lines.forEach((line) => rows.push([tag, line]));
  let position = 0;
  const addContext = (end) => {
    const lines = a.slice(position, end);
    const omitted = lines.length - 2 * CONTEXT_LINES;
    if (omitted > 8) lines.splice(CONTEXT_LINES, omitted, "⋯");
    add("span", lines);
  };
  for (const { start, end, lines } of diff(a, b)) {
    addContext(start);
    const removed = a.slice(start, end);
    const mark = (own, other) =>
      (own.length === other.length ? own.map((line, i) => markChange(line, other[i])) : own);
    add("del", mark(removed, lines));
    add("ins", mark(lines, removed));
    position = end;
  }
  addContext(a.length);
  return [block(label, "diff", rows.slice(0, DIFF_LINES_MAX).map(([tag, line]) => h(tag, line))),
    rows.length > DIFF_LINES_MAX && h("p.note", t.firstLines(DIFF_LINES_MAX))];
}

/** Returns a function that calls `compute` only if an argument or the language has changed. */
export function cached(compute) {
  let last = [];
  let result;
  return (...inputs) => {
    const current = [t, ...inputs];
    if (current.some((input, index) => input !== last[index])) result = compute(...inputs);
    last = current;
    return result;
  };
}
