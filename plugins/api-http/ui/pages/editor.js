// Edits a value. A save succeeds only if the key is unchanged. Otherwise the user sees both edits.

import { codeEditor } from "../code.js";
import { hasConflictMarkers, merge } from "../diff.js";
import {
  action, button, cached, confirmDiscard, diffView, errorNotice, escapeNotice, expiry, field, focus,
  form, fromHex, fromText, h, hexLines, indentJson, input, isJson, looksLikeYaml, notice, number,
  openDialog, parseName, put, read, readableText, segments, select, showName, t, toast,
} from "./shared.js";

// The editor turns every line break into \n. A "codec" converts between it and the bytes.
// `decode` returns null if the text cannot represent the bytes, and `encode` if it is invalid.
const textCodec = (lineBreak) => ({
  format: "text",
  encode: (text) => fromText(text.replaceAll("\n", lineBreak)),
  decode(bytes) {
    const lines = readableText(bytes)?.split(lineBreak);
    return !lines || lines.some((line) => /[\r\n]/.test(line)) ? null : lines.join("\n");
  },
});
const HEX = { format: "hex", encode: fromHex, decode: (bytes) => hexLines(bytes).join("\n") };
const CODECS = [textCodec("\n"), textCodec("\r\n"), HEX];
const codecFor = (...values) =>
  CODECS.find((codec) => values.every((value) => codec.decode(value) !== null));

// A field of only spaces would be sent as no expiry.
const REQUIRED = { required: true, pattern: ".*\\S.*" };

const valueOf = (item) => (item ? item.value : "");

function expiryFields(item) {
  const { lease = "", ttl_ms: ms = 0 } = item ?? {};
  const ttl = ms % 1000 ? `${ms}ms` : `${ms / 1000 || 60}s`;
  return { expires: lease ? "lease" : ms ? "ttl" : "never", ttl, lease };
}

const hasExpiryOf = (draft, item) =>
  Object.entries(expiryFields(item)).every(([name, value]) => draft[name] === value);

