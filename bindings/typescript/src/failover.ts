// Failover and safe retries of one call. bindings/BEHAVIOR.md has the rules.
import { type Call, isCheap, LOGIN, SHARED, transferMs, unavailable, WATCH } from "./call.js";
import { ConditionFailedError, KvstoreError, UnavailableError } from "./errors.js";
import type { Exchange, Reply } from "./platform.js";
import type { Session } from "./session.js";
import { backoffMs, onAbort, until } from "./signals.js";
import type { ClientState } from "./state.js";
import { duration, errorOf, escape, mayHaveHappened, tryToParse, type WireError, type WireResult } from "./wire.js";

const PARALLEL_MAX = 3;
// Further calls for leases would need too many descriptors to overlap.
const CROWD = 64;
const PATIENCE_MS_MIN = 1000;
// A second copy of a request would compete for a link of 32 KiB/s.
const SLOW_LINK_FACTOR = 32;
// A shorter attempt would only make the outcome unknown.
const ATTEMPT_MS_MIN = 250, ATTEMPT_MS_MAX = 86_400_000;
const RESPONSE_LENGTH_MAX = 256 << 20;
const NO_KEYSPACE = "keyspace_not_found";

/** An attempt failed, and another may succeed. If none does, a cause is the final error. */
class Retry extends KvstoreError {}
/** Only another server can help. */
class Refused extends Retry {}

/** An open response. */
export interface Stream {
  server: string;
  exchange: Exchange;
  reply: Reply;
}

interface Attempt {
  server: string;
  token: string;
  exchange: Exchange;
  sent: number;
  ends: number;
  isLate?: boolean;
  outcome?: { reply: Reply; text: string } | { error: Error };
}

/** A late attempt continues beside the next one, and the first result counts. */
export class Failover {
  readonly #pending = new Set<Attempt>();
  readonly #failures = new Map<string, Retry>();
  readonly #isPersistent: boolean;
  readonly #isNear: boolean;
  readonly #shareMs: number;
  readonly #patienceMs: number;
  readonly #parallelMax: number;
  #untried: string[] = [];
  #rounds = 0;
  #refusals = 0;
  #nextAt = 0;
  /** It is final, unless an attempt in progress succeeds. */
  #verdict?: KvstoreError;
  #wake = () => {};

  constructor(private readonly state: ClientState, private readonly session: Session | undefined, private readonly call: Call) {
    const { settings, cluster } = state;
    this.#isPersistent = Boolean(call.lane) && state.hasSucceeded;
    this.#isNear = Boolean(settings.readNearest) && call.method === "GET";
    this.#shareMs = Math.min(call.timeoutMs!, settings.timeoutMs) / 3 + transferMs(call);
    // A login is expensive to repeat, and a closing client waits only a second for its revocations.
    const factor = call.path === LOGIN ? 2 : call.lane === "revocation" ? 0.5 : isCheap(call) ? 1 : Infinity;
    this.#patienceMs = Math.min(this.#shareMs, factor * Math.max(PATIENCE_MS_MIN, 3 * cluster.latencyMs));
    this.#parallelMax = call.lane && state.slots[call.lane].used > CROWD ? 1 : PARALLEL_MAX;
  }

