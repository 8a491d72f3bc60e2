// Background work. Each task ends when its AbortSignal fires, and pauses while the tab is hidden.

import { redraw } from "./dom.js";

const DENIED_PAUSE_MS = 30_000; // each denial is written to the audit log

export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

const visibilityChange = () => new Promise((resolve) => {
  document.addEventListener("visibilitychange", resolve, { once: true });
});

/**
 * Runs `step` repeatedly, with a pause between runs. Returns an object whose `error` is the
 * failure of the last run. `step` gets a signal that also fires when the tab is hidden, because
 * a browser has only six connections to a server for all its tabs.
 */
export function repeat(signal, pauseMs, step) {
  const task = { error: null };
  async function run() {
    const controller = new AbortController();
    const abort = () => controller.abort();
    signal?.addEventListener("abort", abort, { signal: controller.signal });
    document.addEventListener("visibilitychange", abort, { signal: controller.signal });
    try {
      await step(controller.signal);
      task.error = null;
    } catch (error) {
      if (!controller.signal.aborted) task.error = error;
    }
    abort();
    redraw();
  }
  queueMicrotask(async () => {
    while (!signal?.aborted) {
      await (document.hidden ? visibilityChange() : run());
      await sleep(task.error?.status === 403 ? DENIED_PAUSE_MS : pauseMs);
    }
  });
  return task;
}

/** Returns the state of something that the user starts. run() is ignored while it is busy. */
export function action() {
  const state = { busy: false, error: null, run };
  async function run(work) {
    if (state.busy) return;
    Object.assign(state, { busy: true, error: null });
    redraw();
    try {
      await work();
    } catch (error) {
      state.error = error;
    }
    state.busy = false;
    redraw();
  }
  return state;
}
