// The entry point for Node.js. Its fetch() cannot use client certificates, and costs more CPU.
import { randomUUID } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { hostname } from "node:os";
import { resolve } from "node:path";
import { Readable } from "node:stream";
import { createSecureContext, type SecureContext } from "node:tls";
import { urlToHttpOptions } from "node:url";

import { BaseClient } from "./client.js";
import { KvstoreError } from "./errors.js";
import type { ClientOptions } from "./options.js";
import type { Exchange, Platform, Reply, Request, Transport } from "./platform.js";
import type { Source } from "./types.js";

export * from "./api.js";

/** A client of one cluster. One is enough for a program. */
export class Client extends BaseClient {
  /** Checks the options, and sends nothing. */
  constructor(options: ClientOptions = {}) {
    super(options, platform);
  }
}

const TLS_RELOAD_MS = 1000;
const AGENT_OPTIONS = { keepAlive: true, timeout: 30_000 };

/** Follows the renewals of the files in a folder. */
function tlsContexts(folder: string): () => SecureContext {
  let context: SecureContext, content = "", checked = performance.now();
  function load() {
    const read = (name: string) => readFileSync(resolve(folder, name), "latin1");
    const optional = (name: string) => (existsSync(resolve(folder, name)) ? read(name) : undefined);
    const [ca, cert, lists] = [read("ca.crt"), optional("client.crt"), optional("crl.pem")];
    const key = cert && read("client.key");
    if (ca + cert + key + lists === content) return;
    // Without a CA, Node.js would trust the system's. It reads only the first list of each text.
    if (!ca.includes("-----BEGIN")) throw new Error("ca.crt has no certificate in PEM format");
    context = createSecureContext({ ca, cert, key, crl: lists?.split(/(?<=-----\s+)(?=-----BEGIN)/) });
    content = ca + cert + key + lists;
  }
  try {
    load();
  } catch (error) {
    throw new TypeError(`cannot use the TLS folder ${folder}: ${(error as Error).message}`);
  }
  return () => {
    if (performance.now() < checked + TLS_RELOAD_MS) return context;
    checked = performance.now();
    try {
      load();
    } catch {
      // A renewal may have replaced only one file so far.
    }
    return context;
  };
}

const ballast: unknown[] = [null];

/**
 * V8 frees used buffers when its heap needs a collection, or else only at 32 MiB. A transfer hardly
 * touches the heap, so this allocates in step with it.
 */
async function* withHeapPressure(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const piece of pieces) {
    ballast.fill(new Array(piece.length >> 3)).fill(null); // a survivor would make the heap grow
    yield piece;
  }
}

/** Withholds the last piece until the size is certain, so that a wrong value is never stored. */
async function* piecesOf(source: Source): AsyncGenerator<Uint8Array> {
  let size = 0, last: Uint8Array | undefined;
  for await (const piece of withHeapPressure(source.stream() as AsyncIterable<Uint8Array>)) {
    if ((size += piece.byteLength) < source.size) yield piece;
    else if (size === source.size) last ??= piece;
    else break;
  }
  if (size !== source.size) throw new Error(`it does not consist of ${source.size} bytes`);
  if (last) yield last;
}

function replyOf(response: http.IncomingMessage): Reply {
  return {
    status: response.statusCode!,
    header: (name) => response.headers[name] as string | undefined,
    pieces: () => withHeapPressure(response),
    text: () => new Promise((resolve, reject) => {
      let text = "";
      if (response.destroyed) reject(new Error("the connection was closed"));
      response.setEncoding("utf8").on("data", (piece) => (text += piece));
      response.on("end", () => resolve(text)).on("error", reject);
    }),
  };
}

function connect(tlsFolder: string): Transport {
  const contexts = tlsFolder ? tlsContexts(resolve(tlsFolder)) : undefined;
  const plain = new http.Agent(AGENT_OPTIONS);
  // A resumed session would skip the check for revocation.
  const secure = new https.Agent({ ...AGENT_OPTIONS, maxCachedSessions: 0 });

  function send({ method, server, target, headers, body }: Request): Exchange {
    const { protocol, hostname, port, path } = urlToHttpOptions(new URL(server));
    const isTls = protocol === "https:";
    if (body && !(body instanceof Uint8Array)) headers["Content-Length"] = String(body.size);
    const options = {
      protocol, hostname, port, path: path === "/" ? target : path + target, method, headers,
      agent: isTls ? secure : plain, secureContext: contexts?.(),
    };
    let hasResponse = false;
    const request = (isTls ? https : http).request(options).on("response", () => (hasResponse = true));
    const exchange: Exchange = {
      mayHaveBeenSent: request.reusedSocket,
      // An error would have no listener once the socket is on its way back to the pool.
      abort: (reason) => request.destroy(hasResponse ? undefined : reason),
      reply: new Promise((resolve, reject) => {
        request.on("response", (response) => resolve(replyOf(response))).on("error", reject);
      }),
    };
    request.on("socket", (socket) => {
      if (!socket.connecting) exchange.mayHaveBeenSent = true;
      else socket.once(isTls ? "secureConnect" : "connect", () => (exchange.mayHaveBeenSent = true));
    });
    if (!body || body instanceof Uint8Array) {
      request.end(body);
    } else {
      const pieces = Readable.from(piecesOf(body), { objectMode: false }).on("error", (cause) =>
        request.destroy(new KvstoreError(`cannot read the value: ${cause.message}`, "invalid_argument", { cause })));
      pieces.pipe(request).on("close", () => pieces.destroy());
    }
    return exchange;
  }

  return { send, close: () => [plain, secure].forEach((agent) => agent.destroy()) };
}

const platform: Platform = {
  environment: process.env,
  identity: () => `${hostname()} pid ${process.pid}`,
  randomId: () => randomUUID(),
  readFile: (path) => readFileSync(path, "utf8"),
  connect,
};