  async run<T>(): Promise<T> {
    const { call, state } = this, lastStart = call.deadline! - Math.min(call.timeoutMs! / 10, ATTEMPT_MS_MIN);
    const wake = () => this.#wake(), removers = [onAbort(call.signal, wake), onAbort(state.lifetimeOf(call), wake)];
    try {
      for (;;) {
        for (const attempt of this.#pending) {
          const result = (attempt.outcome || performance.now() >= attempt.ends) && this.#conclude(attempt);
          if (result) return result as T;
        }
        state.checkRunning(call);
        const now = performance.now(), mayStart = now < lastStart && this.#pending.size < this.#parallelMax && !this.#verdict;
        if (mayStart && now >= this.#nextAt) await this.#start();
        else if (mayStart || this.#pending.size) await this.#wait(mayStart ? Math.min(this.#nextAt, lastStart) : Infinity);
        else throw this.#verdict ?? this.#exhausted();
      }
    } finally {
      for (const remove of removers) remove();
      for (const attempt of this.#pending) {
        // The caller's own deadline may be shorter than our patience. Locks cancel their watches routinely.
        if (call.signal?.aborted && (!call.lane || performance.now() > attempt.sent + 100)) this.#demote(attempt);
        this.#abandon(attempt);
      }
    }
  }

  #wait(time: number): Promise<void> {
    for (const { ends } of this.#pending) time = Math.min(time, ends);
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, Math.max(1, Math.ceil(time - performance.now())));
      this.#wake = () => resolve(clearTimeout(timer));
    });
  }

  #demote(attempt: Attempt): void {
    attempt.isLate = true;
    this.state.cluster.demote(attempt.server, attempt.exchange, attempt.sent);
  }

  #abandon({ exchange }: Attempt): void {
    this.#doubt(exchange.mayHaveBeenSent);
    exchange.abort();
  }

  #doubt(mayHaveHappened?: boolean): void {
    this.call.mayHaveHappened ||= this.call.isWrite && mayHaveHappened;
  }

  async #start(): Promise<void> {
    const { call, session, state } = this, { cluster } = state;
    for (const attempt of this.#pending) {
      if (attempt.isLate) continue;
      this.#nextAt = attempt.sent + Math.min(this.#shareMs, this.#patienceMs + SLOW_LINK_FACTOR * state.transferMs);
      if (performance.now() < this.#nextAt) return;
      this.#demote(attempt);
    }
    if (call.isDeserted) throw new KvstoreError("a caller has left", "closed");
    if (call.path === WATCH && performance.now() < cluster.watchesPausedUntil) {
      this.#nextAt = cluster.watchesPausedUntil;
      return;
    }
    if (this.#untried.length === 0) {
      this.#untried = this.#isNear ? await until(cluster.nearest(), call.signal) : cluster.servers.slice();
      if (this.#rounds++ > 0) call.seeksLeader = false;
    }
    const server = this.#untried.shift()!, token = session && call.path !== LOGIN ? await session.token(call) : "";
    state.checkRunning(call);
    const sent = performance.now();
    let limitMs = Math.min(call.deadline! - sent, ATTEMPT_MS_MAX);
    // The last one makes room for further servers.
    if (this.#pending.size === this.#parallelMax - 1) {
      const factor = this.#pending.size ? 1 : 1 + (call.attempts ?? 0);
      limitMs = Math.min(limitMs, factor * Math.min(this.#shareMs, 2 * this.#patienceMs));
    }
    if (limitMs <= 0) return;
    const attempt = { server, token, exchange: this.#send(server, token, limitMs), sent, ends: sent + limitMs };
    this.#pending.add(attempt);
    this.#nextAt = sent + this.#patienceMs;
    call.attempts = (call.attempts ?? 0) + 1;
    this.#receive(attempt);
  }

  #send(server: string, token: string, limitMs: number): Exchange {
    const { call, state: { cluster, settings, transport } } = this, headers = Object.assign({}, call.headers);
    if (token) headers["Authorization"] = `Bearer ${token}`;
    if (cluster.id) headers["X-Kvstore-Cluster"] = cluster.id;
    if (call.idempotencyKey) {
      headers["Idempotency-Key"] = call.idempotencyKey;
      headers["Idempotency-Revision"] = String(call.revision);
    }
    // The server's timeout is shorter, so that it can say what happened.
    let target = `${settings.root}${call.path}?timeout=${duration(Math.max(limitMs / 2, Math.min(limitMs * 0.9, limitMs - 100)))}`;
    if (call.seeksLeader) target += "&forward=false";
    for (const name in call.query) {
      if (call.query[name] !== undefined) target += `&${name}=${escape(String(call.query[name]))}`;
    }
    return transport.send({ method: call.method, server, target, headers, body: call.body });
  }

  async #receive(attempt: Attempt): Promise<void> {
    try {
      const reply = await attempt.exchange.reply, isMarked = reply.header("x-kvstore-cluster");
      // Another program's response may be endless.
      const text = reply.status < 300 && (this.call.streams || !isMarked) ? "" : await reply.text((length) => {
        if (length > RESPONSE_LENGTH_MAX) attempt.exchange.abort();
        if (!isMarked) return;
        const now = performance.now();
        attempt.ends = Math.max(attempt.ends, now + this.#shareMs);
        this.#nextAt = Math.max(this.#nextAt, now + this.#patienceMs);
      });
      attempt.outcome = { reply, text };
    } catch (error) {
      attempt.outcome = { error: error as Error };
    }
    this.#wake();
  }

  /** Returns the call's result, if this attempt has it. */
  #conclude(attempt: Attempt): object | void {
    const { call, state } = this, { outcome = { error: new Error("no response in time") } } = attempt;
    this.#pending.delete(attempt);
    if ("error" in outcome) {
      if (outcome.error instanceof KvstoreError) throw outcome.error;
      if (call.path !== WATCH && attempt.exchange.lackedDescriptor) state.cluster.shedWatches();
      this.#abandon(attempt);
      return this.#note(attempt, new Retry(describe(outcome.error), ""));
    }
    const result = this.#judge(attempt, outcome.reply, outcome.text);
    if (result instanceof Retry) return this.#note(attempt, result);
    call.sent = attempt.sent;
    call.storeRevision = Number(outcome.reply.header("x-kvstore-revision"));
    call.role = outcome.reply.header("x-kvstore-site")?.split(" ")[0];
    if (isCheap(call)) state.cluster.latencyMs = performance.now() - attempt.sent;
    if (call.attempts! > 1 && !this.#isNear) state.cluster.promote(attempt.server);
    if (!(result instanceof KvstoreError) || result.code === "not_found") state.noteSuccess(call);
    if (!(result instanceof KvstoreError)) return result;
    if (!call.isWrite || result instanceof ConditionFailedError) throw result;
    this.#decide(result);
  }

  #decide(verdict: KvstoreError): void {
    this.#verdict ??= verdict;
    for (const attempt of this.#pending) attempt.ends = Math.min(attempt.ends, performance.now() + this.#shareMs);
  }

  #note(attempt: Attempt, failure: Retry): void {
    if (failure.code !== "not_leader" && failure.code !== "invalid_token") {
      this.#demote(attempt);
      attempt.exchange.abort();
    }
    if (this.call.path === SHARED && failure.code.startsWith("http_")) throw failure;
    this.#failures.set(attempt.server, failure);
    if (this.call.path === SHARED && !this.#pending.size) throw this.#exhausted();
    this.#nextAt = this.#untried.length ? 0 : performance.now() + backoffMs(this.#rounds - 1);
    const absence = this.#absence();
    if (absence) return this.#decide(absence);
    // A single address gets a second try, which may reach another node.
    if (failure instanceof Refused && ++this.#refusals > 1 && !this.#isPersistent && this.#haveAllRefused()) {
      this.#decide(this.#exhausted());
    }
  }

  /** Returns an error if all servers lack the keyspace. A silent one counts unless the client has a cluster. */
  #absence(): KvstoreError | undefined {
    const { id, servers } = this.state.cluster, failures = servers.map((server) => this.#failures.get(server));
    const absence = failures.find((each) => each?.code === NO_KEYSPACE);
    const isFinal = failures.every((each) => each && (each.code === NO_KEYSPACE || !(each.code || id)));
    return absence && isFinal ? new KvstoreError(absence.message, absence.code) : undefined;
  }

  #haveAllRefused(): boolean {
    return this.state.cluster.servers.every((server) => this.#failures.get(server) instanceof Refused);
  }

  #exhausted(): KvstoreError {
    const failures = [...this.#failures.values()], cause = failures.find((failure) => failure.cause)?.cause;
    const reasons = Array.from(this.#failures, ([server, { message }]) => `${server}: ${message}`).join("; ");
    if (cause) return cause as KvstoreError;
    if (this.#haveAllRefused()) return new KvstoreError(reasons, failures.find(({ code }) => code !== NO_KEYSPACE)?.code ?? NO_KEYSPACE);
    if (!reasons && this.call.failure instanceof UnavailableError) return this.call.failure;
    return unavailable(this.call, reasons || "no response in time");
  }

  /** Returns a document, a stream or an error. */
  #judge(attempt: Attempt, reply: Reply, text: string): object {
    const { call, state: { cluster } } = this, { server, exchange } = attempt, { status } = reply;
    if (!cluster.observe(server, reply)) {
      this.#doubt(status !== 421);
      return new Refused(`it is not of the cluster ${cluster.id}`, "wrong_cluster");
    }
    const isSuccess = status < 300 && Boolean(reply.header("x-kvstore-cluster"));
    if (isSuccess && call.streams) return { server, exchange, reply } satisfies Stream;
    const document = tryToParse<{ error?: WireError; results?: WireResult[] }>(text);
    this.#doubt(exchange.mayRepeat && [429, 503].includes(status));
    if (!isSuccess || !document) return this.#refusal(attempt, reply, document?.error);
    const temporary = call.path === "/batch" && document.results?.find((result) => result.error?.retryable)?.error;
    if (!temporary) return document;
    this.#doubt(true);
    return new Retry(temporary.message, "");
  }

  #refusal({ server, token }: Attempt, reply: Reply, error?: WireError): KvstoreError {
    const { status } = reply;
    if (!error?.committed) {
      const isRefused = status >= 300 && status < 500;
      const Kind = isRefused && status !== 408 && status !== 429 && !this.#isPersistent ? Refused : Retry;
      this.#doubt(!isRefused);
      return new Kind(`HTTP ${status}${status === 413 ? " (too large)" : ""}, not from kvstore's HTTP API`, `http_${status}`);
    }
    const { session, state: { cluster } } = this, { message, code } = error, isRejected = status === 401 && token && session;
    for (const { api_address = "" } of error.hosts ?? []) cluster.learn(api_address, server.startsWith("https:"));
    this.#doubt(mayHaveHappened(error));
    // The primary may have it.
    if (code === NO_KEYSPACE && reply.header("x-kvstore-site") === "absent") return new Refused(message, code);
    if (code === "wrong_cluster" && cluster.moves) { // the request named the cluster that the client has left
      this.#untried.unshift(server);
      return new Retry(message, code);
    }
    if (error.retryable || mayHaveHappened(error) || (isRejected && session.replace(token, this.call))) return new Retry(message, code);
    const cause = errorOf(error, status);
    // The file may be about to change.
    return isRejected && this.#isPersistent && session.secret.followsFile ? new Retry(message, code, { cause }) : cause;
  }
}

function describe({ message, code, cause }: Error & { code?: string }): string {
  return (message || String(code)) + (cause instanceof Error ? `: ${cause.message}` : "");
}
