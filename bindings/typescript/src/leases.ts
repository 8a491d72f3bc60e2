// Leases that renew themselves, and the queue of a lock.
import type { Call, Lane } from "./call.js";
import type { Caller } from "./caller.js";
import { CompactedError, KvstoreError, LeaseNotFoundError, UnavailableError } from "./errors.js";
import { at, Reads } from "./reads.js";
import { childOf, onAbort, sleep, until } from "./signals.js";
import { type Condition, key, op, type Txn, type TxnResult } from "./txn.js";
import type { CallOptions, Item, Value } from "./types.js";
import { Watcher } from "./watch.js";

// The rest of the TTL allows for clock drift, and for the holder to stop.
const TRUSTED_SHARE = 0.9;
// A larger revocation may take several revisions.
const ONE_REVISION_KEYS_MAX = 1000;

/** @internal */
type Revoked = { deleted: number; revision: number };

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
  #revocation?: Promise<void>;
  #mayHaveRevoked?: boolean;
  #wasGone = false;

  /** @internal */
  constructor(caller: Caller, id: bigint, ttlMs: number, sent: number) {
    [this.#caller, this.id, this.#ttlMs, this.#renewed] = [caller, id, ttlMs, sent];
    this.#lifetime = childOf(caller.closed);
    this.signal = this.#lifetime.signal;
    this.#lost = new Promise((resolve) => onAbort(this.signal, () => resolve(this.signal.reason)));
    onAbort(this.signal, () => this.lost && caller.settings.logger?.warn(`lease ${id} is lost: ${this.signal.reason.message}`));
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

  /** True if it ended before the program released it. Read it after `release()`, too. */
  get lost(): boolean {
    return this.#wasGone || (!this.held && this.signal.reason.code !== "closed");
  }

  /** Revokes it. If that fails, it warns, and the lease expires. */
  release(): Promise<void> {
    if (this.held) this.#lifetime.abort(new KvstoreError(`lease ${this.id} was released`, "closed"));
    return (this.#revocation ??= this.#revoke());
  }

  /** Releases it, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  async #revoke(): Promise<void> {
    const { settings, leaving } = this.#caller, timeoutMs = Math.min(this.#ttlMs, settings.timeoutMs);
    const call: Call = { method: "DELETE", path: `/leases/${this.id}`, timeoutMs, lane: "revocation", lingers: true, isWrite: true };
    const reads = new Reads(this.#caller, AbortSignal.timeout(Math.ceil(timeoutMs)), "revocation");
    leaving.add(this);
    this.#wasGone = await this.#caller.run<Revoked>(call).then((revoked) => this.hadLostKey?.(reads, revoked) ?? false, (error) => {
      if (error.code === "lease_not_found") return !this.#mayHaveRevoked && !call.mayHaveHappened;
      this.#revocation = undefined;
      if (error.code !== "closed") settings.warn(`lease ${this.id} was not revoked, and will expire: ${error.message}`);
      return false;
    });
    leaving.delete(this);
    this.#mayHaveRevoked ||= call.mayHaveHappened;
  }

  /** @internal */
  protected hadLostKey?(reads: Reads, revoked: Revoked): Promise<boolean>;

  /** @internal */
  protected end(reason: KvstoreError): void {
    this.#lifetime.abort(reason);
  }

  /** @internal */
  protected endWith(work: Promise<void>): void {
    work.catch((error) => this.end(error));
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
      const call: Call = { method: "POST", path: `/leases/${id}/keepalive`, timeoutMs: this.#leftMs(), signal, lane: "renewal" };
      await this.#caller.run(call);
      if (this.held) this.#renewed = call.sent!;
    }
  }
}

/** @internal */
type Transact = (txn: Txn, options: CallOptions) => Promise<TxnResult>;

/** A lock that is held, or an election that was won. */
export class Lock extends Lease {
  #own!: Item;
  #transact!: Transact;
  #wasFirst = false;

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
    return Object.assign(key(this.key).createRevision("=", this.fencingToken), { lease: String(this.id) });
  }

  /** Replaces the value that `leader()` returns. Throws `LeaseNotFoundError` if the lock is lost. */
  async proclaim(value: Value, options: CallOptions = {}): Promise<void> {
    const txn = { if: [this.guard], then: [op.put(this.key, value, { lease: this.id })] };
    if (this.held && (await this.#transact(txn, options)).succeeded) return;
    throw new LeaseNotFoundError(`the lock ${JSON.stringify(this.key)} is no longer held`, "lease_not_found");
  }

  /** @internal Returns false if the lock is taken, and `waits` is false. */
  async acquire(caller: Caller, name: string, own: Item, waits: boolean, transact: Transact): Promise<boolean> {
    [this.#own, this.#transact] = [own, transact];
    if (!waits && !this.#owns((await readQueue(caller, name, this.signal, "watch")).queue[0])) return false;
    const first = new Promise<void>((onFirst) => this.endWith(this.#follow(caller, name, onFirst)));
    if (waits) await until(first, this.signal);
    if (!this.held) throw this.signal.reason;
    return (this.#wasFirst = true);
  }

  /** @internal The watch may not have reported it yet. */
  protected override async hadLostKey(reads: Reads, { deleted, revision }: Revoked): Promise<boolean> {
    if (!deleted || deleted > ONE_REVISION_KEYS_MAX || !this.#wasFirst) return !deleted;
    return reads.get(this.key, at(revision - 1)).then(({ items }) => !this.#owns(items[0]), () => false);
  }

  #owns(item?: Item): boolean {
    return item?.createRevision === this.fencingToken && item.lease === this.id;
  }

  async #follow(caller: Caller, name: string, onFirst: () => void): Promise<void> {
    for (;;) {
      const { queue, revision } = await waitForQueue(caller, name, this.signal);
      const place = queue.findIndex((item) => this.#owns(item));
      if (place < 0) break;
      if (place === 0) onFirst();
      const change = await new Watcher(caller, queue[Math.max(place - 1, 0)].key, this.signal).nextChange(revision);
      if (place === 0 && change && !this.#owns(change.item)) break;
    }
    this.end(new LeaseNotFoundError(`the key ${JSON.stringify(this.key)} was deleted or put without its lease`, "lease_not_found"));
    await this.release(); // or a put with the lease would bring the key back to the head of the queue
  }
}

/** @internal Returns the holder and the waiters in order. */
export async function readQueue(caller: Caller, name: string, signal?: AbortSignal, lane?: Lane) {
  const { items, revision } = await new Reads(caller, signal, lane).snapshot(`${name}/`);
  // etcd's clients write the lease in hexadecimal.
  const queue = items.filter(({ key, lease }) => lease && [10, 16].some((base) => key === `${name}/${lease.toString(base)}`));
  return { queue: queue.sort((a, b) => a.createRevision - b.createRevision), revision };
}

/** @internal */
export async function waitForQueue(caller: Caller, name: string, signal?: AbortSignal) {
  for (;;) {
    try {
      return await readQueue(caller, name, signal, "watch");
    } catch (error) {
      if (!(error instanceof CompactedError)) caller.outlast(error, signal);
    }
  }
}
