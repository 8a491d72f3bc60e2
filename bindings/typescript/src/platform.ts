// What differs between Node.js and browsers.
import type { Settings, SettingsSource } from "./options.js";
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
  text(onProgress: (length: number) => void): Promise<string>;
  pieces(): AsyncIterator<Uint8Array>;
}

export interface Exchange {
  /** Fails with a KvstoreError if no other attempt would help. */
  reply: Promise<Reply>;
  mayHaveBeenSent: boolean;
  /** The platform may have sent the request again after losing a response. */
  mayRepeat?: boolean;
  /** It has failed while the process could open no further file. */
  lackedDescriptor?: boolean;
  /** Also closes its connection, if possible. */
  abort(): void;
  /** Closes the idle connections to its server, except those on which another node has responded since. */
  distrust?(since: number): void;
}

export interface Transport {
  send(request: Request): Exchange;
  close(): void;
}

export interface Platform extends SettingsSource {
  /** Identifies this program as the holder of a lock. */
  identity(): string;
  randomId(): string;
  connect(settings: Settings): Transport;
}
