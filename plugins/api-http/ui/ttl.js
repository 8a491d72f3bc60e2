// The time left of keys with a TTL. Only the leader knows it, and a new leader restarts it.

import { get } from "./api.js";
import { h } from "./dom.js";
import { duration } from "./format.js";
import { cluster } from "./session.js";
import { t } from "./settings.js";
import { repeat } from "./tasks.js";
import { expiry } from "./widgets.js";

/** @typedef {{key: string, mod_revision: number, ttl_ms: number, lease: string}} Item */

const REQUESTS_PER_STEP = 10;
const STEP_MS = 500;
const REFRESH_MS = 30_000;

/** @param {Item} item */
const idOf = ({ key, mod_revision }) => `${cluster.status?.["term"]} ${mod_revision} ${key}`;

/**
 * Returns a view of an item's expiry, which counts down. If the leader cannot tell the time left,
 * it shows the whole TTL.
 * @param {() => Item[]} shownItems
 * @param {AbortSignal} signal
 */
export function countdown(shownItems, signal) {
  /** @type {Map<string, {askedAt: number, leftMs?: number} | undefined>} */
  let known = new Map();
  const age = (/** @type {Item} */ item) => Date.now() - (known.get(idOf(item))?.askedAt ?? 0);
  repeat(signal, STEP_MS, async (/** @type {AbortSignal} */ signal) => {
    const items = shownItems().filter((item) => item.ttl_ms);
    known = new Map(items.map(idOf).map((id) => [id, known.get(id)]));
    for (const item of items.filter((item) => age(item) > REFRESH_MS).slice(0, REQUESTS_PER_STEP)) {
      const id = idOf(item);
      const found = await get("/ttl", { key: item.key }, { signal }).catch(() => null);
      signal.throwIfAborted();
      const leftMs = found?.mod_revision === item.mod_revision ? found.remaining_ms : undefined;
      known.set(id, { askedAt: Date.now(), leftMs });
    }
  });
  return (/** @type {Item} */ item) => {
    const leftMs = known.get(idOf(item))?.leftMs;
    const isPaused = (cluster.mirror?.["role"] ?? "primary") !== "primary";
    if (leftMs === undefined || isPaused) return expiry(item);
    return h("span", { title: expiry(item) }, t.inTime(duration(leftMs - age(item))));
  };
}
