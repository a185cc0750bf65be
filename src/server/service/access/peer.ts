import type { Guard } from '../../../common/guard.ts';
import type { RedisRules } from './redis-rules.ts';

/** The remote end of a connection. */
export interface Peer {
  /** Empty if the peer has no network address. */
  readonly address: string;
  /** The remote TCP port, if there is one. */
  readonly port?: number;
  /** The address of this server that the peer has connected to, if there is one. */
  readonly localAddress?: string | undefined;
  /** The common name of the client certificate, or null if there is no trusted certificate. */
  readonly certificate: string | null;
  /** Set if the connection uses TLS. */
  readonly isEncrypted?: true;
  /** Set at the TLS port that an adopted server has kept from its `redis.conf`. */
  readonly isLegacyPort?: true;
  /** Set for a client of RPC or HTTP at the addresses of a `redis.conf`. */
  readonly redisRules?: RedisRules;
  /** Set for the program that embeds the server. It has all permissions unless it logs in as a user. */
  readonly isOwner?: true;
  /** The connection's guard; absent if exceptions are not caught. */
  readonly guard?: Guard;
}

export const UNKNOWN_PEER: Peer = { address: '', certificate: null };
