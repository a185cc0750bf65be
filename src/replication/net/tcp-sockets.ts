/** The sockets between servers. */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { messageOf, type KvraftError } from '../../common/errors.ts';
import { hostOptions } from '../../common/host-options.ts';
import type { Tls } from '../../common/tls/tls.ts';
import { outgoingTls } from '../../common/tls/tls-mode.ts';
import type { ClusterSecret } from './cluster-secret.ts';

const KEEP_ALIVE_MS = 10_000;

/** The options for all sockets between servers. */
export const socketOptions = { noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS };

/** The credentials with which cluster members authenticate each other. */
export interface ClusterKeys {
  /** Null if TLS is disabled. */
  readonly tls: Tls | null;
  /** Null if no cluster secret is configured. */
  readonly secret: ClusterSecret | null;
  /** Replaces `tls` for connections to the Redis ports of other servers. */
  readonly replicationTls?: Tls | undefined;
  /** Replaces TCP for administrative requests, in the simulator. */
  readonly network?:
    | ((address: Address, request: unknown, timeoutMs: number) => Promise<unknown>)
    | undefined;
}

export interface Address extends Partial<Pick<ClusterKeys, 'tls' | 'secret' | 'network'>> {
  readonly host: string;
  readonly port: number;
}

/** Watches the new socket of a request, and calls `giveUp` to reject the request early if the server sends nothing. */
export type Impatience = (socket: Socket, giveUp: (reason: KvraftError) => void) => void;

export const addressText = ({ host, port }: Address): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;

export function dial({ host, port, tls = null }: Address, isUnbuffered = false): Socket {
  const options = { host, port, ...socketOptions, ...hostOptions };
  return outgoingTls(tls)?.connect(options, isUnbuffered) ?? connect(options);
}

export function openServer(onSocket: (socket: Socket) => void): Server {
  return createServer(socketOptions, onSocket);
}

/** Describes why a connection closed. */
export const faultText = (error: Error | null): string =>
  error === null ? 'connection closed by the peer' : messageOf(error);

export const CLOSED_AT_HELLO =
  'connection closed without a response: the server is still starting, or only one end uses TLS (compare tls and tls.mode)';

/** Describes why a connection closed before its hello was answered. */
export const unansweredText = (error: Error | null): string =>
  error === null ? CLOSED_AT_HELLO : faultText(error);

/** Whether every address of the host refused the connection (`ECONNREFUSED`). */
export function isRefusedByMachine(error: Error): boolean {
  const errors: readonly unknown[] = error instanceof AggregateError ? error.errors : [error];
  return errors.every((each) => each instanceof Error && 'code' in each && each.code === 'ECONNREFUSED');
}
