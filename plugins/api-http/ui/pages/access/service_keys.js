// The service keys: those of all users for root, and otherwise the user's own.

import {
  badge, button, dateTime, field, get, h, input, openDialog, request, select, t, toast, user,
} from "../shared.js";
import { addButton, deleteButton, isAdmin, tablePage } from "./frame.js";

const DAY_MS = 86_400_000;

/** @param {string} secret */
function showSecret(secret) {
  const copy = () => navigator.clipboard.writeText(secret).then(() => toast(t.copied));
  const body = () => [h("p", t.secretShownOnce),
    field(t.serviceKey, h("input.mono", { value: secret, readonly: true })),
    navigator.clipboard && button(t.copy, copy, { symbol: "copy" })];
  openDialog({ title: t.serviceKey, body });
}

function askToCreate() {
  const entry = { user: user.name ?? "", label: "", days: "90" };
  const periods = Object.fromEntries([0, 1, 7, 30, 90, 365].map((days) =>
    [days, days ? t.inTime(`${days} ${t.days}`) : t.never]));
  const body = () => [
    isAdmin() && field(t.user, input(entry, "user", { required: true })),
    field(t.label, input(entry, "label")),
    field(t.expires, select(entry, "days", periods)),
  ];
  async function run() {
    const json = { user: entry.user, label: entry.label, ttl_ms: Number(entry.days) * DAY_MS };
    showSecret((await request("POST", "/auth/keys", { json })).key);
  }
  openDialog({ title: t.newServiceKey, body, confirm: t.create, run });
}

/** @param {{id: string, user: string, label: string, expires_ms?: number}} key */
function row({ id, user, label, expires_ms }) {
  const name = label || id;
  const expires = !expires_ms ? t.never
    : expires_ms < Date.now() ? badge("bad", t.expired) : dateTime(expires_ms);
  const path = () => `/auth/keys/${id}`;
  return { key: id, cells: [h("strong", label || "–"), user, id, expires,
    h("div.actions", deleteButton({ label: t.revoke, name, warning: t.revokeKeyBody, path }))] };
}

/** @param {import("./frame.js").Route} route */
export function serviceKeysPage({ signal }) {
  /** @param {AbortSignal} signal */
  const load = async (signal) => (await get("/auth/keys", {}, { signal })).keys;
  return tablePage(signal, load, row, () => ({
    tab: "service-keys", title: t.serviceKeys, about: t.aboutServiceKeys,
    columns: [[t.label], [t.user], ["ID", "labelled"], [t.expires, "labelled"]],
    actions: addButton(t.newServiceKey, askToCreate),
  }));
}
