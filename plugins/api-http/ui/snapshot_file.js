// Joins the snapshots of all keyspaces into one file. tools/backup/README.md has the format.

const SETTINGS = ["keys_max", "bytes_max", "history_keep", "history_keep_revisions",
  "history_keep_ms", "history_bytes_max"];
const HEADER_START_BYTES = 16; // the magic, the format, and the size of the header's body

function crc32c(bytes) {
  let crc = ~0;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  }
  return ~crc >>> 0;
}

const readU32 = async (blob, offset) =>
  new DataView(await blob.slice(offset, offset + 4).arrayBuffer()).getUint32(0, true);

// The checksum of a snapshot's header identifies it.
const fingerprintOf = async (blob) =>
  readU32(blob, HEADER_START_BYTES + await readU32(blob, HEADER_START_BYTES - 4));

/** Converts an element of GET /keyspaces to an entry of the manifest. */
export function manifestEntry(keyspace) {
  const { name, cluster_id } = keyspace;
  if (name === "default") return { name, cluster_id, settings: {} };
  const staying = keyspace.replicas.filter(({ state }) => state !== "leaving").length;
  const replicas = keyspace.grows ? 0 : keyspace.replicas_wanted ?? staying;
  const others = Object.fromEntries(SETTINGS.map((setting) => [setting, keyspace[setting]]));
  return { name, cluster_id, settings: { replicas, ...others } };
}

/** `parts` has a Blob for each entry, or null if that keyspace could not be read. */
export async function joinSnapshots(entries, parts) {
  const keyspaces = await Promise.all(parts.map(async (part, index) => (
    { ...entries[index], bytes: part?.size ?? 0, fingerprint: part ? await fingerprintOf(part) : 0 }
  )));
  const line = new TextEncoder().encode(JSON.stringify({ format: 1, keyspaces }));
  const manifest = new Blob([line, `\n${crc32c(line).toString(16).padStart(8, "0")}\n`]);
  const size = new DataView(new ArrayBuffer(4));
  size.setUint32(0, manifest.size, true);
  return new Blob(["KVSCLST\n", ...parts.filter(Boolean), manifest, size]);
}
