// Actions on all keys below a prefix: export, import, deletion and its undo.

import { deleteAll, readAll, readDeleted, writeAll } from "../bulk.js";
import { exportFile, exportLine, parseExport } from "../export_file.js";
import {
  action, button, checkbox, errorNotice, field, get, go, h, notice, openDialog, parentOf, saveBlob,
  showName, size, t,
} from "./shared.js";

/** @import {Deletion, Entry, Tally} from "../bulk.js" */

const FILE_BYTES_MAX = 64 * 1024 * 1024;

/** The result of the last action. It outlasts the page. @type {?() => unknown} */
let report = null;

export const folderReport = () => report && notice("info", h("div.report", report(),
  button(t.dismiss, () => (report = null), { class: "small quiet" })));

/** @param {Tally} tally */
const tallyView = ({ written, kept, leased }) => h("p", t.wroteKeys(written),
  kept > 0 && t.keptKeys(kept), leased > 0 && t.skippedLeased(leased));

/**
 * Opens a dialog that shows how many keys `work` has written, also after a failure.
 * @param {string} title @param {() => unknown} body @param {(tally: Tally) => Promise<void>} work
 */
function askToWrite(title, body, work) {
  let tally = { written: 0, kept: 0, leased: 0 };
  async function run() {
    tally = { written: 0, kept: 0, leased: 0 };
    await work(tally);
    report = () => tallyView(tally);
  }
  const withProgress = () => [body(), tally.written + tally.kept > 0 && tallyView(tally)];
  openDialog({ title, body: withProgress, confirm: title, run });
}

/** @param {string} prefix @param {Deletion[]} deletions the newest first */
function undoView(prefix, deletions) {
  const undo = () => askToWrite(t.undo, () => h("p", t.undoBody), async (tally) => {
    for (const deletion of deletions) await writeAll(readDeleted(prefix, deletion), false, tally);
  });
  const count = deletions.reduce((sum, { deleted }) => sum + deleted, 0);
  return [h("p", t.deletedBelow(count, h("code", showName(prefix)))),
    button(t.undo, undo, { class: "small", symbol: "restore" })];
}

/** @param {string} prefix */
export async function askToDeleteAll(prefix) {
  const { count } = await get("/kv", { prefix, count_only: true });
  const name = showName(prefix);
  /** @type {Deletion[]} */
  const deletions = [];
  async function run() {
    await deleteAll(prefix, (deletion) => {
      deletions.unshift(deletion);
      report = () => undoView(prefix, deletions);
    });
    go("keys", parentOf(prefix));
  }
  const body = () => h("p", t.deleteAllBody(h("strong", t.keyCount(count)), h("code", name)));
  openDialog({ title: t.deleteAll, body, confirm: t.delete, danger: true, typed: name, run });
}

/** @param {string} prefix */
export async function exportFolder(prefix) {
  const lines = [];
  let bytes = 0;
  /** @param {number} valueBytes */
  function admit(valueBytes) {
    if (bytes + valueBytes * 4 / 3 <= FILE_BYTES_MAX) return;
    throw new Error(t.fileTooLarge(size(FILE_BYTES_MAX)));
  }
  for await (const item of readAll(prefix, undefined, Infinity, admit)) {
    const line = exportLine(item);
    lines.push(line);
    bytes += line.length;
  }
  admit(0);
  if (lines.length === 0) throw new Error(t.noKeys);
  const name = showName(prefix).match(/[\p{L}\d]+/gu)?.join("-").slice(0, 60) ?? "keys";
  saveBlob(exportFile(lines), `${name}.jsonl`);
}

/** @param {File} file @param {string} prefix */
async function readFile(file, prefix) {
  if (file.size > FILE_BYTES_MAX) throw new Error(t.fileTooLarge(size(FILE_BYTES_MAX)));
  const entries = parseExport(new Uint8Array(await file.arrayBuffer()));
  const outside = entries.find(({ key }) => !key.startsWith(prefix));
  if (outside) throw new Error(t.outsideFolder(showName(outside.key.slice(0, 200))));
  return entries;
}

/** @param {string} prefix */
export function askToImport(prefix) {
  const reading = action();
  /** @type {Entry[]} */
  let entries = [];
  let replaces = false;
  /** @param {{target: {files: File[]}}} event */
  const onchange = ({ target: { files: [file] } }) => reading.run(async () => {
    entries = [];
    if (file) entries = await readFile(file, prefix);
  });
  const body = () => [
    h("p", t.importBody(h("code", "kvstore-client export"))),
    field(t.file, h("input", { type: "file", required: true, onchange })),
    errorNotice(reading.error),
    entries.length > 0 && notice("good", t.fileHas(entries.length)),
    checkbox(t.replaceExisting, replaces, (/** @type {boolean} */ on) => (replaces = on)),
  ];
  askToWrite(t.import, body, async (tally) => {
    if (entries.length === 0) throw new Error(t.chooseValidFile);
    const unleased = entries.filter((entry) => !entry.lease); // leases stay in their cluster
    tally.leased = entries.length - unleased.length;
    await writeAll(unleased, replaces, tally);
  });
}
