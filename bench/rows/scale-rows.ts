import { connect, type Client } from '#dist/client/index.js';
import { memoryUse } from '#test/support/process-usage.js';
import { withBystander } from '../load/bystander.ts';
import { rest } from '../systems/rest.ts';
import type { System } from '../systems/system.ts';
import { wires } from '../wires/wires.ts';
import { fill } from './fill.ts';
import { loadMetrics, measureLoad, type LoadShape } from './load-rows.ts';
import type { Effort, Row } from './row.ts';
import { value, type Goal, type Metric, type Sample } from './sample.ts';
import { standard } from './standard.ts';

/** These rows show the cost of scaling a dimension by 10 and 100, and the effect on another client. */

const bystanderMetrics: readonly Metric[] = [
  { key: 'bystanderP50Ms', label: 'other client, p50 ms', digits: 1 },
  { key: 'bystanderMaxMs', label: 'max ms', digits: 0 },
];

const noLongWait: Goal = {
  text: 'no client waits over 500 ms',
  sense: '≤',
  bound: 500,
  of: value('bystanderMaxMs'),
};

async function measureBeside(system: System, shape: LoadShape, effort: Effort): Promise<Sample> {
  const port = system.ports[await system.leader()] ?? 0;
  const { result, waits } = await withBystander(wires[system.name], port, () =>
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

/** Watches or leases per client; slightly below the server's limit per connection. */
const HELD_BY_CLIENT = 1_000;

/** Creates `count` watches or leases with `hold`. Returns a function that closes their clients. */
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

/** Opens a watch on keys that never change, as applications often do. */
async function watchNothing(client: Client, number: number): Promise<void> {
  const watch = client.watch({ prefix: `watched/${number}/` });
  await watch.started;
  // Wait for a change that never comes, and ignore the error when the client closes.
  void watch[Symbol.asyncIterator]()
    .next()
    .catch(() => undefined);
}

interface Held {
  readonly id: string;
  readonly title: string;
  readonly hold: (client: Client, number: number) => Promise<unknown>;
  /** The minimum write rate, as a fraction of the baseline. */
  readonly shareMin: number;
}

const watches: Held = { id: 'watches', title: 'watches on other keys', hold: watchNothing, shareMin: 0.95 };
/** Each lease is renewed every few seconds, and a renewal is also a write. */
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
    title: `write, 50 connections, with ${count} ${title}`,
    metrics: [
      ...loadMetrics,
      { key: 'alonePerSecond', label: 'baseline', digits: 0 },
      { key: 'share', label: 'share', digits: 2 },
      ...bystanderMetrics,
    ],
    goals: [{ text: `≥ ${shareMin} × baseline`, sense: '≥', bound: shareMin, of: value('share') }],
    async measure(system, effort) {
      const measure = async (): Promise<Sample> => {
        // Servers start a checkpoint in any pause, including the one in which the watches are opened.
        await rest([system]);
        return measureBeside(system, writes, effort);
      };
      const before = await measure();
      const close = await holdMany(system.ports[await system.leader()] ?? 0, count, hold);
      const beside = await measure().finally(close);
      // Average the baseline before and after, because the machine's speed drifts.
      const alonePerSecond = (rateOf(before) + rateOf(await measure())) / 2;
      return { values: { ...beside.values, alonePerSecond, share: rateOf(beside) / alonePerSecond } };
    },
  });

const clientsRow = (connections: number): Row =>
  scaleRow({
    id: `clients-${connections}`,
    title: `write, ${connections} connections, and the latency of another client`,
    metrics: [...loadMetrics, ...bystanderMetrics],
    goals: [noLongWait],
    measure: (system, effort) => measureBeside(system, { ...writes, connections }, effort),
  });

/** Few enough keys that the largest values fit in memory on any machine. */
const LARGE_VALUE_KEYS = 250;

const valuesRow = (valueBytes: number): Row =>
  scaleRow({
    id: `values-${valueBytes}`,
    title: `write, 50 connections, values of ${valueBytes / 1024} KiB`,
    metrics: [...loadMetrics, ...bystanderMetrics],
    goals: [noLongWait],
    async measure(system, effort) {
      const sample = await measureBeside(system, { ...writes, keys: LARGE_VALUE_KEYS, valueBytes }, effort);
      // Restore the standard values for other rows.
      await fill(system, LARGE_VALUE_KEYS);
      return sample;
    },
  });

/** Measures a bulk import. */
const fillRow = (keys: number): Row =>
  scaleRow({
    id: `fill-${keys}`,
    title: `writing ${keys} keys sequentially, 50 × 16 in flight`,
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
      const { waits } = await withBystander(wires[system.name], port, () => fill(system, keys));
      const perSecond = (keys * 1_000) / (performance.now() - startMs);
      const largestMib = Math.max(...system.pids.map((pid) => memoryUse(pid).totalMib));
      return { values: { perSecond, largestMib, bystanderP50Ms: waits.p50Ms, bystanderMaxMs: waits.maxMs } };
    },
  });

export const scaleRows: readonly Row[] = [
  ...[watches, leases].flatMap((held) => [100, 1_000, 10_000].map((count) => heldRow(held, count))),
  ...[50, 500, 5_000].map(clientsRow),
  valuesRow(400 * 1024),
  ...[20_000, 200_000, 2_000_000].map(fillRow),
];
