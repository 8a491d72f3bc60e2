// The HTTP client. This is the only module that calls fetch() or sees the token.

import { queryString } from "./bytes.js";
import { redraw } from "./dom.js";
import { withStorage } from "./settings.js";
import { sleep } from "./tasks.js";

const WRITE_ATTEMPTS = 4;
const SILENCE_MS = 10_000;
let finishLogin;

/** From the address, as in /ui/?keyspace=events. Null selects that of the port. */
export const keyspace = new URLSearchParams(location.search).get("keyspace");

// A session token lasts as long as the tab. Each keyspace and each path of a proxy has its own.
const TOKEN_NAME = `kvstore.token ${apiUrl("")}`;
const inTab = (use) => withStorage(use, "sessionStorage");
const forgetToken = () => inTab((storage) => storage.removeItem(TOKEN_NAME));
let token = inTab((storage) => storage.getItem(TOKEN_NAME));

/** `pending` is a promise while the user must log in. `hasToken` stays true after expiry. */
export const login = { pending: null, hasToken: Boolean(token) };

/** Has the fields of the API's error document. The code "offline" means no response. */
export class ApiError extends Error {
  constructor(fields, status = 0) {
    super(fields.message);
    Object.assign(this, fields, { status });
  }
}

export function apiUrl(path, query = {}, name = keyspace) {
  const prefix = name ? `/keyspaces/${encodeURIComponent(name)}` : "";
  return new URL(`../api/v1${prefix}${path}${queryString(query)}`, document.baseURI).href;
}

// Lease ids have 63 bits, which a JavaScript number would round.
export const parseJson = (text) => JSON.parse(text.replace(/"(lease|id)":(\d+)/g, '"$1":"$2"'));

const offline = () => new ApiError({ code: "offline", retryable: true });

async function exchange(method, path, options, bearer) {
  const { query, json, signal, patienceMs = 40_000 } = options;
  const headers = { ...options.headers };
  if (bearer) headers.Authorization = `Bearer ${bearer}`;
  if (json) headers["Content-Type"] = "application/json";
  if (signal) headers["X-Kvstore-Background"] = "true"; // keeps our polling out of the charts
  const body = json ? JSON.stringify(json) : options.body;
  const controller = new AbortController();
  const timer = setTimeout(() => controller.abort(), patienceMs);
  signal?.throwIfAborted();
  signal?.addEventListener("abort", () => controller.abort());
  const init = { method, headers, body, signal: controller.signal, cache: "no-store" };
  const response = await fetch(apiUrl(path, query, options.keyspace), init).catch(() => null);
  clearTimeout(timer);
  if (!response) throw offline();
  if (response.ok) return response;
  const failure = await response.json().catch(() => null); // a proxy may send a web page
  throw new ApiError(failure?.error ?? { message: `HTTP ${response.status}` }, response.status);
}

/**
 * Returns the Response, or throws ApiError. If the user must log in, a GET waits for that.
 * Other requests fail, so that nothing is written later under a different name.
 */
export async function send(method, path, options = {}) {
  for (;;) {
    if (method === "GET") await login.pending;
    const bearer = token;
    try {
      return await exchange(method, path, options, bearer);
    } catch (error) {
      if (error.status !== 401) throw error;
      if (bearer === token) {
        forgetToken();
        login.pending ??= new Promise((resolve) => (finishLogin = resolve));
      }
      redraw();
      if (method !== "GET") throw error;
    }
  }
}

/** Returns the Response of another keyspace. Logs in there if it is separate. */
export async function readFromKeyspace(name, path, options, { user, password }) {
  const read = (bearer) => exchange("GET", path, { ...options, keyspace: name }, bearer);
  return read().catch(async (error) => {
    if (error.status !== 401 || !password) throw error;
    const json = { user, password };
    const session = await exchange("POST", "/auth/login", { json, keyspace: name });
    return read((await session.json()).token);
  });
}

export async function request(method, path, options) {
  try {
    const response = await send(method, path, options);
    return parseJson(await response.text().catch(() => Promise.reject(offline())));
  } catch (error) {
    if (method !== "GET") error.committed ??= "unknown";
    throw error;
  }
}

export const get = (path, query, options) => request("GET", path, { query, ...options });

/** Writes keys. All attempts have the same Idempotency-Key, so the write takes effect once. */
export async function write(method, path, options) {
  const id = crypto.getRandomValues(new Uint32Array(4)).join("-");
  const headers = { ...options.headers, "Idempotency-Key": id };
  for (let attempt = 1, isUnknown; ; attempt++) {
    try {
      return await request(method, path, { ...options, headers });
    } catch (error) {
      isUnknown ||= error.committed !== "no"; // a later refusal undoes nothing
      if (isUnknown) error.committed = "unknown";
      if (!error.retryable || attempt === WRITE_ATTEMPTS) throw error;
      await sleep(attempt * 500);
    }
  }
}

/** Yields the lines of a stream with heartbeats, in batches. Ends only by throwing. */
export async function* readLines(path, query, signal) {
  const headers = { Accept: "application/x-ndjson" };
  const response = await send("GET", path, { query, headers, signal });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const timer = setTimeout(() => reader.cancel(), SILENCE_MS);
    const { value } = await reader.read().catch(() => ({}));
    clearTimeout(timer);
    if (value === undefined) throw offline();
    const lines = (rest + value).split("\n");
    rest = lines.pop();
    yield lines.map(parseJson);
  }
}

export async function logIn({ user, password, serviceKey }) {
  if (serviceKey) {
    await exchange("GET", "/auth", {}, serviceKey);
    token = serviceKey; // it may never expire, so it stays out of the browser's storage
  } else {
    const response = await exchange("POST", "/auth/login", { json: { user, password } });
    token = (await response.json()).token;
    inTab((storage) => storage.setItem(TOKEN_NAME, token));
  }
  Object.assign(login, { pending: null, hasToken: true });
  finishLogin();
}

export function logOut() {
  forgetToken();
  location.reload();
}

/** Returns the text of one of the console's own files. */
export async function ownFile(name) {
  const response = await fetch(name).catch(() => null);
  if (!response) throw offline();
  if (!response.ok) throw new Error(`${name}: HTTP ${response.status}`);
  return response.text();
}
