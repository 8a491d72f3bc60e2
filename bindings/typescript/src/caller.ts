// Failover, safe retries and logins. docs/client-rules.md has the rules.
import { ConditionFailedError, KvstoreError, UnavailableError, UnknownOutcomeError } from "./errors.js";
import { serverUrl, type Settings } from "./options.js";
import type { Exchange, Reply, Transport } from "./platform.js";
import { onAbort, pause, sleep, until } from "./signals.js";
import type { Source } from "./types.js";
import {
  duration, errorOf, escape, parse, type Query, stringify, valueBytes, type WireError, type WireResult,
} from "./wire.js";

const MIB = 1 << 20;
const LEARNED_SERVERS_MAX = 16;
const PROBE_INTERVAL_MS = 30_000, PROBE_TIMEOUT_MS = 1000, UNREACHABLE = 1e9;
const REVISION_AGE_MS_MAX = 10_000;
const SMALL_RESPONSE_BYTES = 64 << 10;
const LOGIN = "/auth/login";

/** A request, and the state of its attempts. */
export interface Call {
  method: string;
  path: string;
  query?: Query;
  headers?: Record<string, string>;
  body?: Uint8Array | Source;
  /** Only writes of keys have one. */
  idempotencyKey?: string;
  timeoutMs?: number;
  signal?: AbortSignal;
  /** The result is a Stream instead of a document. */
  streams?: boolean;

  revision?: number;
  seeksLeader?: boolean;
  mayHaveHappened?: boolean;
  hasLoggedInAgain?: boolean;
  /** When the latest attempt began. */
  sent?: number;
}

/** An open response. `pieces` must be iterated, and ends early if the connection breaks. */
export interface Stream {
  server: string;
  revision: number;
  pieces: AsyncGenerator<Uint8Array>;
  isComplete?: boolean;
}

export function post(path: string, document: object, options: Partial<Call>): Call {
  const headers = { "Content-Type": "application/json" };
  return { method: "POST", path, headers, body: valueBytes(stringify(document)), ...options };
}

/** An attempt failed, and another may succeed. */
class Retry extends KvstoreError {}
/** Only another server can help. */
class WrongServer extends Retry {}

export function unknownOutcome(cause: unknown, call: Call): KvstoreError {
  return new UnknownOutcomeError(cause, `${call.idempotencyKey};revision=${call.revision}`);
}

export class Caller {
  readonly #lifetime = new AbortController();
  readonly closed = this.#lifetime.signal;
  readonly #root: string;
  readonly #learned: string[] = [];
  readonly #distances = new Map<string, number>();
  #servers: string[];
  #cluster: string;
  #revision = 1;
  #term = 0;
  #searchedTerm = 0;
  #probeAt = 0;
  #heardAt = -Infinity;
  #token: string;
  #renewAt = Infinity;
  #login?: Promise<void>;
  #hasSucceeded = false;

  constructor(readonly settings: Settings, private readonly transport: Transport) {
    this.#root = "/api/v1" + (settings.keyspace && `/keyspaces/${escape(settings.keyspace)}`);
    this.#servers = [...new Set(settings.servers)];
    this.#cluster = settings.cluster;
    this.#token = settings.token;
  }

  close(): void {
    this.#lifetime.abort(new KvstoreError("the client is closed", "closed"));
    this.transport.close();
  }

