import type { OutgoingHttpHeaders } from 'node:http';
import type { Peer } from '../../service/access/peer.ts';
import type { ClientPortOptions } from '../client-port.ts';
import type { HttpHead } from '../http1/http1-request.ts';

/*
 * What a thread for clients and the serving thread tell one another: records of a ring (byte-ring.ts). Each has the number of the
 * connection, or of the port, that it is about. Of a connection that speaks HTTP/1.1, what is said about bytes holds for the bodies of
 * its last request and of the answer.
 */

/** From a thread for clients. */
export const fromClients = {
  /** Somebody has connected: `Opened`, in JSON. */
  opened: 1,
  /** Bytes of the client. */
  data: 2,
  /** The client sends nothing more. */
  ended: 3,
  /** The connection is no more: the last word about it. */
  closed: 4,
  /** The network has taken so many more bytes: a number of 32 bits. */
  taken: 5,
  /** Somebody has begun a TLS handshake. It has a number of its own. */
  handshake: 6,
  /** That handshake is over, whatever came of it. */
  shaken: 7,
  /** The thread listens at the port, or says why not: `Listening`, in JSON. */
  listening: 8,
  /** The port is closed, and all its connections are. */
  portClosed: 9,
  /** `LogLine`, in JSON. */
  log: 10,
  /** A request by HTTP/1.1: `HttpHead`, in JSON. */
  request: 11,
  /** Its answer has left, or its client is gone. */
  requestClosed: 12,
} as const;

/** To a thread for clients. */
export const toClients = {
  /** Bytes for the client. */
  data: 1,
  pause: 2,
  resume: 3,
  /** The connection ends when everything is sent. */
  end: 4,
  /** Of a connection or of a handshake. */
  destroy: 5,
  /** `Listen`, in JSON. */
  listen: 6,
  closePort: 7,
  /** The long body of a request by HTTP/1.1 is wanted. */
  receive: 8,
  /** The whole answer to it: `encodeAnswer`. A long body comes before, as `data`. */
  answer: 9,
  /** The head of an answer that goes on, likewise. */
  begin: 10,
  /** The end of that. */
  finish: 11,
  /** See `Http1Request.takesLong`. */
  takesLong: 12,
} as const;

/**
 * What the network has taken is told when it is as much as this: an answer of usual length costs no message back. Less than that counts
 * as taken.
 */
export const TOLD_BYTES_MIN = 1_024;

/** The body of a request up to this length comes unasked, and that of an answer goes in one record with its head. */
export const SHORT_BODY_BYTES_MAX = 8 * 1_024;

export interface Opened {
  readonly port: number;
  readonly peer: Peer;
}

export interface Listen extends ClientPortOptions {
  /** Other threads have sockets of their own at the port. */
  readonly reusesPort: boolean;
  /** Of the sockets at which another thread listens, and this one is to; absent: it makes its own. */
  readonly descriptors?: readonly number[] | undefined;
}

export interface Listening {
  readonly port: number;
  /** Of its sockets. */
  readonly descriptors: readonly number[];
  /** Absent: it listens. */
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

interface Answer {
  readonly status: number;
  readonly fields: OutgoingHttpHeaders;
  readonly body: Uint8Array;
}

/** A line of JSON with the status and the fields, and the body behind it. */
export function encodeAnswer({ status, fields, body }: Omit<Answer, 'body'> & Partial<Answer>): Buffer {
  const line = `${JSON.stringify([status, fields])}\n`;
  const payload = Buffer.allocUnsafe(Buffer.byteLength(line) + (body?.length ?? 0));
  const lineBytes = payload.write(line);
  if (body !== undefined) payload.set(body, lineBytes);
  return payload;
}

export function decodeAnswer(payload: Buffer): Answer {
  const lineEnd = payload.indexOf(0x0a);
  const [status, fields] = JSON.parse(payload.toString('utf8', 0, lineEnd)) as [number, OutgoingHttpHeaders];
  return { status, fields, body: payload.subarray(lineEnd + 1) };
}
