// The list of roles, and one role with its permissions.

import {
  button, escapeNotice, facts, field, fromText, get, go, h, input, link, number, openDialog,
  parseName, request, select, showName, t, toPermission, toText,
} from "../shared.js";
import {
  addButton, authPath, choices, deleteButton, isAdmin, tablePage, withChanges,
} from "./frame.js";

/** @typedef {{name: string, capabilities: string[], permission_count?: number}} Role */

/** @param {Role} role */
const capabilitiesOf = ({ name, capabilities }) =>
  (name === "root" ? t.everything : capabilities.join(", ") || t.none);

/** @param {Role} [old] absent for a new role */
function askToSave(old) {
  const entry = { name: old?.name ?? "" };
  const chosen = new Set(old?.capabilities);
  const body = () => [!old && field(t.name, input(entry, "name", { required: true })),
    choices(t.capabilities, Object.entries(t.capabilityNames), chosen)];
  async function run() {
    const path = authPath("roles", entry.name);
    const current = old ? (await get(path)).capabilities : [];
    const capabilities = withChanges(current, old?.capabilities ?? [], chosen);
    await request("PUT", path, { json: { capabilities, exists: Boolean(old) } });
    go("roles", fromText(entry.name));
  }
  openDialog({ title: old ? t.editCapabilities : t.newRole, body, confirm: t.save, run });
}

/** @param {string} role */
function askToGrant(role) {
  const entry = { kind: "prefix", first: "", end: "" };
  const access = new Set(["read"]);
  /** @type {Record<string, string>} */
  const kinds = { prefix: t.prefix, key: t.key, start: t.range, all: t.allKeys };
  const body = () => [
    field(t.appliesTo, select(entry, "kind", kinds)),
    entry.kind !== "all" && field(entry.kind === "start" ? t.rangeStart : kinds[entry.kind],
      input(entry, "first", { required: true, class: "mono" })),
    entry.kind !== "all" && escapeNotice(entry, "first"),
    entry.kind === "start" &&
      [field(t.rangeEnd, input(entry, "end", { class: "mono" })), escapeNotice(entry, "end")],
    choices(t.access, Object.entries(t.accessNames), access),
  ];
  async function run() {
    const { kind, first, end } = entry;
    const keys = {
      ...(kind === "all" ? { all: true } : { [`${kind}_base64`]: btoa(parseName(first)) }),
      ...(kind === "start" && end && { end_base64: btoa(parseName(end)) }),
    };
    // The server replaces a permission for the same keys.
    const { from, to } = toPermission(keys);
    /** @type {ReturnType<typeof toPermission>[]} */
    const granted = (await get(authPath("roles", role))).permissions.map(toPermission);
    const kept = granted.find((other) => other.from === from && other.to === to)?.access ?? [];
    const json = { ...keys, access: [...new Set([...kept, ...access])] };
    return request("POST", `${authPath("roles", role)}/permissions`, { json });
  }
  openDialog({ title: t.addPermission, body, confirm: t.add, run });
}

/** @param {string} role @param {ReturnType<typeof toPermission>} permission */
function permissionRow(role, { access, key, prefix, start, end }) {
  const range = start || end ? `${start ?? ""} ... ${end ?? ""}`.trim() : "";
  const keys = showName(key ?? prefix ?? range);
  const kind = key ? t.key : prefix ? t.prefix : range ? t.range : t.allKeys;
  const revoke = deleteButton({ label: t.revoke, name: keys || kind, warning: t.revokeAccessBody,
    path: () => `${authPath("roles", role)}/permissions`,
    query: keys ? { key, prefix, start, end } : { all: true } });
  const rights = access.map((/** @type {string} */ name) => t.accessNames[name]).join(", ");
  return { key: JSON.stringify([key, prefix, start, end]),
    cells: [[kind, " ", h("code", keys)], rights, h("div.actions", isAdmin() && revoke)] };
}

/** @param {string} name @param {AbortSignal} signal */
function rolePage(name, signal) {
  let role = { name, capabilities: [], permissions: [] };
  /** @param {AbortSignal} signal */
  async function load(signal) {
    role = await get(authPath("roles", name), {}, { signal });
    return role.permissions.map(toPermission);
  }
  return tablePage(signal, load, (permission) => permissionRow(name, permission), () => ({
    tab: "roles", title: `${t.role} ${name}`,
    about: name === "root" ? t.aboutRoot : t.aboutPermissions,
    columns: [[t.appliesTo, "wide"], [t.access]],
    above: h("div.card", facts([[t.capabilities, capabilitiesOf(role)],
      [t.permissions, number(role.permissions.length)]])),
    actions: isAdmin() && name !== "root" && [button(t.editCapabilities, () => askToSave(role)),
      addButton(t.addPermission, () => askToGrant(name))],
  }));
}

/** @param {Role} role */
function roleRow(role) {
  const { name } = role;
  const path = () => authPath("roles", name);
  return { key: name, cells: [h("strong", h("a", { href: link("roles", fromText(name)) }, name)),
    capabilitiesOf(role), name === "root" ? t.everything : number(role.permission_count),
    h("div.actions", deleteButton({ name, warning: t.deleteRoleBody, path, typed: name }))] };
}

/** @param {import("./frame.js").Route} route */
export function rolesPage({ subject, signal }) {
  if (subject) return rolePage(toText(subject) ?? subject, signal);
  /** @param {AbortSignal} signal */
  const load = async (signal) => (await get("/auth/roles", {}, { signal })).roles;
  return tablePage(signal, load, roleRow, () => ({
    tab: "roles", title: t.userRoles, about: t.aboutRoles,
    columns: [[t.name], [t.capabilities], [t.permissions, "lag"]],
    actions: addButton(t.newRole, () => askToSave()),
  }));
}
