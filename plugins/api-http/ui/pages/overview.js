// Health, key figures, members and the charts of this node.

import { chart } from "../chart.js";
import { memberTable } from "./members.js";
import {
  ago, assess, cluster, consoleUrl, errorNotice, facts, get, h, icon, link, list, mayPrefix,
  measure, milliseconds, number, repeat, segments, showName, size, t, toText,
} from "./shared.js";

const HOUR_MS = 3_600_000;
const SAMPLES_MIN = 6;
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

const last = (values = [], length) =>
  Array.from({ length }, (_, i) => values.at(i - length) ?? null);

/** Appends the samples of a newer response. Missing samples are null. */
function extend(stats, newer) {
  const length = HOUR_MS / newer.step_ms;
  const added = Math.min(length, Math.round((newer.until_ms - stats.until_ms) / newer.step_ms));
  const series = Object.entries(newer.series).map(([name, values]) =>
    [name, [...last(stats.series[name], length - Math.max(0, added)), ...last(values, added)]]);
  return { ...newer, series: Object.fromEntries(series) };
}

/** On a node that has just started, the period begins with its first sample. */
function lastPeriod(stats, periodMs) {
  const [step_ms, until_ms] = [stats.step_ms, stats.until_ms || Date.now()];
  const all = stats.series.term ?? [];
  const known = all.length - all.findIndex((value) => value !== null);
  const length = Math.min(periodMs / step_ms, Math.max(SAMPLES_MIN, known));
  const series = Object.entries(stats.series).map(([name, values]) => [name, last(values, length)]);
  const times = Array.from({ length }, (_, i) => until_ms - (length - 1 - i) * step_ms);
  return { ...stats, times, series: Object.fromEntries(series) };
}

function problemView({ node, kind, message, section, remedy }) {
  const url = consoleUrl(cluster.status.members.find((member) => member.node_id === node) ?? {});
  return h("li", { key: `${node} ${kind}` },
    h("p", h("strong", node), " ", message),
    h("p.muted", remedy, " ", t.seeDocs(h("code", `operations.md#${section}`)), " ",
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

function healthView(backups, stats) {
  const { status } = cluster;
  const { tone, title, detail, problems } = assess();
  return h("section.card", { "aria-label": t.health },
    h("div.verdict", { class: tone }, icon(tone), h("div", h("h1", title), h("p.muted", detail))),
    problems.length > 0 && h("ul.problems", problems.map(problemView)),
    facts([
      [t.leader, status.leader?.node_id ?? t.none],
      [t.term, number(status.term)],
      [t.revision, number(status.revision)],
      [t.dataSize, size(status.db_bytes)],
      [t.freeSpace, size(stats.series.disk_free_bytes?.at(-1))],
      [t.lastBackup, backups?.length === 0 ? t.noBackup : backups?.map(backupView) ?? "–"],
    ]));
}

export function overviewPage({ signal }) {
  const charts = CHARTS.map((spec) => chart(spec, signal));
  let response = { step_ms: 5000, until_ms: 0, series: {} };
  let minutes, stats, backups;
  function setPeriod(value) {
    minutes = value;
    stats = lastPeriod(response, minutes * 60_000);
  }
  setPeriod("15");

  const statsTask = repeat(signal, 5000, async (signal) => {
    response = extend(response, await get("/stats", { since: response.until_ms }, { signal }));
    setPeriod(minutes);
  });
  repeat(signal, 5000, async (signal) => {
    if (!mayPrefix("read", BACKUPS)) return;
    backups = (await list({ prefix: BACKUPS, limit: 10, consistency: "stale" }, signal)).items;
  });

  const view = () => [
    healthView(backups, stats),
    h("div.section-head", h("h2", t.members),
      h("a", { href: link("members") }, t.manageMembers)),
    h("div.card", memberTable()),
    statsTask.error?.status !== 404 && [ // only the keyspace of the port has statistics
      h("div.section-head", h("h2", t.activityOn(cluster.status.node.node_id)),
        segments(t.period, { 5: `5 ${t.minutes}`, 15: `15 ${t.minutes}`, 60: `1 ${t.hours}` },
          minutes, setPeriod)),
      !cluster.error && errorNotice(statsTask.error),
      h("div.charts", charts.map((view) => view(stats)))],
  ];
  return { title: () => t.overview, view };
}
