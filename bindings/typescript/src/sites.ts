// Takes a call from a standby to its primary. See "Two sites" in bindings/BEHAVIOR.md.
import { type Call, needsPrimary, unavailable } from "./call.js";
import { siteOf } from "./cluster.js";
import { KvstoreError, UnauthenticatedError } from "./errors.js";
import { Failover, type Stream } from "./failover.js";
import type { Session } from "./session.js";
import { backoffMs, msUntil, sleep, until } from "./signals.js";
import type { ClientState } from "./state.js";
import type { WireResult } from "./wire.js";

const SEARCH_TIMEOUT_MS = 2000, SEARCH_INTERVAL_MS = 5000;
// What the servers say if none is a new primary. Later values take precedence.
const ONLY_OWN = 0, UNKNOWN = 1, SWITCHING = 2;
const NO_PRIMARY = "no primary responds, and a standby may have old data: to accept that, use the consistency stale, or name only the standby";

interface Search {
  started: number;
  moves: number;
  /** By server. */
  found: Map<string, number>;
  /** The ids of clusters. */
  switching: Set<string>;
  /** The cluster of each server that does not host the keyspace. */
  withoutRole: Map<string, string>;
  /** The client's cluster was the last primary. */
  isDemoted?: boolean;
  running?: Promise<unknown>;
}

interface Status {
  members?: { api_addresses?: Record<string, string> }[];
}

const resultOf = ({ found }: Search) => Math.max(...found.values());
const unknownOf = ({ found }: Search) => [...found.keys()].filter((server) => found.get(server) === UNKNOWN);
const isFromCopy = ({ role }: Call) => role === "standby" || role === "separate";

export class Sites {
  #latest?: Search;

  constructor(private readonly state: ClientState, private readonly session: Session | undefined) {}

  async run<T>(call: Call): Promise<T> {
    // A session belongs to one cluster.
    for (; ; call.hasLoggedInAgain = call.seeksLeader = false) {
      call.role = undefined;
      const { moves } = this.state.cluster;
      let result: T;
      try {
        result = await new Failover(this.state, this.session, call).run<T>();
      } catch (error) {
        if (!(error instanceof KvstoreError)) throw error;
        const refusal = error.code === "standby" ? error.message : "";
        const isAboutSite = refusal || error.code === "wrong_cluster" || error instanceof UnauthenticatedError;
        if ((isFromCopy(call) || isAboutSite) && await this.#repeats(call, moves, refusal, !isAboutSite)) continue;
        throw error;
      }
      if (!isFromCopy(call) || !await this.#discards(result, call, moves)) return result;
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
      return (discards = await this.#repeats(call, moves, "", true));
    } finally {
      if (discards && call.streams) (result as Stream).exchange.abort();
    }
  }

  /** Returns true if the client has moved, or if the call has waited for a primary. */
  async #repeats(call: Call, moves: number, refusal: string, isAnswer = false): Promise<boolean> {
    const { cluster, settings } = this.state;
    if (cluster.moves !== moves || settings.cluster) return cluster.moves !== moves;
    let reason = "";
    if (isAnswer && needsPrimary(call)) {
      const search = await this.#search(call, moves, [Infinity, 0, 0]);
      if (cluster.moves === moves && !await this.#mayReadStandby(search, call)) reason = NO_PRIMARY;
    } else if (call.role === "standby") {
      const search = await this.#search(call, moves, refusal ? [0, 0, 0] : [Infinity, SEARCH_INTERVAL_MS, 0]);
      if (refusal && resultOf(search) >= (call.lane === "renewal" ? UNKNOWN : SWITCHING)) {
        reason = `${refusal}; no other site has taken over yet: see 'mirror status'`;
      }
    }
    if (reason && cluster.moves === moves) {
      call.failure = unavailable(call, reason);
      await sleep(Math.min(msUntil(call.deadline!), backoffMs(call.attempts! - 1)), call.signal);
    }
    return Boolean(reason) || cluster.moves !== moves;
  }

  /** Returns true if no server of the client can have newer data than its cluster, a standby. */
  async #mayReadStandby(search: Search, { signal, lane, timeoutMs, deadline }: Call): Promise<boolean> {
    if (unknownOf(search).length) { // they may be its own members
      deadline = Math.min(deadline!, performance.now() + SEARCH_TIMEOUT_MS);
      const status = new Failover(this.state, this.session,
        { method: "GET", path: "/cluster/status", signal, lane, timeoutMs, deadline });
      const { members = [] } = await status.run<Status>().catch((): Status => ({}));
      const own = members.flatMap(({ api_addresses = {} }) => Object.values(api_addresses));
      const listed = [...search.found.keys()].filter((server) => own.includes(server.split("//")[1]));
      // Behind a tunnel, its addresses mean other servers to this client.
      if (listed.some((server) => search.found.get(server) === ONLY_OWN)) {
        for (const server of unknownOf(search)) if (listed.includes(server)) search.found.set(server, ONLY_OWN);
      }
    }
    return !unknownOf(search).length && (resultOf(search) === ONLY_OWN || Boolean(search.isDemoted));
  }

  /**
   * Asks all servers for their cluster. Calls share a search that began after their requests.
   * An earlier search is good for the time in `validitiesMs`, by its result.
   */
  async #search(call: Call, moves: number, validitiesMs: number[]): Promise<Search> {
    for (const ends = (performance.now() + call.deadline!) / 2; ;) {
      let search = this.#latest?.moves === moves ? this.#latest : undefined;
      if (search && !search.running && search.started + validitiesMs[resultOf(search)] >= call.sent!) return search;
      if (!search?.running) search = this.#latest = this.#begin();
      await until(until(search.running!, AbortSignal.timeout(msUntil(ends))).catch(() => {}), call.signal);
      if (search.running || this.state.cluster.moves !== moves) return search;
    }
  }

  #begin(): Search {
    const { cluster } = this.state, timeout = AbortSignal.timeout(SEARCH_TIMEOUT_MS);
    const search: Search = { started: performance.now(), moves: cluster.moves, found: new Map(), switching: new Set(), withoutRole: new Map() };
    search.running = new Promise((resolve) => {
      // The hosts that a server names join the search.
      const askNewServers = (): Promise<unknown> => Promise.all(cluster.servers.filter((server) => !search.found.has(server)).map(async (server) => {
        search.found.set(server, UNKNOWN);
        await this.#ask(server, search, timeout).catch(() => {});
        if (cluster.moves !== search.moves || timeout.aborted) resolve(undefined);
        else await askNewServers();
      }));
      askNewServers().then(resolve);
    }).then(() => (search.running = undefined));
    return search;
  }

  async #ask(server: string, search: Search, timeout: AbortSignal): Promise<void> {
    const { cluster, settings, transport } = this.state, headers = { "X-Kvstore-Cluster": cluster.id };
    const exchange = transport.send({ method: "GET", server, target: `${settings.root}/health`, headers });
    try {
      const reply = await until(exchange.reply, timeout), { id, role, primaries } = siteOf(reply);
      if (id && cluster.observe(server, reply)) {
        search.found.set(server, ONLY_OWN);
        search.isDemoted ||= role === "standby" && primaries[0] === id;
      } else if (role === "standby" && [cluster.id, id].includes(primaries[0])) {
        search.found.set(server, SWITCHING);
        search.switching.add(id);
      } else if (id && !role) {
        search.withoutRole.set(server, id);
      }
      for (const [other, its] of search.withoutRole) if (search.switching.has(its)) search.found.set(other, SWITCHING);
    } finally {
      exchange.abort();
    }
  }
}
