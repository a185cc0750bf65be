import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { Op } from '../../../api/ops.ts';
import { Traces } from '../../../replication/replica/traces/traces.ts';
import { opened } from '#test/support/server/service/server-session.js';
import { Activity } from './activity.ts';
import { argumentsOf, type Caller } from './executed.ts';

const caller = (clientName: string): Caller => ({
  clientName,
  user: '',
  protocol: 'rpc',
  peer: { address: '' },
});
const remove = (key: string): Op => ({ op: 'delete', key, version: 0 });

function stage() {
  const time = { nowMs: 0 };
  const clock = {
    monotonicMs: () => time.nowMs,
    wallMs: () => 0,
    defer: () => undefined,
  } as unknown as Clock;
  const traces = new Traces({ clock, node: { id: 1, leaderId: 2 }, machine: {} });
  const activity = new Activity(clock, 0, () => null, traces);
  /** Applies a batch with one operation of each client, for which the clients have waited since time 0. */
  const apply = (index: number, durationsMs: Readonly<Record<string, number>>): void => {
    activity.times.begin();
    for (const durationMs of Object.values(durationsMs)) {
      time.nowMs += durationMs;
      activity.times.lap();
    }
    const names = Object.keys(durationsMs);
    const results = names.map(() => ({ status: 'ok', version: 1 }) as const);
    activity.begin();
    for (const [at, name] of names.entries()) activity.wrote(caller(name), [remove(name)], results, at);
    traces.wrote({ command: new Uint8Array(0), beganMs: 0, sentMs: 0 }, index, time.nowMs);
  };
  return { time, traces, activity, apply };
}

test('a batch is named after its slowest operation and its client, and is not displaced by those that waited for it', () => {
  const { traces, apply } = stage();
  apply(1, { first: 1 });
  apply(2, { before: 1, slow: 500, after: 1 });
  for (let index = 2; index < 20; index++) apply(index, { waiting: 1 });
  const slow = traces.requests.find(({ executionMs }) => executionMs === 500);
  assert.deepEqual([slow?.key, slow?.client?.name, slow?.operations], ['slow', 'slow', 3]);
});

test('a slow read without a barrier is traced, and enters the slow log', () => {
  const { time, traces, activity } = stage();
  time.nowMs = 50;
  activity.read(caller('scanner'), 'range', 'logs/', 0, 1, 0);
  const [{ operation, key, totalMs } = {}] = traces.requests;
  assert.deepEqual([operation, key, totalMs], ['range', 'logs/', 50]);
  assert.deepEqual(activity.slowLog.answer({ limit: 1 }).entries[0]?.args, ['range', 'logs/']);
});

test('a Redis read that goes through the log counts as a read', () => {
  const { time, activity } = stage();
  const requests = [
    [['GET', 'get']],
    [['EVAL_RO', 'return 1', '1', 'eval_ro']],
    [['SET', 'set', '1']],
    [['EVAL', 'return 1', '1', 'eval']],
    [
      ['GET', 'block'],
      ['INCR', 'block'],
    ],
  ];
  const ops = requests.map((commands): Op => ({ op: 'redis', request: { database: 0, resp: 2, commands } }));
  const results = ops.map(() => ({ status: 'ok', version: 1 }) as const);
  activity.times.begin();
  activity.wrote(caller('app'), ops, results, 0);
  time.nowMs = 1_000;
  const { keys } = activity.load({ seconds: 1, sort: 'rate', limit: 10 }, 16);
  assert.deepEqual(
    keys.map(({ key, writesPerSecond }) => `${key.slice('redis/0/'.length)} ${writesPerSecond}`),
    ['get 0', 'eval_ro 0', 'set 1', 'eval 1', 'block 1'],
  );
  assert.deepEqual(activity.counts.get('rpc'), { reads: 2, writes: 3 });
});

test('the arguments of an unknown Redis command are not shown', () => {
  assert.deepEqual(argumentsOf({ database: 0, resp: 2, commands: [['AUTH', 'secret']] }, ''), ['AUTH']);
});

/** Returns the refusals that are listed after a write has failed with this error. */
function refusalsAfter(error: KvraftError) {
  const bench = opened();
  const { service } = bench;
  const principal = service.gate.principal({ address: '10.0.0.1', certificate: null }, 'http');
  service.write([remove('a')], Infinity, () => undefined, principal);
  bench.pass(1);
  bench.fail(error);
  return service.gate.refusals.clients.recent;
}

test('a write that may have been executed is not listed as refused', () => {
  const error = new KvraftError('NO_SPACE', 'the disk is full', { outcome: 'unknown' });
  assert.deepEqual(refusalsAfter(error), []);
});

test('a write that a full disk refuses is listed with its client', () => {
  const error = new KvraftError('NO_SPACE', 'the disk is full');
  const [{ reason, address, protocol, key } = {}] = refusalsAfter(error);
  assert.deepEqual([reason, address, protocol, key], ['diskSpace', '10.0.0.1', 'http', 'a']);
});
