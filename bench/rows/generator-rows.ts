import { h2loadValues } from './h2load.ts';
import { loadMetrics, measureLoad, type LoadShape } from './load-rows.ts';
import type { Row } from './row.ts';
import type { Sample } from './sample.ts';
import { standard } from './standard.ts';

const shapes: readonly LoadShape[] = [
  { work: 'write', connections: 50, depth: 1 },
  { work: 'write', connections: 50, depth: 16 },
];

/** Runs the generator against an echo server, to find its maximum rate and its cost per request. */
const echoRows: readonly Row[] = shapes.map((shape) => ({
  id: `echo-${shape.connections}x${shape.depth}`,
  title: `bare echo, ${shape.connections} × ${shape.depth} in flight`,
  ...{ systems: ['echo'], keys: standard.keys, group: 'goals', metrics: loadMetrics, goals: [] },
  measure: (system, effort) => measureLoad(system, shape, effort),
}));

/** Checks that our client loads etcd as heavily as h2load, which is written in C. */
const etcdClientRows: readonly Row[] = shapes.map((shape) => ({
  id: `etcd-client-${shape.connections}x${shape.depth}`,
  title: `etcd writes with our client and with h2load, ${shape.connections} × ${shape.depth} in flight`,
  ...{ systems: ['etcd'], keys: standard.keys, group: 'goals' },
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
    const theirs = await h2loadValues(system, shape, effort);
    return { values: { ...ours.values, ...theirs } };
  },
}));

export const generatorRows: readonly Row[] = [...echoRows, ...etcdClientRows];
