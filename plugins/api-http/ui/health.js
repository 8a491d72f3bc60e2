// Describes the health of the cluster in words.

import { cluster } from "./session.js";
import { t } from "./settings.js";

const LAG_MAX = 10_000;

export const isVoter = (member) => member.role === "voter";

// Only the leader reports `healthy`.
export const responds = (member) => member.healthy ?? member.health?.status !== "unknown";

/** Returns how many more voters may fail. The result is negative without a quorum. */
export function spareVoters(members) {
  const voters = members.filter(isVoter);
  return voters.filter(responds).length - Math.floor(voters.length / 2) - 1;
}

// `kind` selects the texts. `section` is an anchor in docs/reference/runbook.md.
function problem(node, kind, message, section = kind) {
  return { node, kind, message, section, remedy: t.remedies[kind] };
}

// The text follows the name of the member.
const checkText = (kind, { message }) =>
  (kind === "space" ? `${t.causes.space} (${message})` : t.reports(message));

export function problemsOf(member) {
  const { node_id: name, health, state } = member;
  const problems = Object.entries(health?.checks ?? {})
    .map(([kind, check]) => problem(name, kind, checkText(kind, check)));
  const detail = member.problem ? ` (${member.problem})` : "";
  const add = (kind, section) =>
    problems.unshift(problem(name, kind, t.causes[kind] + detail, section));
  if (member.role === "pending") add("pending", "membership");
  else if (state === "reverted") add("reverted", "kvstorememberreverted");
  else if (!responds(member)) add("silent", "kvstorepeerdown");
  else if (state === "snapshot" || member.lag > LAG_MAX) add("behind", "kvstorepeerlags");
  if (member.space_low && !health?.checks?.space) {
    problems.push(problem(name, "space", t.causes.space));
  }
  return problems;
}

const keyspaceProblems = (status, section) => (cluster.keyspaces ?? [])
  .filter((one) => one.status === status)
  .map((one) => ({ node: t.keyspaceNamed(one.name), kind: "keyspaces", message: t.causes[status],
    name: one.name, section, remedy: one.problem }));

// The remaining replicas of an unavailable keyspace repeat what its own entry says.
function problemsBeside(down, member) {
  const isRepeated = (part) => down.some(({ name }) => part === `'${name}' has no leader`);
  return problemsOf(member).filter(({ kind }) =>
    kind !== "keyspaces" || !member.health.checks.keyspaces.message.split("; ").every(isRepeated));
}

// The leader ignores the disk of a member that does not respond.
const blocksWrites = (member) =>
  responds(member) && problemsOf(member).some(({ kind }) => kind === "space");

/** Returns {tone, title, detail, problems}. */
export function assess() {
  const { status, error, keyspaces } = cluster;
  const { members, node } = status;
  if (error) {
    const detail = error.code === "offline" ? t.offlineDetail : error.message;
    return { tone: "bad", title: t.nodeOffline(node.node_id), detail, problems: [] };
  }
  const down = keyspaceProblems("unavailable", "kvstorekeyspaceunavailable");
  const problems = [...down, ...members.flatMap((member) => problemsBeside(down, member)),
    ...keyspaceProblems("degraded", "kvstorereplicadown")];
  if (!status.leader) {
    // Without a leader, all members fail the same checks. The status has the reason once.
    const own = problems.filter(({ kind }) => kind !== "leader" && kind !== "replication");
    return { tone: "bad", title: t.noLeader, detail: status.problem, problems: own };
  }
  if (status.source !== "leader") {
    return { tone: "warn", title: t.leaderSilent, detail: t.leaderSilentDetail, problems };
  }
  if (members.some(blocksWrites)) {
    return { tone: "bad", title: t.rejectsWrites, detail: t.rejectsWritesDetail, problems };
  }
  const healthy = members.filter((member) => member.healthy).length;
  const detail = t.responding(healthy, members.length) + t.spare(spareVoters(members));
  if (!keyspaces) return { tone: "warn", title: t.keyspacesUnknown, detail, problems };
  if (down.length) return { tone: "bad", title: t.keyspacesDown(down.length), detail, problems };
  if (problems.length) return { tone: "warn", title: t.degraded, detail, problems };
  return { tone: "good", title: t.healthy, detail, problems };
}

/** Returns the address of another member's console, or null if it is not known. */
export function consoleUrl(member) {
  const address = Object.entries(member.api_addresses ?? {}).find(([name]) => /http/.test(name));
  if (!address || member.node_id === cluster.status.node.node_id) return null;
  const host = member.address.replace(/:\d+$/, "");
  return `${location.protocol}//${address[1].replace(/^(0\.0\.0\.0|\[::\])/, host)}/ui/`;
}
