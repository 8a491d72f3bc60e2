// Takes a call from a standby to its primary. See "Two sites" in bindings/BEHAVIOR.md.
import { type Call, unavailable } from "./call.js";
import type { Caller } from "./caller.js";
import { siteOf } from "./cluster.js";
import { KvstoreError, UnauthenticatedError } from "./errors.js";
import { Failover, type Stream } from "./failover.js";
import { backoffMs, msUntil, sleep, until } from "./signals.js";
import type { WireResult } from "./wire.js";

const SEARCH_TIMEOUT_MS = 2000, SEARCH_INTERVAL_MS = 5000;
// What the servers say if none is a new primary. Later values take precedence.
const ONLY_OWN = 0, UNKNOWN = 1, SWITCHING = 2;

interface Search {
  started: number;
  moves: number;
  found: number;
  running?: Promise<unknown>;
}

export class Sites {
  #latest?: Search;

  constructor(private readonly caller: Caller) {}

  async run<T>(call: Call): Promise<T> {
    // A session belongs to one cluster.
    for (; ; call.hasLoggedInAgain = call.seeksLeader = call.isFromStandby = false) {
      const { moves } = this.caller.cluster;
      let result: T;
      try {
        result = await new Failover(this.caller, call).run<T>();
      } catch (error) {
        if (!(error instanceof KvstoreError)) throw error;
        const refusal = error.code === "standby" ? error.message : "";
        const isAboutSite = refusal || error.code === "wrong_cluster" || error instanceof UnauthenticatedError;
        if ((call.isFromStandby || isAboutSite) && await this.#repeats(call, moves, refusal)) continue;
        throw error;
      }
      if (!call.isFromStandby || !await this.#discards(result, call, moves)) return result;
    }
  }

  async #discards(result: unknown, call: Call, moves: number): Promise<boolean> {
    if (call.isWrite) { // a batch reports the refusal for each operation
      const { results = [] } = result as { results?: WireResult[] }, refused = results.filter(({ error }) => error?.code === "standby");
      if (!refused.length) return false;
      call.mayHaveHappened ||= refused.length < results.length;
      return this.#repeats(call, moves, refused[0].error!.message);
    }
    let discards = true;
    try {
      return (discards = await this.#repeats(call, moves, ""));
    } finally {
      if (discards && call.streams) (result as Stream).exchange.abort();
    }
  }

  /** Returns true if the client has moved, or if the call has waited for a switch. */
  async #repeats(call: Call, moves: number, refusal: string): Promise<boolean> {
    const { cluster, settings } = this.caller;
    if (cluster.moves === moves && call.isFromStandby && !settings.cluster) {
      const found = await this.#search(call, moves, Boolean(refusal));
      if (refusal && found >= (call.lane === "renewal" ? UNKNOWN : SWITCHING) && cluster.moves === moves) {
        call.failure = unavailable(call, `${refusal}; no other site has taken over yet: see 'mirror status'`);
        await sleep(Math.min(msUntil(call.deadline!), backoffMs(call.attempts! - 1)), call.signal);
        return true;
      }
    }
    return cluster.moves !== moves;
  }

  /** Asks all servers for their cluster. Calls share a search that began after their requests. */
  async #search(call: Call, moves: number, isRefused: boolean): Promise<number> {
    for (const ends = (performance.now() + call.deadline!) / 2; ;) {
      let search = this.#latest?.moves === moves ? this.#latest : undefined;
      if (search && !search.running) {
        const validityMs = isRefused ? 0 : [Infinity, SEARCH_INTERVAL_MS, 0][search.found];
        if (search.started + validityMs >= call.sent!) return search.found;
      }
      if (!search?.running) search = this.#latest = this.#begin();
      await until(until(search.running!, AbortSignal.timeout(msUntil(ends))).catch(() => {}), call.signal);
      if (search.running || this.caller.cluster.moves !== moves) return Math.max(search.found, UNKNOWN);
    }
  }

  #begin(): Search {
    const { cluster } = this.caller, search: Search = { started: performance.now(), moves: cluster.moves, found: ONLY_OWN };
    search.running = new Promise((resolve) => {
      Promise.allSettled(cluster.servers.map(async (server) => {
        search.found = Math.max(await this.#ask(server).catch(() => UNKNOWN), search.found);
        if (cluster.moves !== search.moves) resolve(undefined);
      })).then(resolve);
    }).then(() => (search.running = undefined));
    return search;
  }

  async #ask(server: string): Promise<number> {
    const { cluster, settings, transport } = this.caller, headers = { "X-Kvstore-Cluster": cluster.id };
    const exchange = transport.send({ method: "GET", server, target: `${settings.root}/health`, headers });
    try {
      const reply = await until(exchange.reply, AbortSignal.timeout(SEARCH_TIMEOUT_MS)), { id, role, primaries } = siteOf(reply);
      if (id && cluster.observe(reply)) return ONLY_OWN;
      return role === "standby" && [cluster.id, id].includes(primaries[0]) ? SWITCHING : UNKNOWN;
    } finally {
      exchange.abort();
    }
  }
}