// A bracket also begins a section of an INI file, or an IPv6 address.
function formatOf({ codec, key, name, text, wasJson }) {
  if (codec === HEX) return "hex";
  if (/\.ya?ml$/i.test(key ?? name)) return "yaml";
  const beginsAsJson = /^\s*(\{|\[\s*([[{"]|-?[\d.]+\s*[,\]]))/.test(text);
  if (wasJson || beginsAsJson || /\.json$/i.test(key ?? name)) return "json";
  return looksLikeYaml(text) ? "yaml" : "text";
}

function jsonError(text) {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return error.message;
  }
}

const syntaxError = (draft) => formatOf(draft) === "json" && draft.jsonError(draft.text);

function bytesOf(draft) {
  const bytes = draft.codec.encode(draft.text);
  if (bytes === null) throw new Error(t.invalidHex);
  return bytes;
}

function changeFormat(draft, format) {
  const bytes = bytesOf(draft);
  const codec = format === "hex" ? HEX : codecFor(bytes);
  if (codec.format !== format) throw new Error(t.notText);
  Object.assign(draft, { codec, text: codec.decode(bytes) });
}

// The next save replaces `theirs`.
const rebase = (draft, theirs) => Object.assign(draft, { base: theirs, conflict: null });

function mergeConflict(draft) {
  const { mine, theirs } = draft.conflict;
  const values = [valueOf(draft.base), mine, theirs.value];
  draft.codec = codecFor(...values);
  draft.text = merge(...values.map((value) => draft.codec.decode(value).split("\n"))).join("\n");
  draft.merged = true;
  if (hasExpiryOf(draft, draft.base)) Object.assign(draft, expiryFields(theirs));
  rebase(draft, theirs);
}

/** Returns false after a conflict, which is then in `draft.conflict`. */
async function store(draft, key) {
  if (draft.merged && hasConflictMarkers(draft.text)) throw new Error(t.markersRemain);
  if (draft.base?.key !== key) draft.base = null; // renamed after a conflict
  const mine = bytesOf(draft);
  const query = draft.expires === "never" ? {} : { [draft.expires]: draft[draft.expires].trim() };
  try {
    const { revision } = await put(key, mine, draft.base, query);
    toast(t.saved(number(revision)));
    return true;
  } catch (error) {
    if (error.code !== "precondition_failed") throw error;
    draft.conflict = { key, mine, theirs: (await read(key)).item };
    return false;
  }
}

function conflictView(draft, choose) {
  const { base, conflict: { theirs, mine } } = draft;
  const side = (label, value, note) => h("section.card", h("div.card-head", h("h3", label), note),
    diffView(label, valueOf(base), value));
  const note = theirs && !hasExpiryOf(draft, theirs) &&
    h("span.warn", t.expires, ": ", expiry(theirs) || t.never);
  const cause = !theirs ? t.conflictDeleted : !base ? t.conflictExists
    : t.conflictChanged(number(theirs.mod_revision), number(base.mod_revision));
  return h("div.stack", { tabindex: -1, created: focus },
    notice("bad", h("strong", t.notSaved), " ", cause),
    h("div.halves", side(t.theirChange, valueOf(theirs), note), side(t.yourChange, mine)),
    h("div.actions",
      button(t.keepEditing, choose.back),
      button(t.takeTheirs, choose.theirs),
      button(t.saveMine, choose.mine, { class: "danger" }),
      theirs?.value != null && button(t.merge, choose.merge, { class: "primary" })));
}

function expiryView(draft) {
  const kinds = { never: t.never, ttl: t.afterTtl, lease: t.withLease };
  return h("div.fields",
    field(t.expires, select(draft, "expires", kinds)),
    draft.expires === "ttl" && field(t.ttlField, input(draft, "ttl", REQUIRED)),
    draft.expires === "lease" &&
      field(t.leaseId, input(draft, "lease", { ...REQUIRED, inputmode: "numeric" })));
}

function formView(draft, task, save, cancel) {
  const isNew = draft.name !== null;
  const json = draft.codec !== HEX && draft.isJson(draft.text);
  const onkeydown = (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
      event.preventDefault();
      event.currentTarget.requestSubmit();
    }
  };
  return form({ class: "card", onkeydown }, save,
    isNew && h("div.card-head", field(t.name, input(draft, "name",
      { required: true, created: focus, class: "mono" }))),
    isNew && escapeNotice(draft, "name"),
    h("div.card-head",
      segments(t.editAs, { text: t.text, hex: t.hex }, draft.codec.format,
        (format) => task.run(() => changeFormat(draft, format))),
      json ? button(t.indent, () => (draft.text = indentJson(draft.text)), { class: "quiet" })
        : syntaxError(draft) && h("span.warn", { role: "status" }, t.invalidJson)),
    draft.codeView({ text: draft.text, format: formatOf(draft), readOnly: task.busy }),
    h("div.card-foot", expiryView(draft), h("div.actions",
      button(t.cancel, cancel, { busy: task.busy }),
      button(t.save, null, { class: "primary", busy: task.busy, title: "Ctrl+Enter" }))));
}

/**
 * Edits `key`, or a new key below `prefix`. `base` is the item that was read, or null.
 * `close` gets the key, or nothing if the user cancels. Returns {view, isDirty}.
 */
export function editor({ key, prefix, base, close }) {
  const codec = codecFor(valueOf(base));
  const name = key ? null : showName(prefix);
  const text = codec.decode(valueOf(base));
  const draft = { base, codec, key, name, text, ...expiryFields(base), wasJson: isJson(text),
    isJson: cached(isJson), jsonError: cached(jsonError),
    codeView: codeEditor((text) => (draft.text = text), Boolean(key)) };
  const task = action();
  let isClosed = false;

  const isDirty = () => !isClosed && (draft.name !== name || !hasExpiryOf(draft, base) ||
    draft.codec.encode(draft.text) !== valueOf(base));
  function finish(key) {
    isClosed = true;
    return close(key);
  }
  const cancel = () => (isDirty() ? confirmDiscard(() => void finish()) : finish());
  const save = () => task.run(async () => {
    const target = key ?? parseName(draft.name);
    if (await store(draft, target)) await finish(target);
  });
  function checkAndSave() {
    const error = syntaxError(draft);
    if (!error || task.busy || (draft.merged && hasConflictMarkers(draft.text))) return save();
    const body = () => [h("p", t.invalidJsonBody), h("code", error)];
    openDialog({ title: t.invalidJson, body, confirm: t.saveAnyway, danger: true, run: save });
  }
  const conflictOf = cached((conflict) => conflictView(draft, {
    back: () => (draft.conflict = null),
    theirs: () => finish(conflict.key),
    merge: () => mergeConflict(draft),
    mine() {
      rebase(draft, conflict.theirs);
      save();
    },
  }));
  // `current` is the item that the key has now. Its warning must not move the text area.
  const isOutdated = (current) => key && current?.mod_revision !== draft.base?.mod_revision;
  const view = (current) => (draft.conflict ? conflictOf(draft.conflict) : [
    errorNotice(task.error) ??
      (draft.merged && notice("info", hasConflictMarkers(draft.text) ? t.markersRemain : t.merged)),
    formView(draft, task, checkAndSave, cancel),
    !task.busy && isOutdated(current) && notice("warn", t.changedMeanwhile),
  ]);
  return { view, isDirty };
}
