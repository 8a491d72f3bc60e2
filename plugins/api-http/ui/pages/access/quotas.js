// The namespaces: prefixes with a quota, and their usage.

import {
  badge, bytesField, escapeNotice, field, get, h, input, link, nameLink, number, openDialog,
  parseName, request, showName, size, t,
} from "../shared.js";
import { addButton, deleteButton, pathOf, rowButton, tablePage } from "./frame.js";

/** @typedef {{keys: number, keys_max: number, bytes: number, bytes_max: number}} Quota */

/** @param {Quota} quota */
const prefixOf = (quota) => bytesField(quota, "prefix") ?? "";

/** @param {AbortSignal} [signal] @returns {Promise<Quota[]>} */
const load = async (signal) => (await get("/namespaces", {}, { signal })).namespaces;

/** Does not round, so that saving keeps the limit. @param {number} bytes */
function exactSize(bytes) {
  const power = [3, 2, 1].find((power) => bytes % 1024 ** power === 0) ?? 0;
  return `${bytes / 1024 ** power}${["", "KiB", "MiB", "GiB"][power]}`;
}

/** @param {Quota} [old] absent for a new quota */
function askToSave(old) {
  const entry = { prefix: old ? showName(prefixOf(old)) : "", keys: String(old?.keys_max || ""),
    bytes: old?.bytes_max ? exactSize(old.bytes_max) : "" };
  const shown = { ...entry };
  const body = () => [
    !old && field(t.prefix, input(entry, "prefix", { required: true, class: "mono" })),
    !old && escapeNotice(entry, "prefix"),
    field(t.keysMax, input(entry, "keys", { inputmode: "numeric", placeholder: t.noLimit })),
    field(t.bytesMax, input(entry, "bytes", { placeholder: t.noLimit })),
  ];
  async function run() {
    if (!/^\d{0,15}$/.test(entry.keys.trim())) throw new Error(t.notACount(entry.keys));
    const prefix = parseName(entry.prefix);
    const current = (await load()).find((quota) => prefixOf(quota) === prefix);
    if (!old && current) throw new Error(t.quotaExists);
    const json = { keys_max: Number(entry.keys), bytes_max: entry.bytes.trim() || 0 };
    if (current && entry.keys === shown.keys) json.keys_max = current.keys_max;
    if (current && entry.bytes === shown.bytes) json.bytes_max = current.bytes_max;
    await request("PUT", pathOf("/namespaces", prefix), { json });
  }
  openDialog({ title: old ? `${t.edit} ${entry.prefix}` : t.newQuota, body, confirm: t.save, run });
}

/** @param {number} used @param {number} max @param {(value: number) => string} format */
const usage = (used, max, format) => (max === 0 ? format(used) : [
  `${format(used)} / ${format(max)} `, used >= max && badge("bad", t.full),
  h("progress.share", { max, value: used, "aria-hidden": true })]);

/** @param {Quota} quota */
function row(quota) {
  const prefix = prefixOf(quota);
  const name = showName(prefix);
  const path = () => pathOf("/namespaces", prefix);
  return { key: prefix, cells: [nameLink(link("usage", prefix), "folder", prefix),
    usage(quota.keys, quota.keys_max, number), usage(quota.bytes, quota.bytes_max, size),
    h("div.actions", rowButton(t.edit, name, () => askToSave(quota)),
      deleteButton({ label: t.remove, name, warning: t.removeQuotaBody, path }))] };
}

/** @param {import("./frame.js").Route} route */
export const quotasPage = ({ signal }) => tablePage(signal, load, row, () => ({
  tab: "quotas", title: t.quotas, about: t.aboutQuotas,
  columns: [[t.prefix], [t.keys, "labelled"], [t.size, "labelled"]],
  actions: addButton(t.newQuota, () => askToSave()),
}));
