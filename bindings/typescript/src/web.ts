// The entry point for browsers and other runtimes with fetch().
import { BaseClient } from "./client.js";
import { fetchTransport } from "./fetch.js";
import type { ClientOptions } from "./options.js";
import type { Platform } from "./platform.js";

export * from "./api.js";

/** A client of one cluster. One is enough for a program. */
export class Client extends BaseClient {
  /** Checks the options, and sends nothing. */
  constructor(options: ClientOptions = {}) {
    super(options, platform);
  }
}

function refuse(what: string): never {
  throw new TypeError(`only Node.js can use ${what}`);
}

const platform: Platform = {
  environment: {},
  identity: () => globalThis.location?.origin ?? "JavaScript",
  randomId: () => crypto.getRandomValues(new Uint32Array(4)).join("-"),
  file: refuse,
  connect: ({ tls, tlsContext, agent }) => (tls || tlsContext || agent ? refuse("tls, tlsContext and agent") : fetchTransport()),
};
