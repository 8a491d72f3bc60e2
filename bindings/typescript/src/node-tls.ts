import { existsSync, readFileSync } from "node:fs";
import { resolve } from "node:path";
import { createSecureContext, type SecureContext } from "node:tls";

import { pathOf } from "./node-path.js";
import type { Settings } from "./options.js";

const TLS_RELOAD_MS = 1000;

/** @internal */
export function contextsOf({ tls, tlsContext }: Settings): () => SecureContext | undefined {
  if (tls) return tlsContexts(pathOf(tls));
  const context = !tlsContext || "context" in tlsContext ? tlsContext : createSecureContext(tlsContext);
  return () => context;
}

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
    throw new TypeError(`cannot use the TLS folder ${folder}: ${(error as Error).message}`, { cause: error });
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
