import { measureH2load, whyNoH2load, type H2loadShape } from './h2load.ts';
import { measureLoad } from './load-rows.ts';
import type { Row } from './row.ts';
import type { Sample } from './sample.ts';
import { standard } from './standard.ts';

const shapes: readonly H2loadShape[] = [
  { work: 'write', connections: 50, depth: 1 },
  { work: 'write', connections: 50, depth: 16 },
];

/** Checks that our client loads etcd as heavily as h2load, which is written in C. */
export const generatorRows: readonly Row[] = shapes.map((shape) => ({
  id: `etcd-client-${shape.connections}x${shape.depth}`,
  title: `etcd writes with our client and with h2load, ${shape.connections} × ${shape.depth} in flight`,
  ...{ systems: ['etcd'], keys: standard.keys, group: 'long', whySkipped: whyNoH2load },
  goals: [
    {
      ...{ text: 'our client drives etcd as hard as h2load: ≥ 0.95', sense: '≥', bound: 0.95 },
      of: ({ etcd }) => {
        const theirs = etcd?.values['h2loadPerSecond'];
        return theirs === undefined ? null : (etcd?.values['perSecond'] ?? 0) / theirs;
      },
    },
  ],
  metrics: [
    { key: 'perSecond', label: 'ours, per second', digits: 0 },
    { key: 'h2loadPerSecond', label: 'h2load, per second', digits: 0 },
    { key: 'generatorCpuUs', label: 'ours, µs/op', digits: 1 },
  ],
  async measure(system, effort): Promise<Sample> {
    const ours = await measureLoad(system, shape, effort);
    const theirs = await measureH2load(system, shape, effort);
    return { values: { ...ours.values, h2loadPerSecond: theirs.values['perSecond'] ?? 0 } };
  },
}));
