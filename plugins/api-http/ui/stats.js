// Collects the statistics of the members, and combines them for the charts.

import { get } from "./api.js";

/**
 * @typedef {(?number)[]} Values oldest first
 * @typedef {{until_ms: number, series: Record<string, Values>, sources?: object, limits?: object,
 *   error?: unknown, missedSince?: number}} Stats
 */

export const STEP_MS = 5000;
const SAMPLES_MIN = 6;
const SAMPLES_MAX = 720;
// Percentiles cannot be added, and two nodes may both have been leader within one step.
const TAKES_MAXIMUM = /_ms$|^lag_max$|^term$/;

/** @param {Values | undefined} values @param {number} length @returns {Values} */
const last = (values, length) => Array.from({ length }, (_, i) => values?.at(i - length) ?? null);

/**
 * Returns `stats` with the member's newer samples, or with the error. Missing samples are null.
 * @param {string} name @param {AbortSignal} signal @param {Stats} stats
 * @returns {Promise<Stats>}
 */
export async function refreshStats(name, signal, stats = { until_ms: 0, series: {} }) {
  try {
    const query = { since: stats.until_ms, timeout: "2s" };
    const newer = await get(`/cluster/stats/${encodeURIComponent(name)}`, query, { signal });
    const steps = Math.round((newer.until_ms - stats.until_ms) / STEP_MS);
    const added = Math.max(0, Math.min(SAMPLES_MAX, steps));
    const series = Object.entries(newer.series).map(([name, values]) =>
      [name, [...last(stats.series[name], SAMPLES_MAX - added), ...last(values, added)]]);
    return { ...newer, series: Object.fromEntries(series) };
  } catch (error) {
    signal.throwIfAborted();
    return { missedSince: Date.now() - STEP_MS, ...stats, error };
  }
}

/**
 * Returns the data of the charts. The clocks of the members may differ, so the newest sample of
 * each counts as now. In a cluster that has just started, the period begins with the first sample.
 * @param {Stats[]} members @param {number} periodMs
 */
export function combine(members, periodMs) {
  const now = Date.now();
  /** @param {string} name @param {number} age in steps */
  function valueAt(name, age) {
    const values = members.flatMap(({ series, missedSince = now }) =>
      series[name]?.[SAMPLES_MAX - 1 - age + Math.round((now - missedSince) / STEP_MS)] ?? []);
    if (values.length === 0) return null;
    return TAKES_MAXIMUM.test(name) ? Math.max(...values) : values.reduce((a, b) => a + b);
  }
  let length = periodMs / STEP_MS;
  while (length > SAMPLES_MIN && valueAt("term", length - 1) === null) length--;
  const ages = Array.from({ length }, (_, i) => length - 1 - i);
  const names = [...new Set(members.flatMap(({ series }) => Object.keys(series)))];
  return {
    times: ages.map((age) => now - age * STEP_MS),
    series: Object.fromEntries(names.map((name) => [name, ages.map((age) => valueAt(name, age))])),
    sources: members.find(({ sources }) => sources)?.sources,
    limits: members.length === 1 ? members[0].limits : {},
  };
}
