// What differs between Node.js and browsers.
import type { Source } from "./types.js";

export interface Request {
  method: string;
  server: string;
  target: string;
  headers: Record<string, string>;
  body?: Uint8Array | Source;
}

export interface Reply {
  status: number;
  header(lowerCaseName: string): string | undefined;
  text(): Promise<string>;
  pieces(): AsyncIterator<Uint8Array>;
}

export interface Exchange {
  /** Fails with a KvstoreError if no other attempt would help. */
  reply: Promise<Reply>;
  mayHaveBeenSent: boolean;
  /** The platform may have sent the request again after losing a response. */
  mayRepeat?: boolean;
  abort(reason: Error): void;
}

export interface Transport {
  send(request: Request): Exchange;
  close(): void;
}

export interface Platform {
  environment: Record<string, string | undefined>;
  /** Identifies this program as the holder of a lock. */
  identity(): string;
  randomId(): string;
  readFile(path: string): string;
  connect(tlsFolder: string): Transport;
}
