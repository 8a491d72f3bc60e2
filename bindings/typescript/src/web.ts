// The entry point for browsers and other runtimes with fetch().
import { BaseClient } from "./client.js";
import type { ClientOptions } from "./options.js";
import type { Exchange, Platform, Reply, Request } from "./platform.js";

export * from "./api.js";

/** A client of one cluster. One is enough for a program. */
export class Client extends BaseClient {
  /** Checks the options, and sends nothing. */
  constructor(options: ClientOptions = {}) {
    super(options, platform);
  }
}

function replyOf(response: Response): Reply {
  return {
    status: response.status,
    header: (name) => response.headers.get(name) ?? undefined,
    text: () => response.text(),
    pieces() {
      const reader = response.body!.getReader();
      return { next: () => reader.read() as Promise<IteratorResult<Uint8Array>> };
    },
  };
}

function send({ method, server, target, headers, body }: Request): Exchange {
  if (/\/(%2E){1,2}\?/.test(target)) throw new TypeError('fetch() cannot address the keys "." and "..": use txn()');
  if (body && !(body instanceof Uint8Array || body instanceof Blob)) {
    throw new TypeError("fetch() can upload only a Blob or a File");
  }
  const controller = new AbortController();
  const response = fetch(server + target, {
    method, headers, body: body as BodyInit, signal: controller.signal, cache: "no-store", redirect: "error",
    credentials: "omit", // a refusal must not open the browser's password dialog
  });
  return { reply: response.then(replyOf), mayHaveBeenSent: true, mayRepeat: true, abort: (reason) => controller.abort(reason) };
}

function readFile(path: string): never {
  throw new TypeError(`only Node.js can read ${path}`);
}

const platform: Platform = {
  environment: {},
  identity: () => globalThis.location?.origin ?? "JavaScript",
  randomId: () => crypto.getRandomValues(new Uint32Array(4)).join("-"),
  readFile,
  connect: (tlsFolder) => (tlsFolder ? readFile(tlsFolder) : { send, close() {} }),
};
