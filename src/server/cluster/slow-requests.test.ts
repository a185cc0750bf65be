import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SlowRequest } from '../../replication/replica/traces/slow-request.ts';
import { joinRequests } from './slow-requests.ts';

/** A write at server 0 whose sync seems to last from 1,000 to 1,200 ms. */
const waiting: SlowRequest = {
  ...{ at: 1_000, server: 0, kind: 'write', index: 8, totalMs: 200, key: 'waiting' },
  steps: [
    { name: 'log', server: 0, fromMs: 0, toMs: 200 },
    { name: 'quorum', fromMs: 0, toMs: 200 },
  ],
};

const script = (kind: SlowRequest['kind'], server: number, at: number): SlowRequest => ({
  ...{ at, server, kind, index: at, totalMs: 300, executionMs: 300, key: 'script' },
  steps: [{ name: 'execution', fromMs: 0, toMs: 300 }],
});

test('a request that waited for long commands does not blame the disk', () => {
  const disk = 'the disk of server 0 took 200 ms';
  for (const [running, cause] of [
    [[script('write', 0, 890)], 'it waited 190 ms while other requests ran'],
    [[script('write', 1, 1_050)], 'it waited 150 ms while other requests ran'],
    [[script('read', 0, 950)], 'it waited 200 ms while other requests ran'],
    [[script('write', 0, 790), script('write', 0, 1_110)], 'it waited 180 ms while other requests ran'],
    [[script('write', 0, 790), script('read', 1, 800)], disk],
    [[script('write', 0, 1_110)], disk],
  ] as const) {
    const responses = [waiting, ...running].map((each) => ({
      server: each.server,
      answer: { requests: [each] },
    }));
    assert.deepEqual(
      joinRequests(responses).map((each) => each.cause),
      [...running.map(() => 'it ran for 300 ms'), cause],
      JSON.stringify(running),
    );
  }
});
