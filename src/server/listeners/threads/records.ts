import type { OutgoingHttpHeaders } from 'node:http';
import type { Peer } from '../../service/access/peer.ts';
import type { ClientPortOptions } from '../client-port.ts';
import type { HttpHead } from '../http1/http1-request.ts';

/*
 * The records that a client thread and the serving thread exchange through a ring (byte-ring.ts). Each
 * carries the number of its connection or port. On an HTTP/1.1 connection, the records about bytes refer to
 * the bodies of the latest request and its response.
 */

/** Record kinds sent by a client thread. */
export const fromClients = {
  /** A client has connected. The payload is `Opened` as JSON. */
  opened: 1,
  /** Input from the client. */
  data: 2,
  /** The client has half-closed. */
  ended: 3,
  /** The connection has closed. This is its last record. */
  closed: 4,
  /** More output was flushed. The payload is the 32-bit byte count. */
  taken: 5,
  /** A TLS handshake has started. It has its own number. */
  handshake: 6,
  /** The handshake has finished, successfully or not. */
  handshakeDone: 7,
  /** The result of `listen`. The payload is `Listening` as JSON. */
  listening: 8,
  /** The port and all its connections are closed. */
  portClosed: 9,
  /** The payload is `LogLine` as JSON. */
  log: 10,
  /** An HTTP/1.1 request. The payload is `HttpHead` as JSON. */
  request: 11,
  /** The response was flushed, or the client has disconnected. */
  requestClosed: 12,
} as const;

/** Record kinds sent to a client thread. */
export const toClients = {
  /** Output for the client. */
  data: 1,
  pause: 2,
  resume: 3,
  /** Closes the connection after flushing its output. */
  end: 4,
  /** Aborts a connection or a handshake. */
  destroy: 5,
  /** The payload is `Listen` as JSON. */
  listen: 6,
  closePort: 7,
  /** Asks for the large body of an HTTP/1.1 request. */
  receive: 8,
  /** A complete response (`encodeAnswer`). A large body is sent before it, as `data`. */
  answer: 9,
  /** The head of a streaming response (`encodeAnswer`). */
  begin: 10,
  /** The end of a streaming response. */
  finish: 11,
  /** See `Http1Request.takesLong`. */
  takesLong: 12,
  /** The connection has taken another `CONSUMED_BYTES` of input. */
  consumed: 13,
} as const;

/**
 * Flushed bytes are reported only once they reach this size, so that a typical reply needs no acknowledgment.
 * Fewer bytes count as flushed.
 */
export const REPORTED_BYTES_MIN = 1_024;

/**
 * A client thread stops reading a socket when this much of its input has not been reported as consumed. A pause arrives too late to
 * keep megabytes out of the serving thread. HTTP/1.1 bodies are exempt, because they are counted as they arrive.
 */
export const UNCONSUMED_BYTES_MAX = 256 * 1_024;
export const CONSUMED_BYTES = UNCONSUMED_BYTES_MAX / 2;

/**
 * A request body up to this size is forwarded unasked, and a response body up to this size shares a record
 * with its head.
 */
export const SHORT_BODY_BYTES_MAX = 8 * 1_024;

export interface Opened {
  readonly port: number;
  readonly peer: Peer;
}

export interface Listen extends ClientPortOptions {
  /** True if other threads bind their own sockets to the port. */
  readonly reusesPort: boolean;
  /** The sockets of another thread that this thread must share. If absent, the thread binds its own. */
  readonly descriptors?: readonly number[] | undefined;
}

export interface Listening {
  readonly port: number;
  /** The descriptors of the listening sockets. */
  readonly descriptors: readonly number[];
  /** Absent on success. */
  readonly error?: { readonly message: string; readonly retryable: boolean };
}

export interface LogLine {
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  readonly fields: object;
  readonly message: string;
}

export const encode = (value: Opened | Listen | Listening | LogLine | HttpHead): Buffer =>
  Buffer.from(JSON.stringify(value));
export const decode = (payload: Buffer): unknown => JSON.parse(payload.toString());

interface RelayedResponse {
  readonly status: number;
  readonly fields: OutgoingHttpHeaders;
  readonly body: Uint8Array;
}

/** Encodes a response as one JSON line with the status and headers, followed by the body. */
export function encodeAnswer({
  status,
  fields,
  body,
}: Omit<RelayedResponse, 'body'> & Partial<RelayedResponse>): Buffer {
  const line = `${JSON.stringify([status, fields])}\n`;
  const payload = Buffer.allocUnsafe(Buffer.byteLength(line) + (body?.length ?? 0));
  const lineBytes = payload.write(line);
  if (body !== undefined) payload.set(body, lineBytes);
  return payload;
}

export function decodeAnswer(payload: Buffer): RelayedResponse {
  const lineEnd = payload.indexOf(0x0a);
  const [status, fields] = JSON.parse(payload.toString('utf8', 0, lineEnd)) as [number, OutgoingHttpHeaders];
  return { status, fields, body: payload.subarray(lineEnd + 1) };
}
