// The state that all calls of a client share.
import type { Call } from "./call.js";
import { Cluster } from "./cluster.js";
import { UnavailableError, UnknownOutcomeError } from "./errors.js";
import type { Settings } from "./options.js";
import type { Transport } from "./platform.js";
import { Slots } from "./signals.js";

const WATCH_CALLS_MAX = 32, LEASE_CALLS_MAX = 256;

/** The lifetime, cluster and load of a client. It sends no calls, so the code that does can depend on it. */
export class ClientState {
  protected readonly lifetime = new AbortController();
  protected readonly lingering = new AbortController();
  readonly closed = this.lifetime.signal;
  readonly cluster: Cluster;
  readonly slots;
  /** The sum for the calls in progress. */
  transferMs = 0;
  hasSucceeded = false;
  #hasWarned = false;

  constructor(readonly settings: Settings, readonly transport: Transport) {
    this.cluster = new Cluster(settings, transport);
    this.slots = {
      ordinary: new Slots(settings.concurrency), upload: new Slots(settings.concurrency), watch: new Slots(WATCH_CALLS_MAX),
      renewal: new Slots(LEASE_CALLS_MAX), revocation: new Slots(LEASE_CALLS_MAX), opening: new Slots(WATCH_CALLS_MAX),
    };
  }

  lifetimeOf(call: Partial<Call>): AbortSignal {
    return call.lingers ? this.lingering.signal : this.closed;
  }

  checkRunning(call: Partial<Call>): void {
    call.signal?.throwIfAborted();
    this.lifetimeOf(call).throwIfAborted();
  }

  /** Throws the error, unless it is an outage that a watch or a lock should wait out. */
  outlast(error: unknown, signal?: AbortSignal): void {
    this.checkRunning({ signal });
    if (!(this.hasSucceeded && (error instanceof UnavailableError || error instanceof UnknownOutcomeError))) throw error;
    this.#hasWarned = true;
    this.settings.warn(`waiting for the cluster: ${error.message}`);
  }

  noteSuccess(call: Call): void {
    this.hasSucceeded = true;
    if (!this.#hasWarned || call.streams) return; // a watch opens without a leader
    this.#hasWarned = false;
    this.settings.logger?.info("the cluster responds again");
  }
}
