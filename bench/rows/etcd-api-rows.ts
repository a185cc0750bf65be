import { h2loadValues, type H2loadShape } from './h2load.ts';
import { loadMetrics, measureLoad } from './load-rows.ts';
import type { Row } from './row.ts';
import { ratio } from './sample.ts';
import { standard } from './standard.ts';

const shapes: readonly H2loadShape[] = [
  { work: 'write', connections: 50, depth: 1 },
  { work: 'read', connections: 50, depth: 1 },
];

/** Measures kvraft and etcd through the etcd API, with the same clients. */
export const etcdApiRows: readonly Row[] = shapes.map((shape) => ({
  id: `etcd-api-${shape.work}-${shape.connections}`,
  title: `${shape.work === 'write' ? 'writes' : 'linearizable reads'} over the etcd API, ${shape.connections} connections`,
  ...{ systems: ['kvraft-etcd', 'etcd'], keys: standard.keys, group: 'long' },
  goals: [
    {
      ...{ text: "h2load's rate ≥ 1 × etcd", sense: '≥', bound: 1 },
      of: ratio('h2loadPerSecond', 'etcd', 'kvraft-etcd'),
    },
    {
      ...{ text: "our client's rate ≥ 1 × etcd", sense: '≥', bound: 1 },
      of: ratio('perSecond', 'etcd', 'kvraft-etcd'),
    },
  ],
  metrics: [{ key: 'h2loadPerSecond', label: 'h2load, per second', digits: 0 }, ...loadMetrics],
  async measure(system, effort) {
    const { values } = await measureLoad(system, shape, effort);
    return { values: { ...values, ...(await h2loadValues(system, shape, effort)) } };
  },
}));
