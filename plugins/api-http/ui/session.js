// State that all pages share: the cluster's status, and the user with their permissions.
// The permissions only decide which controls are offered. The server checks every request.

import { get } from "./api.js";
import { bytesField } from "./bytes.js";
import { redraw } from "./dom.js";
import { repeat } from "./tasks.js";

const END = "\u0100"; // sorts after every byte string

/**
 * `status` is the last response. `error` is set while it is out of date.
 * `keyspaces` lists those besides default, and is null if their status is unknown.
 */
export const cluster = { status: null, error: null, mirror: null, keyspaces: null };

let onUserKnown;

/** `permissions` is null if the user may do everything, or until the promise `known` resolves. */
export const user = { name: null, permissions: null, capabilities: [], auth: "", known: null };

export function forgetUser() {
  user.permissions = null;
  if (!onUserKnown) user.known = new Promise((resolve) => (onUserKnown = resolve));
}

async function otherKeyspaces(status, signal) {
  if (!status.other_keyspaces) return [];
  if (status.source !== "leader") return null;
  const list = await get("/keyspaces", {}, { signal, patienceMs: 3000 }).catch(() => null);
  return list?.keyspaces.slice(1) ?? null;
}

export async function refreshCluster(signal) {
  try {
    const status = await get("/cluster/status", { health: true }, { signal, patienceMs: 8000 });
    cluster.keyspaces = await otherKeyspaces(status, signal);
    cluster.status = status;
    cluster.error = null;
  } catch (error) {
    if (!signal?.aborted) cluster.error = error;
  }
  redraw();
}

export function toPermission(json) {
  const [key, prefix, start, end] =
    ["key", "prefix", "start", "end"].map((name) => bytesField(json, name));
  const from = key ?? prefix ?? start ?? "";
  const to = key ? `${key}\0` : prefix ? prefix + END : end || END;
  return { access: json.access, key, prefix, start, end, from, to };
}

export async function refreshUser(signal) {
  const { state, user: name, roles = [] } = await get("/auth", {}, { signal });
  const limited = state === "on" && !roles.includes("root");
  const getRole = (role) => get(`/auth/roles/${encodeURIComponent(role)}`, {}, { signal });
  const records = limited ? await Promise.all(roles.map(getRole)) : [];
  const permissions = records.flatMap((role) => role.permissions).map(toPermission);
  user.name = name;
  user.permissions = limited ? permissions.sort((a, b) => (a.from < b.from ? -1 : 1)) : null;
  user.capabilities = records.flatMap((role) => role.capabilities);
  user.auth = state;
  onUserKnown?.();
  onUserKnown = null;
}

export function startSession() {
  forgetUser();
  repeat(null, 2000, refreshCluster);
  repeat(null, 15_000, refreshUser);
  repeat(null, 2000, async (signal) => {
    cluster.mirror = await get("/mirror", {}, { signal }).catch(() => null); // an old lag misleads
  });
}

function covers(access, from, to) {
  if (!user.permissions) return true;
  let covered = from;
  for (const permission of user.permissions) {
    const extendsRange = permission.from <= covered && permission.to > covered;
    if (extendsRange && permission.access.includes(access)) covered = permission.to;
  }
  return covered >= to;
}

export const mayKey = (access, key) => covers(access, key, `${key}\0`);
export const mayPrefix = (access, prefix) => covers(access, prefix, prefix + END);
export const mayWriteAny = () => user.permissions?.some((p) => p.access.includes("write")) ?? true;
export const can = (capability) => !user.permissions || user.capabilities.includes(capability);
