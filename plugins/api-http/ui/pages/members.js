// The members of the cluster, changes of membership, and maintenance.

import {
  action, badge, button, can, checkbox, cluster, consoleUrl, errorNotice, field, get, h, input,
  isVoter, notice, number, openDialog, pageHead, problemsOf, refreshCluster, request, responds,
  spareVoters, t, table, toast,
} from "./shared.js";
import { downloadSnapshot } from "./snapshot.js";

// The members of other keyspaces follow from their replicas.
const managesMembers = () => can("members") && !cluster.status.group;

function healthCell(member) {
  const [problem] = problemsOf(member);
  if (cluster.error) return badge(null, t.unknown);
  if (!problem) return badge("good", t.memberHealthy);
  return h("span", { title: problem.message },
    badge(responds(member) ? "warn" : "bad", t.states[problem.kind] ?? problem.kind));
}

function memberCells(member) {
  const url = consoleUrl(member);
  const plugin = (role) => member.plugins?.find((candidate) => candidate.role === role);
  const engine = (role) => plugin(role)?.id.replace(/^kvstore\.(storage-|log-)?/, "") ?? "–";
  const isThisNode = member.node_id === cluster.status.node.node_id;
  return [
    [h("strong", url ? h("a", { href: url + location.search, title: t.openConsole(member.node_id) },
      member.node_id) : member.node_id), isThisNode && h("span.muted", ` ${t.thisNode}`)],
    member.is_leader ? badge("info", t.leader) : t[member.role],
    healthCell(member),
    number(member.lag),
    h("code", member.address),
    `${engine("log")} / ${engine("state")}`,
    plugin("transport")?.version ?? "–",
  ];
}

/** `actionsOf` optionally returns the buttons for a member. */
export function memberTable(actionsOf) {
  const columns = [[t.member], [t.role], [t.health], [t.lag, "lag"],
    [t.raftAddress, "address"], [t.engines, "minor"], [t.version, "minor"],
    ...(actionsOf ? [[t.actions, "buttons"]] : [])];
  return table(t.members, columns, cluster.status.members.map((member) => ({
    key: member.node_id,
    cells: [...memberCells(member), ...(actionsOf ? [actionsOf(member)] : [])],
  })));
}

async function setMember(node_id, address, learner) {
  const result = await request("POST", "/cluster/nodes", { json: { node_id, address, learner } });
  await refreshCluster();
  const isDone = result.state === (learner ? "learner" : "voter");
  toast(isDone ? t.memberIsNow(node_id, t[result.state]) : t.memberJoining(node_id));
}

function askToAdd() {
  const entry = { name: "", address: "", learner: false };
  const body = () => [
    h("p", t.addMemberBody),
    field(t.name, input(entry, "name", { required: true, placeholder: "node4" })),
    field(t.raftAddress, input(entry, "address", { required: true, placeholder: "10.0.0.4:7001" })),
    checkbox(t.addAsLearner, entry.learner, (on) => (entry.learner = on)),
  ];
  function run() {
    // The same request would change the role and address of an existing member.
    const name = entry.name.trim();
    const exists = cluster.status.members.some((member) => member.node_id === name);
    if (exists) throw new Error(t.memberExists(name));
    return setMember(name, entry.address.trim(), entry.learner);
  }
  openDialog({ title: t.addMember, body, confirm: t.add, run });
}

function askToPromote({ node_id: name, address }) {
  const body = () => h("p", t.promoteBody(name));
  const run = () => setMember(name, address, false);
  openDialog({ title: t.promoteNamed(name), body, confirm: t.promote, run });
}

function askToLead({ node_id: name }) {
  async function run() {
    await request("POST", "/cluster/leader", { json: { node_id: name } });
    await refreshCluster();
    toast(t.memberIsNow(name, t.leader));
  }
  const body = () => h("p", t.makeLeaderBody);
  openDialog({ title: t.makeLeaderNamed(name), body, confirm: t.makeLeader, run });
}

function askToRemove({ node_id: name }) {
  function body() {
    const others = cluster.status.members.filter((member) => member.node_id !== name);
    const spare = spareVoters(others);
    return [h("p", t.removeBody(name)),
      notice(spare > 0 ? "info" : "warn", t.remaining(others.filter(isVoter).length),
        t.spare(spare))];
  }
  async function run() {
    await request("DELETE", `/cluster/nodes/${encodeURIComponent(name)}`);
    await refreshCluster();
    toast(t.removed(name));
  }
  const title = t.removeNamed(name);
  openDialog({ title, body, confirm: t.remove, danger: true, typed: name, run });
}

function memberActions(member) {
  const offer = (label, ask, kind = "") => button(label, () => ask(member),
    { class: `small ${kind}`, "aria-label": `${label}: ${member.node_id}` });
  const mayLead = isVoter(member) && responds(member) && !member.is_leader;
  return h("div.actions",
    can("maintain") && mayLead && offer(t.makeLeader, askToLead),
    managesMembers() && member.role === "learner" && offer(t.promote, askToPromote),
    managesMembers() && offer(t.remove, askToRemove, "danger"));
}

function comparisonView({ agree, complete, members }) {
  const [tone, text] = agree === false ? ["bad", t.statesDiffer]
    : complete ? ["good", t.statesAgree] : ["warn", t.statesIncomplete];
  const scope = cluster.status.other_keyspaces && notice("info", t.onlyDefault);
  return [notice(tone, text), scope, h("dl.shortcuts", members.map((member) =>
    h("div", h("dt", member.node_id), h("dd", member.error ?? h("code", member.hash)))))];
}

function maintenanceCard({ title, body, capability, symbol, task, run }, result) {
  return h("section.card.padded.stack",
    h("div", h("h3", title), h("p.muted", body)),
    can(capability) ? h("div", button(title, () => task.run(run), { symbol, busy: task.busy }))
      : notice("info", t.needsCapability(capability)),
    errorNotice(task.error), result);
}

export function membersPage() {
  const [comparing, downloading] = [action(), action()];
  let comparison = null;
  async function compare() {
    comparison = null;
    comparison = await get("/admin/hash", {}, { patienceMs: 70_000 });
  }
  const view = () => [
    pageHead(t.members,
      managesMembers() && button(t.addMember, askToAdd, { class: "primary", symbol: "plus" })),
    h("div.card", memberTable((can("members") || can("maintain")) && memberActions)),
    cluster.status.members.flatMap(problemsOf).map(({ node, message, remedy }) =>
      notice("warn", h("p", h("strong", node), " ", message), remedy)),
    h("div.section-head", h("h2", t.maintenance)),
    h("div.halves",
      maintenanceCard({ title: t.compareStates, body: t.compareBody, capability: "maintain",
        symbol: "members", task: comparing, run: compare },
      comparison && comparisonView(comparison)),
      maintenanceCard({ title: t.downloadSnapshot, capability: "backup",
        body: cluster.status.group ? t.snapshotBody : t.wholeSnapshotBody,
        symbol: "download", task: downloading, run: downloadSnapshot })),
  ];
  return { title: () => t.members, view };
}
