import type { Prng } from '#dist/base/prng.js';

/** How clients reach the servers, which all listen on 127.0.0.1. */
export interface KvClientsOptions {
  readonly servers: readonly number[];
  readonly portOf: (server: number) => number;
  readonly prng: Prng;
}

/** A scenario's client, which retries across servers until it gets a result. */
export interface KvClient {
  /** Resolves when the token has been appended exactly once, despite any lost messages. */
  append(key: string, token: string): Promise<void>;
  get(key: string): Promise<string>;
  close(): void;
}

/** The operations that scenarios need, so that each scenario can run over any client protocol. */
export interface KvClients {
  /** Creates empty keys before the first append. */
  prepare(keys: readonly string[]): Promise<void>;
  open(name: string): KvClient;
  /** Makes one attempt on one server, and returns whether it was acknowledged. */
  tryAppend(server: number, key: string, token: string): Promise<boolean>;
  /** Makes one attempt on one server, and returns null unless it gets a value. */
  tryGet(server: number, key: string): Promise<string | null>;
  /** Throws unless the combined history of all clients is linearizable. */
  check(): void;
}
