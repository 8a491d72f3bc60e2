// The elections and the changes of members that this node has seen.

import { button, dateTime, errorNotice, get, h, icon, number, repeat, t, table } from "./shared.js";

/** @typedef {{time_ms: number, term: number, type: string, node_id: string}} ClusterEvent */

const FIRST_ROWS = 5;

/** @param {ClusterEvent} event */
function row({ time_ms, term, type, node_id }) {
  const tone = type === "leader_lost" || type === "disconnected" ? "warn" : "info";
  const text = h("div.event", { class: tone }, icon(tone), t.events[type](node_id));
  return { cells: [text, h("time", dateTime(time_ms)), number(term)] };
}

/** Returns a view, which takes the name of this node. @param {AbortSignal} signal */
export function recentEvents(signal) {
  /** @type {ClusterEvent[]} */
  let events = [];
  let showsAll = false;
  const task = repeat(signal, 2000, async (/** @type {AbortSignal} */ signal) => {
    ({ events } = await get("/cluster/events", {}, { signal }));
  });
  return (/** @type {string} */ node) => [
    h("div.section-head", h("h2", t.recentEvents)),
    events.length === 0 ? errorNotice(task.error) : h("div.card",
      table(t.recentEvents, [[t.event, "wide"], [t.time], [t.term, "number"]],
        events.slice(0, showsAll ? undefined : FIRST_ROWS).map(row)),
      h("div.card-foot", t.seenBy(node), events.length > FIRST_ROWS &&
        button(showsAll ? t.showFewer : t.showAll, () => (showsAll = !showsAll)))),
  ];
}
