import type { Caller } from "./caller.js";
import { CompactedError, KvstoreError } from "./errors.js";
import { Reads } from "./reads.js";
import { childOf, interruptible, onAbort, pause, until } from "./signals.js";
import type { CallOptions, Change, Item } from "./types.js";
import { Watcher } from "./watch.js";

/**
 * A copy of the keys with a prefix that follows their changes, a whole revision at a time.
 *
 * During an outage it keeps its last state. After an error such as a revoked permission, its
 * methods throw that error.
 */
export class View {
  readonly #lifetime: AbortController;
  readonly #prefix: string;
  readonly #watcher: Watcher;
  #items = new Map<string, Item>();
  #revision = 0;
  #changed = Promise.resolve();
  #notify = () => {};

  /** @internal */
  constructor(caller: Caller, prefix: string, first: { items: Item[]; revision: number }) {
    this.#lifetime = childOf(caller.closed);
    this.#prefix = prefix;
    this.#watcher = new Watcher(caller, { prefix }, this.#lifetime.signal);
    this.#replace(first);
    onAbort(this.#lifetime.signal, () => this.#notify());
    this.#follow(caller, prefix).catch((error) => {
      if (!this.#lifetime.signal.aborted) caller.settings.logger?.warn(`the view of ${JSON.stringify(prefix)} has stopped: ${error.message}`);
      this.#lifetime.abort(error);
    });
  }

  /** The revision of the latest change, or of the latest complete read. */
  get revision(): number {
    return this.#revision;
  }

  /** Undefined while it follows the cluster. Otherwise the time since it was last known to do so. */
  get disconnectedForMs(): number | undefined {
    return this.#watcher.isConnected && !this.#lifetime.signal.aborted ? undefined : performance.now() - this.#watcher.currentAt;
  }

  /** Returns the item of a whole key, including the prefix, without a request. */
  get(key: string): Item | undefined {
    this.#lifetime.signal.throwIfAborted();
    if (!key.startsWith(this.#prefix)) {
      throw new RangeError(`"${key}" is outside the view: pass the whole key, with "${this.#prefix}"`);
    }
    return this.#items.get(key);
  }

  /** Returns all items by key, at one revision. */
  snapshot(): Map<string, Item> {
    this.#lifetime.signal.throwIfAborted();
    return new Map(this.#items);
  }

  /** Yields a snapshot now, and after changes until `close()`. A slow reader skips to the newest. */
  updates(options: CallOptions = {}): AsyncGenerator<Map<string, Item>> {
    return interruptible(options.signal, (signal) => this.#updates(signal));
  }

  async* #updates(signal: AbortSignal): AsyncGenerator<Map<string, Item>> {
    while (this.#lifetime.signal.reason?.code !== "closed") {
      const changed = this.#changed;
      yield this.snapshot();
      await until(changed, signal);
    }
  }

  /** Stops following the changes. */
  close(): void {
    this.#lifetime.abort(new KvstoreError("the view is closed", "closed"));
  }

  /** Closes it, for `using`. */
  [Symbol.dispose](): void {
    this.close();
  }

  #publish(revision: number): void {
    this.#revision = revision;
    this.#notify();
    this.#changed = new Promise((resolve) => (this.#notify = resolve));
  }

  #replace({ items, revision }: { items: Item[]; revision: number }): void {
    this.#items = new Map(items.map((item) => [item.key, item]));
    this.#publish(revision);
  }

  async #follow(caller: Caller, prefix: string): Promise<void> {
    const { signal } = this.#lifetime, reads = new Reads(caller, signal, "watch");
    for (let isOutdated = false; ; isOutdated = true) {
      try {
        if (isOutdated) this.#replace(await reads.snapshot(prefix));
        const pending: Change[] = [];
        for await (const last of this.#watcher.changes(this.#revision + 1)) {
          pending.push(last);
          if (last.more) continue;
          for (const { key, item } of pending.splice(0)) {
            if (item) this.#items.set(key, item);
            else this.#items.delete(key);
          }
          this.#publish(last.revision);
        }
      } catch (error) {
        if (!(error instanceof CompactedError)) caller.outlast(error, signal);
      }
      this.#watcher.setConnected(false);
      await pause(0, signal);
    }
  }
}
