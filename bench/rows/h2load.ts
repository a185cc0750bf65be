import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:http2';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { whyWithout } from '#test/support/programs.js';
import { programPath } from '../systems/programs.ts';
import type { System } from '../systems/system.ts';
import { field } from '../wires/protobuf.ts';
import { KEYS_MAX, keyText } from '../wires/wire.ts';
import type { LoadShape } from './load-rows.ts';
import { leaderPort, measureClient, runProgram, type ClientRun } from './outside-client.ts';
import type { Effort } from './row.ts';
import type { Sample } from './sample.ts';
import { standard } from './standard.ts';

const GRPC_HEAD_BYTES = 5;
const GRPC_HEADERS = { 'content-type': 'application/grpc', te: 'trailers' };

/** A request of etcd's KV service. h2load can send only one body, so all requests of a load are the same. */
export interface EtcdRequest {
  readonly method: 'Put' | 'Range';
  readonly message: Buffer;
}

/** h2load writes a key that the ledger does not track, and reads a key that exists. */
const requests = {
  write: {
    method: 'Put',
    message: Buffer.concat([
      field(1, Buffer.from(keyText(KEYS_MAX - 1))),
      field(2, randomBytes(standard.valueBytes)),
    ]),
  },
  read: { method: 'Range', message: field(1, Buffer.from(keyText(0))) },
} satisfies Record<string, EtcdRequest>;

/** h2load cannot mix reads and writes. */
export type H2loadShape = LoadShape & { readonly work: keyof typeof requests };

export const whyNoH2load = (): string | false => whyWithout('h2load');

const pathOf = ({ method }: EtcdRequest): string => `/etcdserverpb.KV/${method}`;

function bodyOf({ message }: EtcdRequest): Buffer {
  const head = Buffer.alloc(GRPC_HEAD_BYTES);
  head.writeUInt32BE(message.length, 1);
  return Buffer.concat([head, message]);
}

/** Sends one request to the leader, and returns the response's message. */
export async function callOnce(system: System, request: EtcdRequest): Promise<Buffer> {
  const session = connect(`http://127.0.0.1:${await leaderPort(system)}`);
  try {
    await once(session, 'connect');
    // The stream reports the same error.
    session.on('error', () => undefined);
    const stream = session.request({ ':method': 'POST', ':path': pathOf(request), ...GRPC_HEADERS });
    stream.end(bodyOf(request));
    const body = await buffer(stream);
    if (body.length === 0) throw new Error(`${request.method} failed`);
    return body.subarray(GRPC_HEAD_BYTES);
  } finally {
    session.destroy();
  }
}

/**
 * Parses h2load's summary, and throws if a request failed. h2load counts a gRPC error as a success, because it has
 * the HTTP status 200. But an error has no message, so it shows as missing bytes.
 */
export function parseH2load(output: string, messageBytes: number): ClientRun {
  const numberIn = (pattern: RegExp): number => Number(pattern.exec(output)?.[1]);
  const operations = numberIn(/(\d+) succeeded, 0 failed, 0 errored, 0 timeout/);
  if (!(operations > 0)) throw new Error(`h2load failed: ${output.slice(-800)}`);
  const messages = Math.floor(numberIn(/\((\d+)\) data/) / (GRPC_HEAD_BYTES + messageBytes));
  if (!(messages >= operations))
    throw new Error(`${operations - messages} of ${operations} requests got a gRPC error`);
  return { operations, perSecond: numberIn(/finished in [^,]*, ([\d.]+) req\/s/) };
}

/** Repeats a request with h2load for a time or a number of requests, and measures the servers meanwhile. */
export async function measureRequest(
  system: System,
  request: EtcdRequest,
  { connections, depth }: Pick<LoadShape, 'connections' | 'depth'>,
  length: { readonly ms: number } | { readonly requests: number },
): Promise<Sample> {
  const file = join(system.folder, 'request.grpc');
  writeFileSync(file, bodyOf(request));
  // Later responses are at least as long, because revisions only grow.
  const messageBytes = (await callOnce(system, request)).length;
  const values = await measureClient(system, async (port) => {
    const args = [
      ...['-c', String(connections), '-m', String(depth), '-d', file],
      ...('ms' in length ? ['-D', `${Math.ceil(length.ms)}ms`] : ['-n', String(length.requests)]),
      ...Object.entries(GRPC_HEADERS).flatMap(([name, text]) => ['-H', `${name}: ${text}`]),
      `http://127.0.0.1:${port}${pathOf(request)}`,
    ];
    const output = await runProgram(programPath('h2load'), args, 'ms' in length ? length.ms : 0);
    return parseH2load(output, messageBytes);
  });
  return { values };
}

/** Measures Puts or Ranges of one key after a warm-up. */
export async function measureH2load(
  system: System,
  shape: H2loadShape,
  { measureMs, warmUpMs }: Effort,
): Promise<Sample> {
  const request = requests[shape.work];
  await measureRequest(system, request, shape, { ms: warmUpMs });
  return measureRequest(system, request, shape, { ms: shape.work === 'read' ? measureMs / 3 : measureMs });
}
