// A throwaway node for tests in Node.js.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { Client } from "./node.js";

/** A running node with its own store. */
export interface TestNode {
  /** The address of its HTTP API. */
  url: string;
  /** A client that ignores the environment. */
  client: Client;
  /** Ends the client and the node, and removes the data. */
  stop(): Promise<void>;
}

async function freePorts(): Promise<number[]> {
  const servers = [createServer(), createServer()];
  await Promise.all(servers.map((server) => once(server.listen(0, "127.0.0.1"), "listening")));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return ports;
}

/** Runs kvstore-server from the PATH with an empty store. */
export async function startNode(): Promise<TestNode> {
  const folder = await mkdtemp(join(tmpdir(), "kvstore-")), [http, raft] = await freePorts();
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("KVSTORE_")));
  const node = spawn("kvstore-server", ["--bootstrap", "--node-id=test", `--data-dir=${join(folder, "data")}`,
    `--http-port=${http}`, `--bind-address=127.0.0.1:${raft}`], { env, stdio: ["ignore", "ignore", "pipe"] });
  const url = `http://127.0.0.1:${http}`, client = new Client({ servers: url, environment: {} });
  let log = "";
  node.stderr.on("data", (text) => (log = (log + text).slice(-8192)));
  const exited = once(node, "close")
    .catch(({ message }) => (log = `${message}: install it, or add build/bin to the PATH`))
    .then(() => client.close());
  async function stop() {
    node.kill("SIGKILL");
    await exited;
    await rm(folder, { recursive: true, force: true });
  }
  await client.count("").catch(async (cause) => {
    await stop();
    throw new Error(`kvstore-server did not start:\n${log}`, { cause });
  });
  return { url, client, stop };
}
