import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { outputOf } from '../systems/server-process.ts';
import type { System } from '../systems/system.ts';
import { GrpcWire } from '../wires/grpc-wire.ts';
import { FRAME_HEADER_BYTES } from '../wires/http2.ts';
import { KEYS_MAX } from '../wires/wire.ts';
import type { LoadShape } from './load-rows.ts';
import type { Effort } from './row.ts';
import { standard } from './standard.ts';

/** h2load writes a key that the ledger does not track, and reads a key that exists. */
const keys = { write: KEYS_MAX - 1, read: 0 } as const;
const methods = { write: 'Put', read: 'Range' } as const;

/** h2load cannot mix reads and writes. */
export type H2loadShape = LoadShape & { readonly work: keyof typeof methods };

const ignoreEvents = {
  succeeded: () => undefined,
  missed: () => undefined,
  failed: () => undefined,
  say: () => undefined,
};

/** Writes a request's gRPC message, which follows its second frame header, to a file. */
function bodyFile(folder: string, work: H2loadShape['work']): string {
  const wire = new GrpcWire({ work, valueBytes: standard.valueBytes }, ignoreEvents);
  const out = Buffer.alloc(wire.requestBytesMax);
  wire.encode(out, 0, 0, keys[work], 0);
  // Use the second request, which has the short headers of all later ones.
  const end = wire.encode(out, 0, 0, keys[work], 0);
  const bodyAt = FRAME_HEADER_BYTES + out.readUIntBE(0, 3) + FRAME_HEADER_BYTES;
  const file = join(folder, `${work}.grpc`);
  writeFileSync(file, out.subarray(bodyAt, end));
  return file;
}

/**
 * Measures requests per second over the etcd API with h2load, if it is installed. h2load can send only one
 * body, so all requests use the same key.
 */
export async function h2loadValues(
  system: System,
  { work, connections, depth }: H2loadShape,
  { measureMs, warmUpMs }: Effort,
): Promise<{ readonly h2loadPerSecond?: number }> {
  if (outputOf('h2load', '--version') === null) return {};
  const port = system.ports[await system.leader()] ?? 0;
  const seconds = (ms: number): string => String(Math.ceil(ms / 1000));
  const child = spawn('h2load', [
    ...['-c', String(connections), '-m', String(depth), '-D', seconds(measureMs)],
    ...['--warm-up-time', seconds(warmUpMs), '-d', bodyFile(system.folder, work)],
    ...['-H', 'content-type: application/grpc', '-H', 'te: trailers'],
    `http://127.0.0.1:${port}/etcdserverpb.KV/${methods[work]}`,
  ]);
  let output = '';
  child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()));
  child.stderr.resume();
  await once(child, 'close');
  const rate = /finished in [^,]*, ([\d.]+) req\/s/.exec(output)?.[1];
  if (rate === undefined || !/ 0 failed, 0 errored/.test(output)) throw new Error(`h2load failed: ${output}`);
  return { h2loadPerSecond: Number(rate) };
}
