import { serverUrl, type Settings } from "./options.js";
import type { Exchange, Reply, Transport } from "./platform.js";
import { sleep } from "./signals.js";
import { parse } from "./wire.js";

const LEARNED_SERVERS_MAX = 16;
const PROBE_INTERVAL_MS = 30_000, PROBE_TIMEOUT_MS = 1000, UNREACHABLE = 1e9;
const SHED_WATCHES = 4, SHED_MS = 1000;

/** What a response says about its cluster. `primaries` are those of its epoch and the ones before. */
export function siteOf(reply: Reply): { id: string; role: string; epoch: number; primaries: string[] } {
  const id = reply.header("x-kvstore-cluster") ?? "", [role, epoch, ...ids] = (reply.header("x-kvstore-site") ?? "").split(" ");
  if (!/^\d+$/.test(epoch)) return { id, role: "", epoch: 0, primaries: [id] };
  return { id, role, epoch: Number(epoch), primaries: ids.length && role !== "primary" ? ids : [id, ...ids] };
}

/** The order and state of the servers. */
export class Cluster {
  id: string;
  /** Increases whenever the client finds a new primary. */
  moves = 0;
  /** In the order of attempts. */
  servers: string[];
  revision = 1;
  heardAt = -Infinity;
  term = 0;
  searchedTerm = 0;
  /** That of the latest response. */
  latencyMs = 0;
  /** The open ones, oldest first. */
  readonly watches = new Set<Exchange>();
  watchesPausedUntil = 0;
  readonly #learned: string[] = [];
  readonly #distances = new Map<string, number>();
  #probeAt = 0;
  /** The primary whose history the client has seen. */
  #origin = "";
  #originEpoch = 0;
  #newestEpoch = 0;
  /** That of the cluster's latest response. */
  #site?: string | null;

  constructor(private readonly settings: Settings, private readonly transport: Transport) {
    this.servers = [...new Set(settings.servers)];
    this.id = settings.cluster;
  }

  demote(server: string, failed: Exchange, since: number): void {
    this.servers.sort((a, b) => Number(a === server) - Number(b === server));
    this.#distances.delete(server);
    failed.distrust?.(since);
  }

  /** Frees descriptors for other requests. The oldest watches end, and resume later. */
  shedWatches(): void {
    this.watchesPausedUntil = performance.now() + SHED_MS;
    for (const watch of [...this.watches].slice(0, SHED_WATCHES)) {
      this.watches.delete(watch);
      watch.abort();
    }
  }

  promote(server: string): void {
    this.servers.sort((a, b) => Number(b === server) - Number(a === server));
  }

  /** Returns false for the response of another cluster. */
  observe(server: string, reply: Reply): boolean {
    // It may be a new copy, which has no role yet.
    if (!this.id && reply.status >= 500 && !reply.header("x-kvstore-site")) return true;
    const id = reply.header("x-kvstore-cluster") ?? this.id, revision = Number(reply.header("x-kvstore-revision"));
    const isNews = (this.id ||= id) !== id || !this.#origin || reply.header("x-kvstore-site") !== this.#site;
    if (isNews && !this.settings.cluster) this.#follow(reply);
    if (this.id !== id) {
      this.#learnHosts(server, reply);
      return false;
    }
    if (revision) this.heardAt = performance.now();
    this.revision = Math.max(this.revision, revision || 0);
    this.term = Math.max(this.term, Number(reply.header("x-kvstore-term")) || 0);
    return true;
  }

  /** Only the hosts of another cluster can tell whether it has become the primary. */
  #learnHosts(server: string, reply: Reply): void {
    const [word, ...hosts] = (reply.header("x-kvstore-site") ?? "").split(" ");
    if (word !== "elsewhere" || this.settings.cluster) return;
    for (const address of hosts) this.learn(address, server.startsWith("https:"));
  }

  #follow(reply: Reply): void {
    const { id, role, epoch, primaries } = siteOf(reply), isOwn = id === this.id;
    // A node that does not host the keyspace knows no role.
    if (isOwn && !this.#origin && (role || (reply.status !== 421 && reply.status < 500))) {
      [this.#origin, this.#originEpoch] = [primaries[0], epoch];
    }
    if (!id || !this.#origin || epoch < this.#newestEpoch) return;
    const age = epoch - this.#originEpoch;
    if (role === "primary" && (isOwn ? age > 0 : primaries[age] === this.#origin)) {
      [this.id, this.#origin, this.#originEpoch, this.term, this.searchedTerm] = [id, id, epoch, 0, 0];
      this.moves++;
      for (const watch of isOwn ? [] : [...this.watches]) watch.abort();
    } else if (!isOwn) return;
    [this.#newestEpoch, this.#site] = [epoch, reply.header("x-kvstore-site")];
  }

  learn(address: string, useTls: boolean): void {
    let server: string;
    try {
      server = serverUrl(address, useTls, Boolean(this.settings.secret));
    } catch {
      return;
    }
    if (this.servers.includes(server)) return;
    const oldest = this.#learned.push(server) > LEARNED_SERVERS_MAX && this.#learned.shift();
    this.servers = [...this.servers.filter((other) => other !== oldest), server];
  }

  async nearest(): Promise<string[]> {
    if (performance.now() >= this.#probeAt) {
      const isFirst = this.#probeAt === 0, probed = new AbortController();
      this.#probeAt = performance.now() + PROBE_INTERVAL_MS;
      Promise.allSettled(this.servers.map(async (server) => this.#distances.set(server, await this.#probe(server))))
        .then(() => probed.abort());
      if (isFirst) await sleep(this.settings.timeoutMs / 4, probed.signal).catch(() => {});
    }
    const distance = (server: string) => this.#distances.get(server) ?? UNREACHABLE;
    return [...this.servers].sort((a, b) => distance(a) - distance(b));
  }

  async #probe(server: string): Promise<number> {
    const started = performance.now(), { zone, root } = this.settings;
    const exchange = this.transport.send({ method: "GET", server, target: `${root}/health`, headers: {} });
    const timer = setTimeout(() => exchange.abort(), PROBE_TIMEOUT_MS);
    try {
      const reply = await exchange.reply, health = parse<{ role?: string; zone?: string }>(await reply.text(() => {}));
      if (reply.status !== 200 || health.role === "host") return UNREACHABLE;
      return performance.now() - started + (!zone || health.zone === zone ? 0 : PROBE_TIMEOUT_MS);
    } catch {
      return UNREACHABLE;
    } finally {
      clearTimeout(timer);
    }
  }
}
