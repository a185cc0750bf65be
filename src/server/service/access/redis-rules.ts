import type { RpcServerAddress } from '../../../api/rpc/rpc-handshake.ts';
import type { KvraftError } from '../../../common/errors.ts';
import type { Permissions } from '../../../state/access/permissions.ts';
import type { Peer } from './peer.ts';

/** What a `redis.conf` means for the RPC and HTTP clients at its addresses (docs/adr/0093-commands-at-a-redis-port.md). */
export interface RedisRules {
  /** Whether a client that has not logged in is the user `default`. */
  readonly isDefaultOpen: boolean;
  /** Why the server refuses data commands, or empty. */
  readonly whyUnavailable: string;
  /** The addresses at which such a client reaches the servers. */
  readonly servers: readonly RpcServerAddress[];
  /** False if this server's own configuration does not have the password. */
  admitsLogin(user: string, password: string): boolean;
  /** Whether this server's configuration has the password, whatever the cluster has. */
  declares(user: string, password: string): boolean;
  /** The error with which protected mode refuses a client, or null. */
  protectedModeRefusal(peer: Peer): KvraftError | null;
  /** The part of a user's permissions that applies here. */
  permissionsOf(user: string): Permissions | null;
  /** Why the user cannot read the status and the metrics, or without `isForStatus`, do anything else. Null if the permissions decide. */
  denialOf(user: string, isForStatus: boolean): KvraftError | null;
}
