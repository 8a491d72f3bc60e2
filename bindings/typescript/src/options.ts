import { checkOptions, escape } from "./wire.js";

/** The options of a client. In Node.js, the variables `KVSTORE_*` supply those that are missing. */
export interface ClientOptions {
  /** URLs, as a list or separated by commas. The default is http://127.0.0.1:8081. */
  servers?: string | string[];
  /** The limit for a request with all its retries. The default is 15,000. */
  timeoutMs?: number;
  /** In Node.js: a folder with ca.crt, and optionally client.crt, client.key and crl.pem. */
  tls?: string;
  /** In Node.js, instead of `tls`: the result of `tls.createSecureContext()`, or its options such as `{ ca, cert, key }`. */
  tlsContext?: object;
  /** A service key or a session token. */
  token?: string;
  /** In Node.js: a file with the token. The client follows its changes. */
  tokenFile?: string;
  /** Logs in with `password`, and renews the session. */
  user?: string;
  /** The password of `user`. */
  password?: string;
  /** The keyspace of all calls. */
  keyspace?: string;
  /** The cluster's id. The default is that of the first response. */
  cluster?: string;
  /** That of reads. The default is the server's, usually linearizable. */
  consistency?: "linearizable" | "lease" | "stale";
  /** How far a stale read may lag. */
  maxStalenessMs?: number;
  /** Sends reads and watches to the nearest server. */
  readNearest?: boolean;
  /** The zone that `readNearest` prefers. */
  zone?: string;
  /** Gets warnings about outages. The default is `logger.warn`, or `console.warn`. */
  warn?: (message: string) => void;
  /** Gets outages and recoveries, such as `console`. */
  logger?: { info(message: string): unknown; warn(message: string): unknown };
  /** Further calls wait. Watches and leases do not count. The default is 64. */
  concurrency?: number;
  /** In Node.js: the `http.Agent` or `https.Agent` that opens the connections, for example through a tunnel. */
  agent?: object;
  /** Sends the requests instead, like the global `fetch()`. It must not repeat one. */
  fetch?(url: string, options: object): Promise<object>;
  /** Replaces `process.env`. */
  environment?: Record<string, string | undefined>;
}

/** @internal The variables and files that supply missing options. */
export interface SettingsSource {
  environment: Record<string, string | undefined>;
  file(path: string): { read(): string; isRegular: boolean };
}

/** @internal */
export type Settings = ReturnType<typeof settingsOf>;

