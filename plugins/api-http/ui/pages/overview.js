// Health, key figures, members, charts and recent events.

import { chart } from "../chart.js";
import { combine, refreshStats, STEP_MS } from "../stats.js";
import { recentEvents } from "./events.js";
import { memberTable } from "./members.js";
import {
  ago, assess, can, cluster, consoleUrl, facts, get, h, icon, link, list, mayPrefix, measure,
  milliseconds, notice, number, refreshCluster, repeat, segments, select, showName, size, t, toText,
} from "./shared.js";

const BACKUPS = "_kvstore/backup/";
const BACKUP_AGE_MS_MAX = 300_000;
const CHARTS = [
  { id: "requests", names: ["writes_per_s", "reads_per_s", "errors_per_s"], format: measure },
  { id: "writeLatency", names: ["put_p50_ms", "put_p99_ms", "log_write_p99_ms"],
    format: milliseconds },
  { id: "readLatency", names: ["get_p50_ms", "get_p99_ms"], format: milliseconds },
  { id: "waitingWrites", names: ["waiting_writes"], format: measure, least: 4 },
  { id: "replicationLag", names: ["lag_max"], format: measure, least: 4 },
  { id: "openWatches", names: ["watches"], format: measure, least: 4 },
  { id: "diskUsage", names: ["state_bytes", "log_bytes", "history_bytes"], format: size },
  { id: "memory", names: ["memory_bytes"], format: size },
  { id: "cpu", names: ["cpu_cores"], format: measure, least: 0.1 },
];

// The kind of a problem -> the page on which it can be mended
const REMEDY_PAGES = { silent: "members", pending: "members", reverted: "members", space: "usage",
  keyspaces: "keyspaces" };

function problemView({ node, kind, message, section, remedy }) {
  const url = consoleUrl(cluster.status.members.find((member) => member.node_id === node) ?? {});
  const page = REMEDY_PAGES[kind];
  return h("li", { key: `${node} ${kind}` },
    h("p", h("strong", node), " ", message),
    h("p.muted", remedy),
    h("p.remedies", h("a", { href: link("help", section) }, t.whatToDo),
      page && h("a", { href: link(page) }, t.openPage(t[page])),
      url && kind !== "silent" && h("a", { href: url + location.search }, t.openConsole(node))));
}

function backupView(item) {
  let time, title;
  try {
    const backup = JSON.parse(toText(item.value));
    time = Math.max(backup.base_time_ms ?? 0, backup.changes_time_ms ?? 0);
    title = `${showName(item.key.slice(BACKUPS.length))}: ${backup.destination}`;
  } catch {
    return null; // any user with write access can put something else here
  }
  const isOld = Date.now() - time > BACKUP_AGE_MS_MAX;
  return h("a.backup", { href: link("key", item.key), class: isOld && "warn", title },
    isOld && icon("warn"), time ? ago(time) : t.backupStarting);
}

function healthView(backups, keys, stats) {
  const { status } = cluster;
  const { tone, title, detail, problems } = assess();
  // The agent of the whole cluster keeps its status in `default`.
  const noBackup = status.group ? h("a", { href: link("keyspaces") }, t.keyspaces) : t.noBackup;
  return h("section.card", { "aria-label": t.health },
    h("div.verdict", { class: tone }, icon(tone), h("div", h("h1", title), h("p.muted", detail))),
    problems.length > 0 && h("ul.problems", problems.map(problemView)),
    facts([
      [t.leader, status.leader?.node_id ?? t.none],
      [t.term, number(status.term)],
      [t.keys, keys == null ? "–" : h("a", { href: link("usage") }, number(keys))],
      [t.revision, number(status.revision)],
      [t.dataSize, size(status.db_bytes)],
      [t.freeSpace, size(stats?.series.disk_free_bytes?.at(-1))],
      [t.lastBackup, backups?.length === 0 ? noBackup : backups?.map(backupView) ?? "–"],
    ]));
}

/** Returns {view, of}. of() returns the statistics of a member. */
function activity(signal) {
  const charts = CHARTS.map((spec) => chart(spec, signal));
  const chosen = { member: "", minutes: "15" };
  let members = new Map();
  let stats;
  const shown = () => (chosen.member ? [chosen.member] : [...members.keys()]);
  function update(choice) {
    Object.assign(chosen, choice);
    if (!members.has(chosen.member)) chosen.member = "";
    stats = combine(shown().map((name) => members.get(name)), chosen.minutes * 60_000);
  }
  update();
  repeat(signal, STEP_MS, async (signal) => {
    if (!cluster.status) await refreshCluster(signal);
    const joined = cluster.status.members.filter((member) => member.role !== "pending");
    members = new Map(await Promise.all(joined.map(async ({ node_id: name }) =>
      [name, await refreshStats(name, signal, members.get(name))])));
    update();
  });

  function view() {
    // Only a keyspace with its own port has statistics.
    if (cluster.status.group && ![...members.values()].some((own) => own.sources)) return null;
    const names = Object.fromEntries([...members.keys()].map((name) => [name, name]));
    const missing = shown().filter((name) => members.get(name).error);
    return [
      h("div.section-head", h("h2", t.activity), h("div.actions",
        can("maintain") && h("a", { href: link("load") }, t.load.title),
        select(chosen, "member", { "": t.wholeCluster, ...names },
          { "aria-label": t.activityOf, onchange: () => update() }),
        segments(t.period, { 5: `5 ${t.minutes}`, 15: `15 ${t.minutes}`, 60: `1 ${t.hours}` },
          chosen.minutes, (minutes) => update({ minutes })))),
      !cluster.error && missing.length > 0 && notice("warn", t.chartsLack(missing.join(", ")),
        missing.map((name) => h("p.muted", members.get(name).error.message))),
      h("div.charts", charts.map((view) => view(stats))),
      !chosen.member && h("p.muted", t.aboutClusterCharts),
    ];
  }
  return { view, of: (name) => members.get(name) };
}

export function overviewPage({ signal }) {
  const [charts, events] = [activity(signal), recentEvents(signal)];
  let backups, keys;
  repeat(signal, 5000, async (signal) => {
    if (!mayPrefix("read", BACKUPS)) return;
    const query = { prefix: BACKUPS, separator: "/", limit: 20, consistency: "stale" };
    backups = (await list(query, signal)).items;
    const count = { counts: true, limit: 1, keys_only: true, consistency: "stale" };
    if (mayPrefix("read", "")) keys = (await get("/kv", count, { signal })).total;
  });

  const view = () => [
    healthView(backups, keys, charts.of(cluster.status.node.node_id)),
    h("div.section-head", h("h2", t.members),
      h("a", { href: link("members") }, t.manageMembers)),
    h("div.card", memberTable()),
    charts.view(),
    events(cluster.status.node.node_id),
  ];
  return { title: () => t.overview, view };
}
