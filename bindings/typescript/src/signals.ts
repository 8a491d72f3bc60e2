// Waits that a signal can end.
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

export function pause(attempt: number, signal?: AbortSignal): Promise<void> {
  return sleep((0.5 + Math.random() / 2) * Math.min(50 * 2 ** attempt, 500), signal);
}
