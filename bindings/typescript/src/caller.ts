// Runs the calls of a client: their limits, their idempotency, and the end of the client.
import { type Call, hasSource, isCheap, revisionCall, transferMs, unknownOutcome, WATCH } from "./call.js";
import { ConditionFailedError, KvstoreError } from "./errors.js";
import type { Settings } from "./options.js";
import type { Transport } from "./platform.js";
import { Session } from "./session.js";
import { SharedWrites } from "./sharing.js";
import { linger, pause, Slots } from "./signals.js";
import { Sites } from "./sites.js";
import { ClientState } from "./state.js";

const REVISION_AGE_MS_MAX = 10_000;

export class Caller extends ClientState {
  /** The leases of waiters, and those being revoked. `close()` completes their release. */
  readonly leaving = new Set<{ release(): Promise<void> }>();
  readonly downloads: Slots;
  readonly session?: Session;
  readonly sites: Sites;
  readonly #shared: SharedWrites;

  constructor(settings: Settings, transport: Transport) {
    super(settings, transport);
    this.session = settings.secret && new Session(this, settings.user, settings.secret, (login) => this.sites.run(login));
    this.sites = new Sites(this, this.session);
    this.#shared = new SharedWrites(this, this.session);
    this.downloads = new Slots(4 * settings.concurrency);
  }

  async close(): Promise<void> {
    this.lifetime.abort(new KvstoreError("the client is closed", "closed"));
    if (this.leaving.size) await linger(Promise.all(Array.from(this.leaving, (lease) => lease.release())));
    this.lingering.abort(this.closed.reason);
    this.transport.close();
  }

  async run<T>(call: Call): Promise<T> {
    call.deadline = performance.now() + (call.timeoutMs ??= this.settings.timeoutMs) + transferMs(call);
    const repeated = call.idempotencyKey?.includes(";") && call.idempotencyKey.match(/^(.+);revision=(\d+)$/);
    if (repeated) Object.assign(call, { idempotencyKey: repeated[1], revision: Number(repeated[2]), mayHaveHappened: true });
    // Open watches must not wait for new ones, and the source of an upload may call this client.
    const slots = this.slots[call.path === WATCH ? "opening" : call.lane ?? (hasSource(call) ? "upload" : "ordinary")];
    try {
      const turn = slots.enter(call, "it waited for earlier calls of this client");
      if (turn) await turn;
      this.transferMs += transferMs(call);
      try {
        return await (call.idempotencyKey ? this.#write<T>(call) : this.sites.run<T>(call));
      } finally {
        this.transferMs -= transferMs(call);
        slots.leave();
      }
    } catch (error) {
      // A failed condition is the stored result of all attempts.
      if (!call.mayHaveHappened || !call.idempotencyKey || error instanceof ConditionFailedError) throw error;
      throw unknownOutcome(error, call);
    }
  }

  async #write<T>(call: Call): Promise<T> {
    const { cluster } = this, spareMs = call.timeoutMs! / 6, { length } = cluster.servers;
    if (this.settings.user && !call.revision) await this.session?.token(call); // a login also gives the revision
    // With an old revision, the cluster could not tell whether a retry is safe.
    if (!call.revision && performance.now() > cluster.heardAt + REVISION_AGE_MS_MAX && cluster.latencyMs < spareMs) {
      await this.sites.run({ ...revisionCall(call), acceptsStandby: true }); // which then refuses the write itself
    }
    call.isWrite = true;
    call.revision ||= cluster.revision;
    call.seeksLeader = cluster.searchedTerm !== cluster.term && length > 1 && isCheap(call) && cluster.latencyMs * length < 2 * spareMs;
    if (call.seeksLeader) cluster.searchedTerm = cluster.term;
    const canShare = !call.seeksLeader && cluster.latencyMs < spareMs && this.#shared.accepts(call);
    try {
      const result = canShare && ++this.#shared.writers > 1 && await this.#shared.run(call);
      return result as T || await this.#writeAlone(call);
    } finally {
      if (canShare) this.#shared.writers--;
    }
  }

  async #writeAlone<T>(call: Call): Promise<T> {
    for (; ; call.revision = this.cluster.revision) {
      try {
        return await this.sites.run<T>(call);
      } catch (error) {
        if (!(error instanceof KvstoreError && error.code === "request_too_old") || call.mayHaveHappened) throw error;
      }
      if (call.revision === this.cluster.revision) await pause(call.attempts!, call.signal);
    }
  }
}
