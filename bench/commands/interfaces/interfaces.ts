/** Sweeps the interfaces on a single server of kvraft, beside a single one of their originals. */
import { join } from 'node:path';
import { createSystem } from '../../systems/installed.ts';
import { Kvraft } from '../../systems/kvraft.ts';
import type { System } from '../../systems/system.ts';
import type { Timed } from '../report.ts';
import { etcd } from './etcd.ts';
import { http } from './http.ts';
import { memcached, memcachedBinary, redisWaiters, text } from './lines.ts';
import { Clients, operationsIn, type Crowd, type Cycle, type Suite } from './suite.ts';
import { typed } from './typed.ts';

export const suites: Readonly<Record<string, Suite>> = {
  ...{ memcached, 'memcached-binary': memcachedBinary, etcd, text, http, typed },
  'redis-waiters': redisWaiters,
};

export interface Served extends AsyncDisposable {
  readonly port: number;
}

async function served(system: System, port = system.ports[0] as number): Promise<Served> {
  await system.start();
  return { port, [Symbol.asyncDispose]: () => system.stop() };
}

export async function startKvraft({ port }: Suite, folder: string, checkout?: string): Promise<Served> {
  const setup = {
    folder: join(folder, checkout === undefined ? 'own' : 'baseline'),
    keysMax: 0,
    servers: 1,
    checkout,
  };
  if (port === null) return served(await createSystem('kvraft-single', setup));
  const system = await Kvraft.create(setup, { morePorts: port === 'ClientPort' ? [] : [port] });
  return served(system, system.portsOf(port)[0]);
}

export interface Sweep {
  readonly only: RegExp;
  readonly crowds: readonly Crowd[];
  readonly turnMs: number;
  readonly turns: number;
  readonly folder: string;
  readonly baseline: string | undefined;
}

/** Runs first, without a result, so that V8 has compiled every operation. */
const WARM_UP: Crowd = { clients: 32, valueBytes: 32 };

type Role = 'own' | 'original' | 'baseline';

/** The operations per second of each server in each turn, after one to warm up. An original that lacks a method has no turns. */
async function timeCycle(
  sides: readonly [Role, Clients][],
  cycle: Cycle<AsyncDisposable>,
  length: number,
  { turnMs, turns }: Pick<Sweep, 'turnMs' | 'turns'>,
): Promise<Record<Role, number[]>> {
  const rates: Record<Role, number[]> = { own: [], original: [], baseline: [] };
  for (let done = 0; done <= turns; done++)
    for (const [role, clients] of sides) {
      const rate = await clients.turn(cycle, turnMs).catch((error: Error) => {
        if (role === 'original' && error.message.includes('unknown method')) return;
        throw new Error(`the ${role} server: ${error.message}`, { cause: error });
      });
      if (done > 0 && rate !== undefined) rates[role].push(length * rate);
    }
  return rates;
}

/** Yields the operations per second of each cycle and crowd, or its error. */
export async function* sweepInterface(name: string, sweep: Sweep): AsyncGenerator<Timed | Error, void> {
  const of = suites[name];
  if (of === undefined) throw new Error(`unknown interface ${name}`);
  const { folder, baseline, turnMs, turns } = sweep;
  await using stack = new AsyncDisposableStack();
  const servers = new Map<Role, Served>([['own', stack.use(await startKvraft(of, folder))]]);
  if (of.original !== null)
    servers.set(
      'original',
      stack.use(await served(await createSystem(of.original, { folder, keysMax: 0, servers: 1 }))),
    );
  if (baseline !== undefined) servers.set('baseline', stack.use(await startKvraft(of, folder, baseline)));
  for (const crowd of [WARM_UP, ...sweep.crowds]) {
    await using connected = new AsyncDisposableStack();
    const sides: [Role, Clients][] = [];
    for (const [role, { port }] of servers)
      sides.push([role, connected.use(await Clients.open(of, port, crowd))]);
    for (const [operations, run] of Object.entries(of.cycles).filter(([each]) => sweep.only.test(each))) {
      const cycle = `${name}: ${operations}, ${crowd.valueBytes} B`;
      try {
        const rates = await timeCycle(sides, run, operationsIn(operations).length, {
          turnMs,
          turns: crowd === WARM_UP ? 0 : turns,
        });
        if (crowd !== WARM_UP) yield { cycle, size: crowd.clients, ...rates };
      } catch (error) {
        yield new Error(`${cycle}, with ${crowd.clients} clients: ${(error as Error).message}`);
      }
    }
  }
}
