import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '#test/support/replication/net/transport.js';
import { Joiner, type Source } from './joiner.ts';
import type { Answer, Local } from './standing.ts';

const historyOf = (term: number) => ({ terms: [[term, 1] as const], lastIndex: 10 });

test('the answer of a copy that arrives first in an election does not make a server refuse', () => {
  const clock = new ManualClock();
  const own = {
    ...{ stage: 'member', serverId: 1, member: 1, clusterId: 'own', replaces: [], doubt: null },
    ...{
      members: [0, 1, 2],
      electorates: [[0, 1, 2]],
      acknowledged: { term: 2, index: 10 },
      hasLeader: true,
    },
  };
  const steps: string[] = [];
  const source: Partial<Source> = {
    permissions: { rejoins: true, rebuilds: true },
    local: () => own as unknown as Local,
    timeline: () => historyOf(2),
    addresses: () => [],
    report: ({ step }) => void (steps.at(-1) === step || steps.push(step)),
  };
  const joiner = new Joiner(clock, async () => null, source as Source);
  joiner.check();
  own.hasLeader = false;
  const copy = { ...own, serverId: 0, hasLeader: true, timeline: historyOf(3), roster: { isLeader: true } };
  joiner.hear('copy', copy as unknown as Answer);
  joiner.check();
  clock.advance(500);
  assert.deepEqual(steps, ['stay']);
  for (let turns = 0; turns < 20; turns++) clock.advance(100);
  assert.deepEqual(steps, ['stay', 'refuse']);
});
