import type { Platform } from "./platform.js";
import { checkOptions } from "./wire.js";

/** The options of a client. In Node.js, the variables `KVSTORE_*` supply those that are missing. */
export interface ClientOptions {
  /** URLs, as a list or separated by commas. The default is http://127.0.0.1:8081. */
  servers?: string | string[];
  /** The limit for a request with all its retries. The default is 15,000. */
  timeoutMs?: number;
  /** In Node.js: a folder with ca.crt, and optionally client.crt, client.key and crl.pem. */
  tls?: string;
  /** A service key or a session token. */
  token?: string;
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
  /** Gets warnings about outages. The default is `console.warn`. */
  warn?: (message: string) => void;
  /** Replaces `process.env`. */
  environment?: Record<string, string | undefined>;
}

/** @internal */
export type Settings = ReturnType<typeof settingsOf>;

/** @internal */
export function settingsOf(options: ClientOptions, platform: Platform) {
  if (typeof options !== "object" || Array.isArray(options)) {
    throw new TypeError('the options must be an object, such as { servers: "http://127.0.0.1:8081" }');
  }
  checkOptions(options, "servers", "timeoutMs", "tls", "token", "user", "password", "keyspace", "cluster",
    "consistency", "maxStalenessMs", "readNearest", "zone", "warn", "environment");
  if (options.maxStalenessMs !== undefined && options.consistency !== "stale") {
    throw new TypeError('maxStalenessMs needs the consistency "stale"');
  }
  const variable = (name: string) => (options.environment ?? platform.environment)[`KVSTORE_${name}`] ?? "";
  function secret(name: string) {
    const path = variable(`${name}_FILE`);
    if (!path) return variable(name);
    const line = platform.readFile(path).replace(/^\ufeff/, "").split(/[\r\n]/).find((text) => text.trim());
    if (line && !line.includes("\ufffd")) return line;
    throw new TypeError(`KVSTORE_${name}_FILE: ${path} is empty or not UTF-8`);
  }
  if (options.token && options.user) throw new TypeError("give a token or a user, not both");
  const token = options.user ? "" : (options.token || secret("TOKEN")).trim();
  const user = token ? "" : options.user || variable("USER");
  const password = options.password || (user && secret("PASSWORD"));
  if (!user !== !password) throw new TypeError("a login needs both a user and a password");
  const { timeoutMs = 15_000, warn = (message) => console.warn(`kvstore: ${message}`) } = options;
  if (!(timeoutMs >= 1 && timeoutMs <= 86_400_000)) {
    throw new RangeError(`timeoutMs is ${timeoutMs}, but must be from 1 to 86400000`);
  }
  const tls = options.tls || variable("TLS");
  const servers = (String(options.servers ?? "") || variable("SERVER") || "127.0.0.1:8081").split(",")
    .map((address) => serverUrl(address.trim(), Boolean(tls), Boolean(token || user)));
  return {
    ...options, servers, timeoutMs, tls, user, password, warn,
    token: headerValue("the token", token),
    cluster: headerValue("the cluster's id", options.cluster || variable("CLUSTER")).toLowerCase(),
    keyspace: options.keyspace || variable("KEYSPACE"),
    zone: options.zone || variable("ZONE"),
  };
}

/** @internal */
export function headerValue(what: string, text: string): string {
  if (/[^!-~]/.test(text)) throw new TypeError(`${what} must consist of visible ASCII characters`);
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