/** @internal */
export function settingsOf(options: ClientOptions, platform: SettingsSource) {
  if (typeof options !== "object" || Array.isArray(options)) {
    throw new TypeError('the options must be an object, such as { servers: "http://127.0.0.1:8081" }');
  }
  checkOptions(options, "servers", "timeoutMs", "tls", "token", "user", "password", "keyspace", "cluster",
    "consistency", "maxStalenessMs", "readNearest", "zone", "warn", "environment", "tlsContext", "tokenFile", "logger",
    "concurrency", "agent", "fetch");
  if (options.maxStalenessMs !== undefined && options.consistency !== "stale") {
    throw new TypeError('maxStalenessMs needs the consistency "stale"');
  }
  const variable = (name: string) => (options.environment ?? platform.environment)[`KVSTORE_${name}`] ?? "";
  function secretOf(name: string, text?: string, path?: string) {
    const found = new Secret(name === "TOKEN", text || variable(name), text ? "" : path || variable(`${name}_FILE`), platform);
    return found.text(Infinity) ? found : undefined;
  }
  if ((options.token || options.tokenFile) && options.user) throw new TypeError("give a token or a user, not both");
  if (options.token && options.tokenFile) throw new TypeError("give a token or a token file, not both");
  const token = options.user ? undefined : secretOf("TOKEN", options.token, options.tokenFile);
  const user = token ? "" : options.user || variable("USER"), secret = user ? secretOf("PASSWORD", options.password) : token;
  if (user ? !secret : options.password) throw new TypeError("a login needs both a user and a password");
  const { timeoutMs = 15_000, concurrency = 64, logger, tlsContext } = options;
  const { warn = (message) => (logger ? logger.warn(message) : console.warn(`kvstore: ${message}`)) } = options;
  if (logger && (!logger.info || !logger.warn)) throw new TypeError("the logger needs the methods info and warn");
  if (!(concurrency >= 1)) throw new RangeError(`the concurrency is ${concurrency}, but must be at least 1`);
  if (!(timeoutMs >= 1 && timeoutMs <= 86_400_000)) {
    throw new RangeError(`timeoutMs is ${timeoutMs}, but must be from 1 to 86400000`);
  }
  const tls = options.tls || (tlsContext ? "" : variable("TLS")), keyspace = options.keyspace || variable("KEYSPACE");
  if (typeof tls !== "string" || (tls && tlsContext)) throw new TypeError("give either a folder as tls, or a tlsContext");
  if (options.fetch && (tls || tlsContext || options.agent)) throw new TypeError("fetch cannot use tls, tlsContext or agent");
  const servers = (String(options.servers ?? "") || variable("SERVER") || "127.0.0.1:8081").split(",")
    .map((address) => serverUrl(address.trim(), Boolean(tls || tlsContext), Boolean(secret)));
  return {
    ...options, servers, timeoutMs, tls, user, secret, warn, concurrency,
    cluster: headerValue("the cluster's id", options.cluster || variable("CLUSTER")).toLowerCase(),
    root: "/api/v1" + (keyspace && `/keyspaces/${escape(keyspace)}`),
    zone: options.zone || variable("ZONE"),
  };
}

/** @internal A token or a password. In a file, it is the first line that is not blank. */
export class Secret {
  /** A pipe can be read only once. */
  readonly followsFile: boolean;
  readonly #read: () => string;
  #text: string;
  #readAt = performance.now();

  constructor(isToken: boolean, text: string, path: string, platform: SettingsSource) {
    const file = path ? platform.file(path) : undefined;
    this.followsFile = Boolean(file?.isRegular);
    this.#read = () => {
      const line = file ? file.read().replace(/^\ufeff/, "").split(/[\r\n]/).find((line) => line.trim()) ?? "" : text;
      if (file && (!line || line.includes("\ufffd"))) throw new TypeError(`the credential in ${path} is empty or not UTF-8`);
      return isToken ? headerValue(path ? `the token in ${path}` : "the token", line.trim()) : line;
    };
    this.#text = this.#read();
  }

  text(maxAgeMs: number): string {
    if (!this.followsFile || performance.now() < this.#readAt + maxAgeMs) return this.#text;
    this.#readAt = performance.now();
    try {
      this.#text = this.#read();
    } catch {
      // The file may be half replaced.
    }
    return this.#text;
  }
}

/** @internal */
export function headerValue(what: string, text: string): string {
  if (/[^!-~]/.test(text)) throw new TypeError(`${what} must consist of visible ASCII characters, without spaces`);
  return text;
}

/** @internal */
export function serverUrl(address: string, useTls: boolean, hasSecret: boolean): string {
  if (address.includes("@")) throw new TypeError("a server's URL must not contain a user or a password");
  const text = address.includes("://") ? address : `http${useTls ? "s" : ""}://${address}`;
  if (!/^https?:[^?#\s]*$/i.test(text) || !URL.canParse(text)) {
    throw new TypeError(`invalid server ${JSON.stringify(address)}: use a URL such as http://127.0.0.1:8081`);
  }
  const url = new URL(text);
  if (hasSecret && url.protocol === "http:" && !/^(localhost|127(\.\d+){3}|\[::1])$/.test(url.hostname)) {
    throw new TypeError(`refusing to send a credential to ${url.origin} in clear text: use TLS`);
  }
  return url.href.replace(/(\/api\/v1)?\/*$/, "");
}
