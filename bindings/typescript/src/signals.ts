// Waits that a signal can end.
import { type Call, unavailable } from "./call.js";

const LINGER_MS = 1000;
const TIMER_MS_MAX = 2 ** 31 - 1;
const listeners = new WeakMap<AbortSignal, Set<() => void>>();

/** Returns a function that removes the listener. Calls share one, or Node.js warns of a leak. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal?.aborted) listener();
  if (!signal || signal.aborted) return () => {};
  const all = listeners.get(signal) ?? new Set();
  if (!listeners.has(signal)) signal.addEventListener("abort", () => all.forEach((call) => call()), { once: true });
  listeners.set(signal, all.add(listener));
  return () => all.delete(listener);
}

/** Returns a controller that is aborted with `parent`. */
export function childOf(parent: AbortSignal): AbortController {
  const child = new AbortController();
  onAbort(child.signal, onAbort(parent, () => child.abort(parent.reason)));
  return child;
}

export function until<T>(promise: Promise<T>, signal?: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    promise.then(resolve, reject).finally(onAbort(signal, () => reject(signal?.reason)));
  });
}

export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(forget()), Math.max(0, Math.min(ms, TIMER_MS_MAX)));
    const forget = onAbort(signal, () => {
      clearTimeout(timer);
      reject(signal?.reason);
    });
  });
}

/** Returns a valid delay for a timer. */
export const msUntil = (time: number) => Math.min(Math.max(Math.ceil(time - performance.now()), 0), TIMER_MS_MAX);

export const backoffMs = (attempt: number) => (0.5 + Math.random() / 2) * Math.min(50 * 2 ** attempt, 500);

export const pause = (attempt: number, signal?: AbortSignal) => sleep(backoffMs(attempt), signal);

/** Waits briefly for a clean-up. An outage must not hold up a caller that has given up. */
export const linger = (work: Promise<unknown>) => until(work, AbortSignal.timeout(LINGER_MS)).catch(() => {});

/** Lets `return()` and `throw()` end a generator that is waiting. They would otherwise queue behind its `next()`. */
export function interruptible<T>(parent: AbortSignal | undefined,
  produce: (signal: AbortSignal) => AsyncGenerator<T>): AsyncGenerator<T> {
  const controller = new AbortController(), stopped = new Error("the reader has stopped");
  async function* run() {
    const remove = onAbort(parent, () => controller.abort(parent?.reason));
    try {
      yield* produce(controller.signal);
    } catch (error) {
      if (error !== stopped) throw error;
    } finally {
      remove();
    }
  }
  const generator: AsyncGenerator<T> = run();
  for (const name of ["return", "throw"] as const) {
    const end = generator[name].bind(generator);
    generator[name] = (value: unknown) => {
      controller.abort(stopped);
      return end(value);
    };
  }
  return Object.assign(generator, { [Symbol.asyncDispose]: async () => void await generator.return(undefined) });
}

/** A fair semaphore. */
export class Slots {
  readonly #waiters = new Set<() => void>();
  used = 0;

  constructor(private readonly size: number) {}

  /** Returns nothing if a slot was free. */
  enter(call: Call, reason: string): Promise<void> | void {
    call.signal?.throwIfAborted();
    if (this.used < this.size) return void this.used++;
    return new Promise((resolve, reject) => {
      const end = () => {
        clearTimeout(timer);
        remove();
        this.#waiters.delete(admit);
      };
      const admit = () => resolve(end()), refuse = (error: unknown) => [end(), reject(error)];
      const timer = setTimeout(() => refuse(unavailable(call, reason)), msUntil(call.deadline!));
      const remove = onAbort(call.signal, () => refuse(call.signal?.reason));
      this.#waiters.add(admit);
    });
  }

  leave(): void {
    for (const admit of this.#waiters) return admit();
    this.used--;
  }
}
