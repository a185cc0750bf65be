import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { compileProgram } from '#test/support/c-programs.js';
import { ServerProcess } from './server-process.ts';

/** The network between the servers of one system. */
export interface Network {
  /** The port at which the other servers reach each server. */
  readonly ports: readonly number[];
  readonly relays: readonly ServerProcess[];
}

/** With a round-trip time, puts a relay (`slow-link.c`) on a spare port in front of each of `ports`. */
export function networkOf(
  ports: readonly number[],
  sparePorts: readonly number[],
  folder: string,
  roundTripMs = 0,
): Network {
  if (roundTripMs === 0) return { ports, relays: [] };
  const program = compileProgram('bench/systems/slow-link.c');
  const oneWayUs = (1_000 * roundTripMs) / 2;
  const relays = ports.map(
    (port, id) =>
      new ServerProcess(
        program,
        [oneWayUs, sparePorts[id], port].map(String),
        join(folder, `log-relay-${id}`),
      ),
  );
  return { ports: sparePorts, relays };
}

/** The bytes that the relays have read so far. */
export function relayedBytes(relays: readonly ServerProcess[]): number {
  const readBy = ({ pid }: ServerProcess): number =>
    Number(/^rchar: (\d+)$/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))?.[1]);
  return relays.reduce((sum, relay) => sum + readBy(relay), 0);
}
