// Leases that renew themselves, and the queue of a lock.
import type { Call, Caller } from "./caller.js";
import { CompactedError, KvstoreError, LeaseNotFoundError, UnavailableError } from "./errors.js";
import { Reads } from "./reads.js";
import { childOf, onAbort, sleep, until } from "./signals.js";
import { type Condition, key } from "./txn.js";
import type { CallOptions, Item } from "./types.js";

// The rest of the TTL allows for clock drift, and for the holder to stop.
const TRUSTED_SHARE = 0.9;

/** A lease that is renewed in the background. Its end deletes the keys that were put with it. */
export class Lease {
  /** Pass this to `put()`. */
  readonly id: bigint;
  /** Is aborted when it is lost or released. */
  readonly signal: AbortSignal;
  readonly #lost: Promise<KvstoreError>;
  readonly #caller: Caller;
  readonly #lifetime: AbortController;
  readonly #ttlMs: number;
  #renewed: number;

  /** @internal */
  constructor(caller: Caller, id: bigint, ttlMs: number, sent: number) {
    [this.#caller, this.id, this.#ttlMs, this.#renewed] = [caller, id, ttlMs, sent];
    this.#lifetime = childOf(caller.closed);
    this.signal = this.#lifetime.signal;
    this.#lost = new Promise((resolve) => onAbort(this.signal, () => resolve(this.signal.reason)));
    this.endWith(this.#renew());
    this.endWith(this.#expire());
  }

  /** False once it was lost or released. It never becomes true again. */
  get held(): boolean {
    if (this.#leftMs() <= 0) {
      this.#lifetime.abort(new UnavailableError(`lease ${this.id} was not renewed in time`, "unavailable"));
    }
    return !this.signal.aborted;
  }

  /** Waits until it is lost or released, and returns the reason. */
  waitLost({ signal }: CallOptions = {}): Promise<KvstoreError> {
    return until(this.#lost, signal);
  }

  /** Revokes it. If that fails, it warns, and the lease expires. */
  async release(): Promise<void> {
    const { settings } = this.#caller, timeoutMs = Math.min(this.#ttlMs, settings.timeoutMs);
    this.#lifetime.abort(new KvstoreError(`lease ${this.id} was released`, "closed"));
    await this.#caller.run({ method: "DELETE", path: `/leases/${this.id}`, timeoutMs }).catch(({ code, message }) => {
      if (code === "lease_not_found" || code === "closed") return;
      settings.warn(`lease ${this.id} was not revoked, and will expire: ${message}`);
    });
  }

  /** @internal */
  protected endWith(work: Promise<void>): void {
    work.catch((error) => this.#lifetime.abort(error));
  }

  #leftMs(): number {
    return this.#renewed + this.#ttlMs * TRUSTED_SHARE - performance.now();
  }

  async #expire(): Promise<void> {
    while (this.held) await sleep(this.#leftMs(), this.signal);
  }

  async #renew(): Promise<void> {
    for (const { signal, id } = this; ;) {
      await sleep(this.#renewed + this.#ttlMs / 3 - performance.now(), signal);
      if (!this.held) return;
      const call: Call = { method: "POST", path: `/leases/${id}/keepalive`, timeoutMs: this.#leftMs(), signal };
      await this.#caller.run(call);
      if (this.held) this.#renewed = call.sent!;
    }
  }
}

/** A lock that is held, or an election that was won. */
export class Lock extends Lease {
  #own!: Item;

  /** The holder's key. */
  get key(): string {
    return this.#own.key;
  }

  /** Each later holder has a higher one. */
  get fencingToken(): number {
    return this.#own.createRevision;
  }

  /** A condition for transactions that holds only while the lock does. */
  get guard(): Condition {
    return key(this.key).createRevision("=", this.fencingToken);
  }

  /** @internal */
  async acquire(caller: Caller, name: string, own: Item): Promise<void> {
    this.#own = own;
    await until(new Promise<void>((onFirst) => this.endWith(this.#follow(caller, name, onFirst))), this.signal);
    if (!this.held) throw this.signal.reason;
  }

  async #follow(caller: Caller, name: string, onFirst: () => void): Promise<void> {
    for (;;) {
      const { queue, revision } = await waitForQueue(caller, name, this.signal);
      const place = queue.findIndex((item) => item.key === this.key && item.createRevision === this.fencingToken);
      if (place < 0) throw new LeaseNotFoundError(`the key ${JSON.stringify(this.key)} was deleted`, "lease_not_found");
      if (place === 0) onFirst();
      await new Reads(caller, this.signal).waitForChange(queue[Math.max(place - 1, 0)].key, revision);
    }
  }
}

/** @internal Returns the holder and the waiters in order. */
export async function readQueue(caller: Caller, name: string, signal?: AbortSignal) {
  const { items, revision } = await new Reads(caller, signal).snapshot(`${name}/`);
  // etcd's clients write the lease in hexadecimal.
  const queue = items.filter(({ key, lease }) => lease && [10, 16].some((base) => key === `${name}/${lease.toString(base)}`));
  return { queue: queue.sort((a, b) => a.createRevision - b.createRevision), revision };
}

/** @internal */
export async function waitForQueue(caller: Caller, name: string, signal?: AbortSignal) {
  for (;;) {
    try {
      return await readQueue(caller, name, signal);
    } catch (error) {
      if (!(error instanceof CompactedError)) caller.outlast(error, signal);
    }
  }
}
