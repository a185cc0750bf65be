import type { EventEmitter } from 'node:events';
import type { KvraftError } from '../common/errors.ts';
import type { Logger } from '../base/logger.ts';
import type { ServerAddress } from './address.ts';

/** A server that a client is connected to. */
export interface ConnectedServer extends ServerAddress {
  readonly id: number;
}

/** The events that a client emits about its connection. */
export interface ClientEvents {
  /** The client has connected, and now sends its calls to this server. */
  connect: [server: ConnectedServer];
  /** The connection was lost. Calls wait while the client reconnects. */
  disconnect: [error: KvraftError];
  /**
   * The leader has changed, or is unknown (`null`). The client notices this only while calls or watches are in flight.
   */
  leader: [id: number | null];
  /** A server was unreachable or returned a temporary error, and the client is retrying. */
  retry: [error: KvraftError];
}

/** Emits a client event. Listeners run asynchronously. */
export type EmitEvent = <Name extends keyof ClientEvents>(name: Name, ...what: ClientEvents[Name]) => void;

export function logEvents(client: EventEmitter<ClientEvents>, logger: Logger): void {
  client.on('connect', (server) => logger.info({ server }, 'connected'));
  client.on('disconnect', ({ message }) => logger.warn({ reason: message }, 'disconnected'));
  client.on('leader', (leaderId) => logger.info({ leaderId }, 'leader changed'));
  client.on('retry', ({ code, message }) => logger.debug({ code, reason: message }, 'retrying'));
}
