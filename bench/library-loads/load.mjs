// The load of the libraries for Node.js.
import { randomBytes } from "node:crypto";

const [store, port, workers, seconds] = process.argv.slice(2);
const isOwn = store === "kvstore", address = `127.0.0.1:${port}`, value = randomBytes(1024);
const { Client, Etcd3 } = await import(isOwn ? "kvstore-client" : "etcd3");
const client = isOwn ? new Client({ servers: address }) : new Etcd3({ hosts: address });

/** @type {Record<string, (key: string) => Promise<unknown>>} */
const calls = {
  put: (key) => (isOwn ? client.put(key, value) : client.put(key).value(value).exec()),
  get: (key) => (isOwn ? client.get(key) : client.get(key).buffer()),
};

for (const [number, call] of ["put", "put", "get"].entries()) {
  const cpu = process.cpuUsage(), end = performance.now() + 1000 * (number ? Number(seconds) : 1);
  let count = 0;
  await Promise.all(Array.from({ length: Number(workers) }, async (_, worker) => {
    for (; performance.now() < end; count++) await calls[call](`bench/${worker}`);
  }));
  const { user, system } = process.cpuUsage(cpu);
  if (number) console.log(`${call} ${count} ${(user + system) / 1e6}`);
}
client.close();
