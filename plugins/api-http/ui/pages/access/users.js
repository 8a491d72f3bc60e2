// The users, with their roles and passwords. A user other than root sees only their own record.

import { field, fromText, get, h, input, link, openDialog, request, t, user } from "../shared.js";
import {
  addButton, authPath, choices, deleteButton, isAdmin, rowButton, tablePage, withChanges,
} from "./frame.js";

/**
 * @typedef {{name: string, roles: string[], has_password: boolean, cluster_user?: boolean,
 *   issuer?: string}} User
 */

/** @param {string[]} allRoles @param {User} [old] absent for a new user */
function askToSave(allRoles, old) {
  const entry = { name: old?.name ?? "", password: "", repeated: "" };
  const roles = new Set(old?.roles);
  const secret = { type: "password", autocomplete: "new-password" };
  const body = () => [
    field(t.name, input(entry, "name",
      { required: true, readonly: Boolean(old), autocomplete: "username" })),
    field(t.newPassword, input(entry, "password", secret)),
    field(t.repeatPassword, input(entry, "repeated", secret)),
    h("p.muted", old ? t.passwordKept : t.passwordOptional),
    isAdmin() && choices(t.userRoles, allRoles.map((name) => [name, name]), roles),
  ];
  async function run() {
    if (entry.password !== entry.repeated) throw new Error(t.passwordsDiffer);
    const path = authPath("users", entry.name);
    const password = entry.password || undefined;
    if (!old) return request("PUT", path, { json: { password, roles: [...roles], exists: false } });
    const current = (await get(path)).roles;
    const changed = allRoles.some((role) => roles.has(role) !== old.roles.includes(role));
    const json = { password, exists: true,
      ...(changed && { roles: withChanges(current, old.roles, roles) }) };
    if (password || changed) await request("PUT", path, { json });
  }
  openDialog({ title: old ? `${t.edit} ${old.name}` : t.newUser, body, confirm: t.save, run });
}

/** @param {import("./frame.js").Route} route */
export function usersPage({ signal }) {
  /** @type {string[]} */
  let allRoles = [];
  /** @param {AbortSignal} signal @returns {Promise<User[]>} */
  async function load(signal) {
    if (!isAdmin()) return [await get(authPath("users", user.name ?? ""), {}, { signal })];
    const { roles } = await get("/auth/roles", {}, { signal });
    allRoles = roles.map((/** @type {{name: string}} */ role) => role.name);
    return (await get("/auth/users", {}, { signal })).users;
  }
  /** @param {User} record */
  function row(record) {
    const { name, roles, has_password } = record;
    const path = () => authPath("users", name);
    const withoutPassword = record.cluster_user ? t.clusterUser : record.issuer ?? t.withoutPassword;
    return { key: name, cells: [h("strong", name),
      h("div.actions", roles.map((role) => h("a", { href: link("roles", fromText(role)) }, role))),
      has_password ? t.withPassword : withoutPassword,
      !record.cluster_user && h("div.actions", rowButton(t.edit, name, () => askToSave(allRoles, record)),
        isAdmin() && deleteButton({ name, warning: t.deleteUserBody, path, typed: name }))] };
  }
  return tablePage(signal, load, row, () => ({
    tab: "access", title: t.users, about: t.aboutUsers,
    columns: [[t.name], [t.userRoles], [t.logIn]],
    actions: isAdmin() && addButton(t.newUser, () => askToSave(allRoles)),
  }));
}
