import type { Socket } from 'node:net';
import type { Clock } from '../../base/clock.ts';
import type { FailureLog } from '../../common/failure-log.ts';
import type { Prng } from '../../base/prng.ts';
import type { ReasonLog } from '../../base/reason-log.ts';
import type { PeerProcess } from './clone-check.ts';
import type { Address } from './tcp-sockets.ts';
import type { TransportHandler } from './transport.ts';

/** Cumulative counters for metrics. */
export interface TransportCounters {
  bytesSent: number;
  bytesReceived: number;
  messagesSent: number;
  messagesReceived: number;
  /** Messages dropped because the member is not connected. */
  messagesDroppedUnconnected: number;
  /** Messages dropped because the send queue is full. */
  messagesDroppedFull: number;
  /** Incoming connections that closed without a valid kvraft hello. */
  strangers: number;
  /** Peer connections closed because of a protocol error. */
  protocolErrors: number;
}

export const newCounters = (): TransportCounters => ({
  bytesSent: 0,
  bytesReceived: 0,
  messagesSent: 0,
  messagesReceived: 0,
  messagesDroppedUnconnected: 0,
  messagesDroppedFull: 0,
  strangers: 0,
  protocolErrors: 0,
});

/** The dependencies shared by the parts of a transport. */
export interface TcpContext {
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger: FailureLog;
  readonly reasons: ReasonLog;
  readonly counters: TransportCounters;
  readonly process: PeerProcess;
  readonly handler: TransportHandler;
  /** Starts connecting and returns the socket. `isUnbuffered` prepares it for `FramedSocket.sendUnbuffered`. */
  readonly dial: (address: Address, isUnbuffered: boolean) => Socket;
  /** The servers that have acknowledged entries or snapshot chunks since the last tick. */
  readonly acknowledgers: Set<number>;
  /** Whether the server id is in the configuration. */
  readonly knows: (serverId: number) => boolean;
}
