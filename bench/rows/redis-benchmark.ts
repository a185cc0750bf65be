import { valkeyTool } from '../systems/programs.ts';
import { outputOf } from '../systems/server-process.ts';
import { runProgram, type ClientRun } from './outside-client.ts';

export interface Traffic {
  readonly connections: number;
  /** The number of commands that a connection sends before it waits for their replies. */
  readonly pipeline: number;
  readonly keys: number;
}

/** redis-benchmark replaces this in each request by a random number of 12 digits below `keys`. */
export const RANDOM = '__rand_int__';

/** Valkey's build of redis-benchmark can run for a given time. */
const program = valkeyTool('valkey-benchmark');

export const whyNoRedisBenchmark = (): string | false =>
  !outputOf(program, '--help')?.includes('--duration') &&
  'needs the redis-benchmark of Valkey 9.1: run node test/third-party/programs/install.mjs valkey-server';

/** Repeats a command for `ms`, rounded up to whole seconds. Rejects at the first error reply. */
export async function redisBenchmark(
  port: number,
  command: readonly string[],
  { connections, pipeline, keys }: Traffic,
  ms: number,
): Promise<ClientRun> {
  const args = [
    ...['-h', '127.0.0.1', '-p', String(port), '-r', String(keys)],
    ...['-c', String(connections), '-P', String(pipeline)],
    ...['--duration', String(Math.ceil(ms / 1000)), '--', ...command],
  ];
  const output = await runProgram(program, args, ms);
  const [, operations = 0, seconds = 0] =
    /(\d+) requests completed in ([\d.]+) seconds/.exec(output)?.map(Number) ?? [];
  if (operations === 0) throw new Error(`redis-benchmark completed no request: ${output.slice(-500)}`);
  return { operations, perSecond: operations / seconds };
}
