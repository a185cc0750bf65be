/** The section of docs/performance.md about memory and idle cost. */
import { comparisonTable } from './figures.ts';
import type { Runs } from './record.ts';

const stores = { own: 'kvraft', peer: 'etcd', peerLabel: 'etcd' } as const;

const lines = [
  { label: 'A million keys: resident memory, MiB', row: 'memory', key: 'totalMib' },
  { label: 'A million keys: private memory, MiB', row: 'memory', key: 'ownMib' },
  { label: 'Idle: resident memory, MiB', row: 'rest', key: 'totalMib' },
  { label: 'Idle: disk per server, MiB', row: 'rest', key: 'diskMib' },
  { label: 'Idle: CPU of all servers, % of a core', row: 'rest', key: 'corePercent' },
].map((line) => ({ ...stores, ...line }));

export const footprintSection = (runs: Runs): string[] => [
  '## Memory and idle cost',
  comparisonTable(runs, 'Three servers', lines),
  `Memory is that of the largest server, after 15 s without writes. Private memory excludes mapped files, which
    the kernel can reclaim. An idle cluster has no keys and no clients, and is measured for 30 s, at least 100 s after its start.`,
];
