import { type Call, SHARED } from "./call.js";
import { KvstoreError } from "./errors.js";
import { Failover } from "./failover.js";
import type { Session } from "./session.js";
import { until } from "./signals.js";
import type { ClientState } from "./state.js";
import { keyBytes, mayHaveHappened, toBase64, valueBytes, type WireResult } from "./wire.js";

const GROUP_SIZE_MAX = 32;
const SHARED_BYTES_MAX = 16 << 10; // of a key and its value
const SUSPENSION_MS = 60_000; // after a refusal, such as that of a proxy

/** Sends the puts and deletes that begin together in one request. */
export class SharedWrites {
  /** The writes in progress that could share one. */
  writers = 0;
  #open?: { calls: Call[]; shared: Call; results: Promise<WireResult[]> };
  #suspendedUntil = 0;

  constructor(private readonly state: ClientState, private readonly session: Session | undefined) {}

  accepts({ key, body, path, lane, signal }: Call): boolean {
    if (!key || lane || signal?.aborted || (body && !ArrayBuffer.isView(body))) return false;
    return path.length + (body?.length ?? 0) <= SHARED_BYTES_MAX && performance.now() >= this.#suspendedUntil;
  }

  /** Returns nothing if the write must continue alone. */
  async run(call: Call): Promise<WireResult | undefined> {
    if (!this.#open || this.#open.calls.length === GROUP_SIZE_MAX) {
      const calls: Call[] = [];
      const shared = { method: "POST", path: SHARED, headers: { "Content-Type": "application/octet-stream" }, isWrite: true };
      this.#open = { calls, shared, results: Promise.resolve().then(() => this.#send(calls, shared)) };
    }
    const place = this.#open.calls.push(call) - 1, { results, shared } = this.#open;
    const leave = () => void (call.mayHaveHappened = shared.isDeserted = true);
    const result = (await (call.signal ? until(results, call.signal).catch(leave) : results))?.[place];
    call.mayHaveHappened ||= mayHaveHappened(result?.error);
    return result?.error ? undefined : result;
  }

  async #send(calls: Call[], shared: Call): Promise<WireResult[]> {
    if (this.#open?.calls === calls) this.#open = undefined;
    if (calls.length === 1) return [];
    shared.body = bodyOf(calls);
    shared.timeoutMs = calls[0].timeoutMs;
    shared.deadline = Math.min(...calls.map(({ deadline }) => deadline!));
    try {
      return (await new Failover(this.state, this.session, shared).run<{ results: WireResult[] }>()).results;
    } catch (error) {
      for (const call of calls) call.failure = error;
      const isRefused = error instanceof KvstoreError && /^(unknown_route|http_)/.test(error.code);
      if (isRefused) this.#suspendedUntil = performance.now() + SUSPENSION_MS;
      return [];
    } finally {
      for (const call of calls) call.mayHaveHappened ||= shared.mayHaveHappened;
    }
  }
}

function bodyOf(calls: Call[]): Uint8Array {
  const parts = [valueBytes(`{"operations":[${calls.map(operationOf).join()}]}\n`)];
  for (const { body } of calls) if (body) parts.push(body as Uint8Array);
  const whole = new Uint8Array(parts.reduce((size, { length }) => size + length, 0));
  let offset = 0;
  for (const part of parts) whole.set(part, (offset += part.length) - part.length);
  return whole;
}

function operationOf({ key, body, query, idempotencyKey, revision }: Call): string {
  let text = `{"key_base64":"${toBase64(keyBytes(key!))}","idempotency_key":"${idempotencyKey}","idempotency_revision":${revision}`;
  if (query?.ttl !== undefined) text += `,"ttl":"${query.ttl}"`;
  if (query?.lease !== undefined) text += `,"lease":${encodeURIComponent(String(query.lease))}`;
  return text + (body ? `,"op":"put","value_bytes":${(body as Uint8Array).length}}` : ',"op":"delete"}');
}
