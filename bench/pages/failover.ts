/** The section of docs/performance.md about failover, memory and idle cost. */
import { markdown } from '../report/table.ts';
import { comparisonCells, conditions, roundsOf } from './figures.ts';
import type { Run } from './record.ts';

const stores = { own: 'kvraft', peer: 'etcd', peerLabel: 'etcd' } as const;

const lines = [
  { label: 'Failover, ms', row: 'kill', key: 'toNextMs' },
  { label: 'A million keys: resident memory, MiB', row: 'memory', key: 'totalMib' },
  { label: 'A million keys: private memory, MiB', row: 'memory', key: 'ownMib' },
  { label: 'Idle: resident memory, MiB', row: 'rest', key: 'totalMib' },
  { label: 'Idle: disk per server, MiB', row: 'rest', key: 'diskMib' },
  { label: 'Idle: CPU of all servers, % of a core', row: 'rest', key: 'corePercent' },
];

export const failoverSection = (run: Run): string[] => [
  '## Failover, memory and idle cost',
  conditions(run, 'etcd'),
  markdown([
    ['Measurement', 'kvraft', 'etcd', 'Ratio'],
    ...lines.map((line) => [line.label, ...comparisonCells(run, { ...stores, ...line })]),
  ]),
  `- **Failover** is the time from a SIGKILL of the leader, at 1,000 writes per second, to the first acknowledgement of
    a later write. It is the median of ${roundsOf(run, 'kill').length} kills. kvraft's followers notice at once that the
    process is gone. If its whole machine falls silent, they first wait for an election timeout.
- **Memory** is that of the largest server, measured once, after 15 s without writes. Private memory excludes
    mapped files, which the kernel can reclaim.
- **Idle** is an empty cluster without clients, measured once for 30 s, at least 100 s after its start.`,
];
