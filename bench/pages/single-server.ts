/** The section of docs/performance.md about `kvraft redis-server` in the place of one Valkey. */
import { markdown } from '../report/table.ts';
import { comparisonCells, comparisonTable, ratioText, turnsText, type Comparison } from './figures.ts';
import type { Parts, Runs } from './record.ts';

const stores = { own: 'kvraft-single', peer: 'valkey-alone', peerLabel: 'Valkey' } as const;

const rate = (label: string, row: string, key = 'perSecond'): Comparison => ({ ...stores, label, row, key });

const get = rate('GET, one at a time', 'single-get');
const pipelinedGet = rate('GET, pipelined', 'single-pipelined-get');
const reads = [get, pipelinedGet, rate('HGET, pipelined', 'single-pipelined-hget')];

const writes = [
  rate('SET, one at a time', 'single-set'),
  rate('SET with EX, pipelined', 'single-pipelined-set'),
  rate('HSET of small hashes, pipelined', 'single-pipelined-hset'),
  rate('ZADD to one set, pipelined', 'single-pipelined-zadd'),
  rate('BullMQ jobs added', 'single-bullmq', 'addedPerSecond'),
  rate('BullMQ jobs processed', 'single-bullmq', 'processedPerSecond'),
];

/** The lines of the README. */
export const singleSummary: readonly Comparison[] = [get, pipelinedGet];

const rates = (runs: Runs): string[] => [
  '### What the swap costs',
  `Each figure is ${turnsText(runs)}. \`redis-benchmark\` chooses among 50,000 keys with values of 256 bytes. It sends
    one command at a time on one connection, or pipelines of 50 commands on four
    connections. BullMQ keeps 50 jobs in flight.`,
  markdown([
    ['Operations per second', 'kvraft', 'Valkey', 'Ratio', 'Ratio of the floor'],
    ...reads.map((read) => [
      read.label,
      ...comparisonCells(runs, read),
      ratioText(runs, read, 'floor-reads', read.peer),
    ]),
    ...writes.map((write) => [write.label, ...comparisonCells(runs, write), '']),
  ]),
  `The _floor_ is a plain Node.js server that reads from a \`Map\`. It shows how much of the difference is due to
    Node.js.`,
];

const firstStart = (runs: Runs): string[] => [
  '### The first start',
  `This is the time until the [first start](redis-server.md#the-first-start) serves all keys of Redis's files. Half are
    strings, and half are small hashes, each with 256 bytes of values.`,
  comparisonTable(runs, 'Seconds for each million keys', [
    { ...stores, label: 'From a dump', row: 'million-start-dump', key: 'startSeconds' },
    { ...stores, label: 'From an append-only file', row: 'million-start-aof', key: 'startSeconds' },
  ]),
];

export function singleSection({ single, start }: Parts): string[] {
  if (single === undefined && start === undefined) return [];
  return [
    '## A single server',
    'Here, [`kvraft redis-server`](redis-server.md) replaces one Valkey, and gets the same arguments.',
    ...(single ? rates(single) : []),
    ...(start ? firstStart(start) : []),
  ];
}
