// Downloads a snapshot: of the whole cluster in `default`, and otherwise of the current keyspace.

import { joinSnapshots, manifestEntry } from "../snapshot_file.js";
import {
  apiUrl, cluster, field, get, h, input, login, notice, openDialog, readFromKeyspace,
  refreshCluster, request, saveBlob, saveFile, send, t, toast, user,
} from "./shared.js";

const consistency = () => (cluster.status.leader ? null : "stale");

const isEncrypted = () => [cluster.status.node, ...cluster.status.members].some(
  (node) => node.plugins?.some(({ role }) => role === "encryption"));

// The browser streams the file to disk itself. A link cannot carry a token, so it has a ticket.
async function downloadOne() {
  const { ticket } = login.hasToken ? await request("POST", "/auth/ticket") : {};
  saveFile(apiUrl("/admin/snapshot", { ticket, consistency: consistency() }));
  toast(t.downloadStarted);
}

async function downloadAll(entries, credentials) {
  const options = { query: { consistency: consistency() } };
  const [parts, problems] = [[], []];
  for (const { name } of entries) {
    try {
      const response = name === "default" ? await send("GET", "/admin/snapshot", options)
        : await readFromKeyspace(name, "/admin/snapshot", options, credentials);
      parts.push(await response.blob());
    } catch (error) {
      parts.push(null);
      const reason = error.code === "offline" ? t.notOnThisNode : t.errors[error.code];
      problems.push(`${name}: ${reason ?? error.message}`);
    }
  }
  const name = `kvstore-${cluster.status.revision}${problems.length ? ".partial" : ""}.snapshot`;
  if (parts.some(Boolean)) saveBlob(await joinSnapshots(entries, parts), name);
  if (problems.length) throw new Error(t.snapshotLacks(problems.join("; ")));
  toast(t.downloadStarted);
}

export async function downloadSnapshot() {
  await refreshCluster();
  if (cluster.error) throw cluster.error;
  const { cluster_id, other_keyspaces: hasOthers, known_keyspaces: known } = cluster.status;
  const listed = hasOthers && !known ? (await get("/keyspaces")).keyspaces : [];
  const entries = known ? [manifestEntry({ name: "default", cluster_id }), ...known]
    : listed.map(manifestEntry);
  const credentials = { user: user.name ?? "", password: "" };
  const run = () => (hasOthers ? downloadAll(entries, credentials) : downloadOne());
  const isSeparate = ({ auth, unified }) => auth === "on" && !unified;
  const needsLogin = hasOthers && (cluster.keyspaces?.some(isSeparate) ?? true);
  if (!needsLogin && !isEncrypted()) return run();
  const body = () => [
    isEncrypted() && notice("warn", t.snapshotIsPlaintext),
    needsLogin && [h("p", t.snapshotLogin), field(t.user, input(credentials, "user")),
      field(t.password, input(credentials, "password", { type: "password" }))],
  ];
  const confirm = isEncrypted() ? t.downloadPlaintext : t.downloadSnapshot;
  openDialog({ title: t.downloadSnapshot, body, confirm, danger: isEncrypted(), run });
}
