import type { Prng } from '#dist/base/prng.js';
import type { ExchangeOptions, FuzzedServer } from './fuzzed-server.ts';

/** One route, method or command. */
export interface Target {
  readonly name: string;
  /** Generates one request, before the first `await`, and sends it. */
  send(prng: Prng, server: FuzzedServer): Promise<Result>;
}

export interface Result {
  readonly request: Buffer;
  readonly response: string;
  readonly isInternalError: boolean;
}

/** How long a request that may wait for ever is left open. */
export const WAIT_MS = 100;
export const leftOpen: ExchangeOptions = { isComplete: () => false, waitMs: WAIT_MS };

/** Most requests come from root, because others are refused before their handler runs. The wrong token is well-formed, or it would be hashed as a password. */
export const tokenFor = (prng: Prng, { token }: FuzzedServer): string =>
  prng.chance(0.92) ? token : `${token.slice(0, -4)}AAAA`;
