// The transport for Node.js. Its fetch() cannot use client certificates, and costs more CPU.
import { randomUUID } from "node:crypto";
import dns from "node:dns";
import { closeSync, openSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import type { LookupFunction, Socket } from "node:net";
import { devNull } from "node:os";
import { Readable } from "node:stream";
import { urlToHttpOptions } from "node:url";

import { KvstoreError } from "./errors.js";
import { contextsOf } from "./node-tls.js";
import type { Settings } from "./options.js";
import type { Exchange, Reply, Request, Transport } from "./platform.js";
import type { Source } from "./types.js";

const AGENT_OPTIONS = { keepAlive: true, timeout: 30_000 };
const REMEMBERED_MAX = 256;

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
    text: (onProgress) => new Promise((resolve, reject) => {
      let text = "";
      if (response.destroyed) reject(new Error("the connection was closed"));
      response.setEncoding("utf8").on("data", (piece) => onProgress((text += piece).length));
      response.on("end", () => resolve(text)).on("error", reject);
    }),
  };
}

/** A URL, behind which there may be several addresses and nodes. */
class Server {
  readonly url: http.RequestOptions;
  /** The last response on each idle socket. */
  readonly idle = new Map<Socket, { heardAt: number; node: unknown }>();
  #avoided: (string | undefined)[] = [];
  #preferred?: string;

  constructor(url: string) {
    this.url = urlToHttpOptions(new URL(url));
  }

  /** Puts the addresses last that have failed. */
  readonly lookup: LookupFunction = (host, options, done) => dns.lookup(host, { ...options, all: true }, (error, found) => {
    if (error) return done(error, "", 0);
    found.sort((a, b) => this.#avoided.indexOf(a.address) - this.#avoided.indexOf(b.address));
    this.#preferred = found[0].address;
    if (options.all) done(null, found);
    else done(null, found[0].address, found[0].family);
  });

  distrust(address = this.#preferred, node: unknown, since: number): void {
    this.#avoided = [...this.#avoided.filter((other) => other !== address), address].slice(-REMEMBERED_MAX);
    for (const [socket, last] of this.idle) if (last.heardAt <= since || last.node === node) this.drop(socket);
  }

  drop(socket: Socket): void {
    // A program's own agent may have given it to another request.
    if (this.idle.delete(socket) && !socket.listenerCount("data")) socket.destroy().emit("agentRemove");
  }
}

class NodeExchange implements Exchange {
  readonly reply: Promise<Reply>;
  mayHaveBeenSent: boolean;
  lackedDescriptor = false;
  #socket?: Socket;
  #address?: string;
  #node: unknown;
  #hasResponse = false;

  constructor(private readonly server: Server, private readonly request: http.ClientRequest) {
    this.mayHaveBeenSent = request.reusedSocket;
    this.reply = new Promise((resolve, reject) => request.on("error", reject).on("response", (response) => {
      this.#hasResponse = true;
      const node = this.#node = response.headers["x-kvstore-node"];
      response.on("end", () => this.#socket?.destroyed === false && server.idle.set(this.#socket, { heardAt: performance.now(), node }));
      resolve(replyOf(response));
    }));
    request.on("error", (error) => (this.lackedDescriptor = !this.mayHaveBeenSent && lacksDescriptors(error)));
    request.on("socket", (socket) => {
      const onConnect = () => ([this.mayHaveBeenSent, this.#address] = [true, socket.remoteAddress]);
      this.#node = server.idle.get(socket)?.node;
      if (!server.idle.delete(this.#socket = socket)) forgetOnClose(server, socket);
      if (socket.connecting) socket.once("encrypted" in socket ? "secureConnect" : "connect", onConnect);
      else if (!socket.destroyed) onConnect();
    });
  }

  abort(): void {
    // An error would have no listener once the socket is on its way back to the pool.
    this.request.destroy(this.#hasResponse ? undefined : new Error("the request was aborted"));
    if (this.#socket) this.server.drop(this.#socket);
  }

  distrust(since: number): void {
    this.server.distrust(this.#address, this.#node, since);
  }
}

function lacksDescriptors({ code }: NodeJS.ErrnoException): boolean {
  try {
    closeSync(openSync(devNull, "r")); // a failed name lookup does not give this cause
  } catch (error) {
    ({ code } = error as NodeJS.ErrnoException);
  }
  return code === "EMFILE" || code === "ENFILE";
}

const contextIds = new WeakMap<object, string>();

/** An agent names its pools and sessions after this option, but ignores the context itself. */
function idOf(context: object): string {
  return contextIds.get(context) ?? contextIds.set(context, randomUUID()).get(context)!;
}

function forgetOnClose(server: Server, socket: Socket): void {
  socket.once("close", () => server.idle.delete(socket));
}

/** @internal */
export function nodeTransport(settings: Settings): Transport {
  const contexts = contextsOf(settings), servers = new Map<string, Server>(), plain = new http.Agent(AGENT_OPTIONS);
  // A resumed session would skip the check for revocation.
  const secure = new https.Agent({ ...AGENT_OPTIONS, maxCachedSessions: 0 });

  function send({ method, server: url, target, headers, body }: Request): Exchange {
    if (servers.size > REMEMBERED_MAX) servers.clear();
    const server = servers.get(url) ?? servers.set(url, new Server(url)).get(url)!;
    const { protocol, hostname, port, path } = server.url, isTls = protocol === "https:";
    if (body && !ArrayBuffer.isView(body)) headers["Content-Length"] = String(body.size);
    const secureContext = contexts(), options = {
      protocol, hostname, port, path: path === "/" ? target : path + target, method, headers, lookup: server.lookup,
      agent: settings.agent as http.Agent ?? (isTls ? secure : plain), secureContext,
      sessionIdContext: settings.agent && secureContext && idOf(secureContext),
    };
    const request = (isTls ? https : http).request(options), exchange = new NodeExchange(server, request);
    if (!body || ArrayBuffer.isView(body)) {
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
