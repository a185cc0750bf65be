import { connect, type Client } from '#dist/client/index.js';
import { besideBystander } from '../load/bystander.ts';
import { memoryUse } from '../systems/memory-use.ts';
import { rest } from '../systems/rest.ts';
import type { System } from '../systems/system.ts';
import { wires } from '../wires/wires.ts';
import { fill } from './fill.ts';
import { loadMetrics, measureLoad, type LoadShape } from './load-rows.ts';
import type { Effort, Row } from './row.ts';
import { value, type Goal, type Metric, type Sample } from './sample.ts';
import { standard } from './standard.ts';

/** Rows that show what ten and a hundred times as much of something costs, and what somebody else notices of it. */

const bystanderMetrics: readonly Metric[] = [
  { key: 'bystanderP50Ms', label: 'somebody else, p50 ms', digits: 1 },
  { key: 'bystanderMaxMs', label: 'longest ms', digits: 0 },
];

const noLongWait: Goal = {
  text: 'nobody waits for over 500 ms',
  sense: '≤',
  bound: 500,
  of: value('bystanderMaxMs'),
};

async function measureBeside(system: System, shape: LoadShape, effort: Effort): Promise<Sample> {
  const port = system.ports[await system.leader()] ?? 0;
  const { result, waits } = await besideBystander(wires[system.name], port, () =>
    measureLoad(system, shape, effort),
  );
  return { values: { ...result.values, bystanderP50Ms: waits.p50Ms, bystanderMaxMs: waits.maxMs } };
}

const scaleRow = (row: Omit<Row, 'keys' | 'group' | 'systems'> & Partial<Row>): Row => ({
  systems: ['kvraft'],
  keys: standard.keys,
  group: 'long',
  ...row,
});

const writes: LoadShape = { work: 'write', connections: 50, depth: 1 };

/** A server takes more on one connection, but not many more. */
const HELD_BY_CLIENT = 1_000;

/** Has clients hold so many of something, each as `hold` says, until the answer is called. */
async function holdMany(
  port: number,
  count: number,
  hold: (client: Client, number: number) => Promise<unknown>,
): Promise<() => Promise<void>> {
  const clients: Client[] = [];
  for (let held = 0; held < count; held += HELD_BY_CLIENT) {
    const client = await connect({ servers: `127.0.0.1:${port}`, learnServers: false });
    clients.push(client);
    const numbers = Array.from({ length: Math.min(HELD_BY_CLIENT, count - held) }, (_, i) => held + i);
    await Promise.all(numbers.map((number) => hold(client, number)));
  }
  return async () => {
    await Promise.all(clients.map((client) => client.close()));
  };
}

/** A watch of keys that nobody changes, as programs have them. */
async function watchNothing(client: Client, number: number): Promise<void> {
  const watch = client.watch({ prefix: `watched/${number}/` });
  await watch.started;
  // The next change; there is none, and the end of the client is no error here.
  void watch[Symbol.asyncIterator]()
    .next()
    .catch(() => undefined);
}

interface Held {
  readonly id: string;
  readonly title: string;
  readonly hold: (client: Client, number: number) => Promise<unknown>;
  /** Of the writes without them. */
  readonly shareMin: number;
}

const watches: Held = { id: 'watches', title: 'watches of other keys', hold: watchNothing, shareMin: 0.95 };
/** Each is renewed every few seconds, which is a write, too. */
const leases: Held = {
  id: 'leases',
  title: 'leases that are kept alive',
  hold: (client) => client.lease(),
  shareMin: 0.8,
};

const rateOf = ({ values }: Sample): number => values['perSecond'] ?? 0;

const heldRow = ({ id, title, hold, shareMin }: Held, count: number): Row =>
  scaleRow({
    id: `${id}-${count}`,
    title: `write, 50 connections, beside ${count} ${title}`,
    metrics: [
      ...loadMetrics,
      { key: 'alonePerSecond', label: 'without them', digits: 0 },
      { key: 'share', label: 'share', digits: 2 },
      ...bystanderMetrics,
    ],
    goals: [{ text: `≥ ${shareMin} × that without them`, sense: '≥', bound: shareMin, of: value('share') }],
    async measure(system, effort) {
      const measure = async (): Promise<Sample> => {
        // Servers take any pause for a checkpoint, also that in which thousands of watches are opened.
        await rest([system]);
        return measureBeside(system, writes, effort);
      };
      const before = await measure();
      const close = await holdMany(system.ports[await system.leader()] ?? 0, count, hold);
      const beside = await measure().finally(close);
      // Before and after: the machine changes its speed.
      const alonePerSecond = (rateOf(before) + rateOf(await measure())) / 2;
      return { values: { ...beside.values, alonePerSecond, share: rateOf(beside) / alonePerSecond } };
    },
  });

const clientsRow = (connections: number): Row =>
  scaleRow({
    id: `clients-${connections}`,
    title: `write, ${connections} connections, and how long somebody else waits`,
    metrics: [...loadMetrics, ...bystanderMetrics],
    goals: [noLongWait],
    measure: (system, effort) => measureBeside(system, { ...writes, connections }, effort),
  });

/** So few that the longest values of all fit into any memory. */
const LONG_VALUES = 250;

const valuesRow = (valueBytes: number): Row =>
  scaleRow({
    id: `values-${valueBytes}`,
    title: `write, 50 connections, values of ${valueBytes / 1024} KiB`,
    metrics: [...loadMetrics, ...bystanderMetrics],
    goals: [noLongWait],
    async measure(system, effort) {
      const sample = await measureBeside(system, { ...writes, keys: LONG_VALUES, valueBytes }, effort);
      // Other rows find what they expect.
      await fill(system, LONG_VALUES);
      return sample;
    },
  });

/** As somebody does who brings all his data at once. */
const fillRow = (keys: number): Row =>
  scaleRow({
    id: `fill-${keys}`,
    title: `writing ${keys} keys one after the other, 50 × 16 in flight`,
    keys,
    rounds: 1,
    metrics: [
      { key: 'perSecond', label: 'per second', digits: 0 },
      { key: 'largestMib', label: 'largest server, MiB', digits: 0 },
      ...bystanderMetrics,
    ],
    goals: [noLongWait],
    async measure(system) {
      const port = system.ports[await system.leader()] ?? 0;
      const startMs = performance.now();
      const { waits } = await besideBystander(wires[system.name], port, () => fill(system, keys));
      const perSecond = (keys * 1_000) / (performance.now() - startMs);
      const largestMib = Math.max(...system.pids.map((pid) => memoryUse(pid).totalMib));
      return { values: { perSecond, largestMib, bystanderP50Ms: waits.p50Ms, bystanderMaxMs: waits.maxMs } };
    },
  });

export const scaleRows: readonly Row[] = [
  ...[watches, leases].flatMap((held) => [100, 1_000, 10_000].map((count) => heldRow(held, count))),
  ...[50, 500, 5_000].map(clientsRow),
  ...[4, 40, 400].map((kib) => valuesRow(kib * 1024)),
  ...[20_000, 200_000, 2_000_000].map(fillRow),
];