  /** Throws the error, unless it is an outage that a watch or a lock should wait out. */
  outlast(error: unknown, signal?: AbortSignal): void {
    this.#checkRunning(signal);
    if (!(this.#hasSucceeded && (error instanceof UnavailableError || error instanceof UnknownOutcomeError))) throw error;
    this.settings.warn(`waiting for the cluster: ${error.message}`);
  }

  demote(server: string): void {
    this.#servers.sort((a, b) => Number(a === server) - Number(b === server));
    this.#distances.delete(server);
  }

  /** Returns the cluster's revision. Every user may read an empty range. */
  async revision(signal?: AbortSignal): Promise<number> {
    const query = { start: 0, end: 0, consistency: "linearizable" };
    return (await this.run<{ revision: number }>({ method: "GET", path: "/kv", query, signal })).revision;
  }

  async run<T>(call: Call): Promise<T> {
    const started = performance.now();
    const repeated = call.idempotencyKey?.match(/^(.+);revision=(\d+)$/);
    if (repeated) {
      Object.assign(call, { idempotencyKey: repeated[1], revision: Number(repeated[2]), mayHaveHappened: true });
    } else if (call.idempotencyKey) {
      // With an old revision, the cluster could not tell whether a retry is safe.
      if (performance.now() > this.#heardAt + REVISION_AGE_MS_MAX) await this.revision(call.signal);
      call.revision = this.#revision;
    }
    try {
      return await this.#runRounds(call, started) as T;
    } catch (error) {
      // A failed condition is the stored result of all attempts.
      if (!call.mayHaveHappened || error instanceof ConditionFailedError) throw error;
      throw unknownOutcome(error, call);
    }
  }

  #checkRunning(signal?: AbortSignal): void {
    signal?.throwIfAborted();
    this.closed.throwIfAborted();
  }

  async #runRounds(call: Call, started: number): Promise<unknown> {
    const { timeoutMs = this.settings.timeoutMs, body, signal } = call;
    const size = body instanceof Uint8Array ? body.length : body?.size ?? 0;
    const transferMs = size / MIB * 1000, deadline = started + timeoutMs + transferMs;
    if (call.idempotencyKey && size < MIB) {
      call.seeksLeader = this.#searchedTerm !== this.#term && this.#servers.length > 1;
      this.#searchedTerm = this.#term;
    }
    const isNear = this.settings.readNearest && call.method === "GET";
    const failures = new Map<string, Retry>();
    const reasons = () => Array.from(failures, ([server, { message }]) => `${server}: ${message}`).join("; ");
    for (let round = 0; performance.now() < deadline; round++) {
      for (const server of isNear ? await until(this.#nearest(), signal) : [...this.#servers]) {
        if (this.settings.user && call.path !== LOGIN) await this.#keepSession(signal);
        this.#checkRunning(signal);
        const shareMs = Math.min(timeoutMs, this.settings.timeoutMs) / 3 + transferMs;
        const limitMs = Math.min(shareMs, deadline - performance.now());
        if (limitMs <= 0) break;
        try {
          const result = await this.#attempt(call, server, limitMs);
          if (call.seeksLeader) this.#servers.sort((a, b) => Number(b === server) - Number(a === server));
          this.#hasSucceeded = true;
          return result;
        } catch (failure) {
          if (!(failure instanceof Retry)) throw failure;
          this.#checkRunning(signal);
          failures.set(server, failure);
          if (failure.code !== "not_leader") this.demote(server);
        }
      }
      if (this.#servers.every((server) => failures.get(server) instanceof WrongServer)) {
        throw new KvstoreError(reasons(), failures.get(this.#servers[0])!.code);
      }
      call.seeksLeader = false;
      await pause(round, signal);
    }
    throw new UnavailableError(`no success within ${Math.round(timeoutMs)} ms: ${reasons()}`, "unavailable");
  }

  async #attempt(call: Call, server: string, limitMs: number): Promise<unknown> {
    const token = call.path === LOGIN ? "" : this.#token, isWrite = Boolean(call.idempotencyKey);
    const exchange = this.#send(call, server, token, limitMs);
    const disarm = this.#guard(exchange, limitMs, call.signal);
    let reply: Reply, isOurs: boolean, isSuccess: boolean, text: string;
    try {
      reply = await exchange.reply;
      isOurs = this.#observe(reply);
      isSuccess = isOurs && reply.status < 300 && Boolean(reply.header("x-kvstore-cluster"));
      if (call.streams && isSuccess) return this.#stream(server, exchange, reply, call.signal);
      // Only silence limits a large response.
      const isLarge = Number(reply.header("content-length")) > SMALL_RESPONSE_BYTES;
      if (isLarge) disarm();
      text = await (isLarge ? textOf(this.#stream(server, exchange, reply, call.signal, limitMs)) : reply.text());
    } catch (error) {
      if (error instanceof KvstoreError && error.code === "invalid_argument") throw error;
      call.mayHaveHappened ||= isWrite && exchange.mayHaveBeenSent;
      const { message, code } = error as Error & { code?: string };
      throw new Retry(message || String(code), "");
    } finally {
      disarm();
    }
    if (!isOurs) {
      call.mayHaveHappened ||= isWrite && reply.status !== 421;
      throw new WrongServer(`it is not of the cluster ${this.#cluster}`, "wrong_cluster");
    }
    const document = tryToParse<{ error?: WireError; results?: WireResult[] }>(text);
    call.mayHaveHappened ||= isWrite && exchange.mayRepeat && [429, 503].includes(reply.status);
    if (!isSuccess || !document) throw this.#refusal(call, server, token, reply.status, document?.error);
    const temporary = document.results?.find((result) => result.error?.retryable)?.error;
    if (!temporary) return document;
    call.mayHaveHappened = isWrite;
    throw new Retry(temporary.message, "");
  }

  #send(call: Call, server: string, token: string, limitMs: number): Exchange {
    const headers = { ...call.headers };
    if (token) headers["Authorization"] = `Bearer ${token}`;
    if (this.#cluster) headers["X-Kvstore-Cluster"] = this.#cluster;
    if (call.idempotencyKey) {
      headers["Idempotency-Key"] = call.idempotencyKey;
      headers["Idempotency-Revision"] = String(call.revision);
    }
    // The server's timeout is shorter, so that it can say what happened.
    let target = `${this.#root}${call.path}?timeout=${duration(limitMs * 0.9)}`;
    if (call.seeksLeader) target += "&forward=false";
    for (const [name, value] of Object.entries(call.query ?? {})) {
      if (value !== undefined) target += `&${name}=${escape(String(value))}`;
    }
    call.sent = performance.now();
    return this.transport.send({ method: call.method, server, target, headers, body: call.body });
  }

  /** Aborts the exchange after a time or at a signal, until the returned function is called. */
  #guard(exchange: Exchange, limitMs: number, signal?: AbortSignal): () => void {
    const abort = () => exchange.abort(new Error("no response in time"));
    const timer = setTimeout(abort, limitMs), removers = [onAbort(signal, abort), onAbort(this.closed, abort)];
    return () => {
      clearTimeout(timer);
      removers.forEach((remove) => remove());
    };
  }

  #stream(server: string, exchange: Exchange, reply: Reply, signal?: AbortSignal,
    silenceMs = this.settings.timeoutMs): Stream {
    const body = reply.pieces();
    const next = async () => {
      const step = await body.next().catch(() => undefined).finally(this.#guard(exchange, silenceMs, signal));
      this.#checkRunning(signal);
      stream.isComplete = step?.done;
      return step?.value;
    };
    async function* pieces() {
      try {
        for (let piece; (piece = await next());) yield piece;
      } finally {
        if (!stream.isComplete) exchange.abort(new Error("the reader has stopped"));
      }
    }
    const stream: Stream = { server, revision: Number(reply.header("x-kvstore-revision")), pieces: pieces() };
    return stream;
  }

  /** Returns false for the response of another cluster. */
  #observe(reply: Reply): boolean {
    const cluster = reply.header("x-kvstore-cluster") ?? this.#cluster;
    if ((this.#cluster ||= cluster) !== cluster) return false;
    if (reply.header("x-kvstore-revision")) this.#heardAt = performance.now();
    this.#revision = Math.max(this.#revision, Number(reply.header("x-kvstore-revision")) || 0);
    this.#term = Math.max(this.#term, Number(reply.header("x-kvstore-term")) || 0);
    return true;
  }

  #refusal(call: Call, server: string, token: string, status: number, error?: WireError): KvstoreError {
    if (!error?.committed) {
      const isRefused = status >= 300 && status < 500, Kind = isRefused && status !== 429 ? WrongServer : Retry;
      call.mayHaveHappened ||= Boolean(call.idempotencyKey) && !isRefused;
      return new Kind(`HTTP ${status}, not from kvstore's HTTP API`, `http_${status}`);
    }
    let retries = error.retryable;
    if (error.code === "request_too_old") {
      retries = !call.mayHaveHappened;
      if (retries) call.revision = this.#revision;
    } else if (error.committed !== "no") {
      retries = true;
      call.mayHaveHappened = Boolean(call.idempotencyKey);
    } else if (status === 401 && this.settings.user && token && !call.hasLoggedInAgain) {
      retries = call.hasLoggedInAgain = true;
      if (this.#token === token) this.#token = "";
    }
    for (const { api_address = "" } of error.hosts ?? []) this.#learn(api_address, server.startsWith("https:"));
    return retries ? new Retry(error.message, error.code) : errorOf(error, status);
  }

  #learn(address: string, useTls: boolean): void {
    let server: string;
    try {
      server = serverUrl(address, useTls, Boolean(this.settings.token || this.settings.user));
    } catch {
      return;
    }
    if (this.#servers.includes(server)) return;
    const oldest = this.#learned.push(server) > LEARNED_SERVERS_MAX && this.#learned.shift();
    this.#servers = [...this.#servers.filter((other) => other !== oldest), server];
  }

  async #keepSession(signal?: AbortSignal): Promise<void> {
    if (this.#token && performance.now() < this.#renewAt) return;
    this.#renewAt = performance.now() + this.settings.timeoutMs;
    this.#login ??= this.#logIn().finally(() => (this.#login = undefined));
    if (!this.#token) return until(this.#login, signal);
    this.#login.catch(() => {}); // a call reports it when the old session has ended
  }

  async #logIn(): Promise<void> {
    const call = post(LOGIN, { user: this.settings.user, password: this.settings.password }, {});
    const session = await this.run<{ token: string; ttl_ms: number }>(call);
    this.#token = session.token;
    this.#renewAt = call.sent! + session.ttl_ms * 0.75;
  }

  async #nearest(): Promise<string[]> {
    if (performance.now() >= this.#probeAt) {
      const isFirst = this.#probeAt === 0, probed = new AbortController();
      this.#probeAt = performance.now() + PROBE_INTERVAL_MS;
      Promise.all(this.#servers.map(async (server) => this.#distances.set(server, await this.#probe(server))))
        .then(() => probed.abort());
      if (isFirst) await sleep(this.settings.timeoutMs / 4, probed.signal).catch(() => {});
    }
    const distance = (server: string) => this.#distances.get(server) ?? UNREACHABLE;
    return [...this.#servers].sort((a, b) => distance(a) - distance(b));
  }

  async #probe(server: string): Promise<number> {
    const started = performance.now(), { zone } = this.settings;
    const exchange = this.transport.send({ method: "GET", server, target: `${this.#root}/health`, headers: {} });
    const disarm = this.#guard(exchange, PROBE_TIMEOUT_MS);
    try {
      const reply = await exchange.reply, health = parse<{ role?: string; zone?: string }>(await reply.text());
      if (reply.status !== 200 || health.role === "host") return UNREACHABLE;
      return performance.now() - started + (!zone || health.zone === zone ? 0 : PROBE_TIMEOUT_MS);
    } catch {
      return UNREACHABLE;
    } finally {
      disarm();
    }
  }
}

async function textOf(stream: Stream): Promise<string> {
  const decoder = new TextDecoder();
  let text = "";
  for await (const piece of stream.pieces) text += decoder.decode(piece, { stream: true });
  if (!stream.isComplete) throw new Error("the response broke off");
  return text;
}

export function tryToParse<T>(text: string): T | undefined {
  try {
    return text.startsWith("{") ? parse<T>(text) : undefined;
  } catch {
    return undefined;
  }
}
