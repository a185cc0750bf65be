import type { RpcServerAddress } from '../../../api/rpc/rpc-handshake.ts';
import type { KvraftError } from '../../../common/errors.ts';
import type { Permissions } from '../../../state/access/permissions.ts';
import type { AccessRequest } from '../requests.ts';
import type { Login } from './login.ts';

/** What a `redis.conf` means for the RPC and HTTP clients at its addresses (docs/adr/0093-commands-at-a-redis-port.md). */
export interface RedisRules {
  /** Whether a client that has not logged in is the user `default`. */
  readonly isDefaultOpen: boolean;
  /** Empty unless the server refuses data commands. Any client can see it, so it has no details. */
  readonly whyUnavailable: string;
  /** The addresses at which such a client reaches the servers. */
  readonly servers: readonly RpcServerAddress[];
  /** False if this server's own configuration does not have the password. */
  admitsLogin(user: string, password: string): boolean;
  /** Whether this server's configuration has the password, and the cluster may be about to get it. */
  awaitsPassword(user: string, password: string): boolean;
  /** The error with which protected mode refuses a client at this address, or null. */
  protectedModeRefusal(address: string): KvraftError | null;
  /** The part of a user's permissions that applies here. */
  permissionsOf(login: Login): Permissions;
  /** Why the user gets at most the status and the metrics, or null. */
  limitOf(login: Login): KvraftError | null;
  /** Null if only the permissions decide about the request. */
  refusalOf(login: Login, request: AccessRequest): KvraftError | null;
}
