// The keyspaces and their replicas. Each has its own login, so a link to one loads the page again.

import {
  ago, badge, button, cluster, consoleUrl, errorNotice, field, get, h, input, loading, number,
  openDialog, pageHead, repeat, request, size, t, table, toast, user,
} from "./shared.js";

const TONES = { ok: "good", moving: "info", degraded: "warn", unavailable: "bad" };

/**
 * @typedef {{node_id: string, state: string, problem?: string, received_bytes?: number}} Replica
 * @typedef {{name: string, group: number, status: keyof typeof TONES, leader: ?string,
 *   replicas: Replica[], keys?: number, bytes?: number, backup_time_ms?: number}} Keyspace
 */

/** Only a node with a replica serves the keyspace. @param {Keyspace} keyspace */
function urlOf({ name, leader, replicas }) {
  /** @type {{members: {node_id: string}[], node: {node_id: string}}} */
  const { members, node } = /** @type {any} */ (cluster.status);
  const isHere = replicas.some((replica) => replica.node_id === node.node_id);
  const host = !isHere && members.find((member) => member.node_id === leader);
  return `${(host && consoleUrl(host)) || ""}?keyspace=${name}`;
}

/** @param {Replica} replica */
function replicaView({ node_id, state, problem, received_bytes }) {
  const received = received_bytes ? ` ${size(received_bytes)}` : "";
  const note = state === "voter" ? "" : ` (${t.phases[state]}${received})`;
  return h("span", { title: problem }, `${node_id}${note} `);
}

function askToCreate() {
  const entry = { name: "" };
  const body = () => field(t.name, input(entry, "name", { required: true, placeholder: "events" }));
  const run = () => request("POST", "/keyspaces", { json: entry });
  openDialog({ title: t.newKeyspace, body, confirm: t.create, run });
}

/** @param {string} name */
function askToDelete(name) {
  const body = () => h("p", t.deleteKeyspace);
  const run = () => request("DELETE", `/keyspaces/${name}`).then(() => toast(t.removed(name)));
  const title = `${t.delete} ${name}`;
  openDialog({ title, body, confirm: t.delete, danger: true, typed: name, run });
}

/** @param {Keyspace} keyspace */
function row(keyspace) {
  const { name, status, backup_time_ms: backupMs } = keyspace;
  const remove = keyspace.group > 0 && !user.permissions && button(t.delete,
    () => askToDelete(name), { class: "small danger", "aria-label": `${t.delete}: ${name}` });
  return { key: name, cells: [h("strong", h("a", { href: urlOf(keyspace) }, name)),
    badge(TONES[status], t.phases[status]), keyspace.leader ?? t.none,
    keyspace.replicas.map(replicaView), number(keyspace.keys), size(keyspace.bytes),
    backupMs ? ago(backupMs) : backupMs === 0 ? t.noBackup : "–", h("div.actions", remove)] };
}

/** @param {{signal: AbortSignal}} page */
export function keyspacesPage({ signal }) {
  /** @type {Keyspace[]} */
  let list;
  const task = repeat(signal, 1000, async (/** @type {AbortSignal} */ signal) => {
    list = (await get("/keyspaces", {}, { signal })).keyspaces;
  });
  const view = () => [
    pageHead(t.keyspaces, !user.permissions &&
      button(t.newKeyspace, askToCreate, { class: "primary", symbol: "plus" })),
    errorNotice(task.error),
    list ? h("div.card", table(t.keyspaces, [[t.name], [t.health], [t.leader], [t.replicas],
      [t.keys, "lag"], [t.size, "lag"], [t.lastBackup, "minor"], [t.actions, "buttons"]],
    list.map(row))) : !task.error && loading(),
  ];
  return { title: () => t.keyspaces, view };
}
