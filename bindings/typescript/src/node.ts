// The entry point for Node.js.
import { randomUUID } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import { hostname } from "node:os";

import { BaseClient } from "./client.js";
import { nodeTransport } from "./node-http.js";
import { pathOf } from "./node-path.js";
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

const platform: Platform = {
  environment: process.env,
  identity: () => `${hostname()} pid ${process.pid}`,
  randomId: () => randomUUID(),
  file(name) {
    const path = pathOf(name), info = statSync(path);
    if (info.isDirectory()) throw new TypeError(`${name} is a directory, not a file with a credential`);
    return { read: () => readFileSync(path, "utf8"), isRegular: info.isFile() };
  },
  connect: nodeTransport,
};
