import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { RELEASE } from '../../common/releases.ts';
import { type AccessChange } from '../../api/access-change.ts';
import type { ManagingCommand } from '../commands.ts';
import { bytes, expire, open, register, run, type Opened } from '#test/support/state/kv.js';
import { allOps, keyOps, type OpParts } from '#test/support/state/op-arbitraries.js';
import { sample } from '#test/support/full.js';

const options = { expiredKeysMax: 2, purgedRecordsMax: 2 };
const backup = '0'.repeat(32);

const parts: OpParts = {
  key: fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f'),
  value: fc.constantFrom('', '7', 'x').map(bytes),
  flags: fc.constant(0),
  ttlMs: fc.constantFrom(0, 0, 1, 5, 20, 100),
  version: fc.integer({ min: 1, max: 60 }),
  by: fc.constant(1n),
  lease: fc.constantFrom(1, 2, 3),
};

const user = 'ann';
const change = fc.oneof(
  fc.constantFrom<AccessChange>(
    { action: 'set-user', user },
    { action: 'remove-user', user },
    { action: 'remove-token', token: 'a' },
    { action: 'set-quota', prefix: '', keys: 9 },
    { action: 'set-quota', prefix: 'a', keys: 9 },
    { action: 'remove-quota', prefix: '' },
  ),
  fc.record({
    ...{ action: fc.constant('add-token' as const), user: fc.constant(user), hash: fc.constant('') },
    ...{ token: fc.constantFrom('a', 'b'), ttlMs: fc.constantFrom(0, 3, 50) },
  }),
);

const batch = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      atomic: fc.constant(false),
      ops: fc.array(allOps(parts), { maxLength: 3 }),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      atomic: fc.constant(true),
      ops: fc.array(keyOps(parts), { maxLength: 3 }),
    }),
  },
  {
    weight: 2,
    arbitrary: change.map((each) => ({
      atomic: false,
      ops: [{ op: 'access' as const, change: each }],
    })),
  },
);

const managing = fc.constantFrom<ManagingCommand>(
  { command: 'restore-begin', backup, attempt: 1, version: 100, logTimeMs: 0 },
  { command: 'restore-drop' },
  { command: 'raise-versions', above: 50 },
);

const step = fc.record({
  laterMs: fc.constantFrom(0, 0, 1, 4, 30),
  action: fc.oneof(
    { weight: 12, arbitrary: batch },
    { weight: 4, arbitrary: fc.constantFrom('expire' as const, 'expire' as const, 'prepare' as const) },
    { weight: 1, arbitrary: managing },
    { weight: 1, arbitrary: fc.constant('upgrade' as const) },
  ),
});

/** Returns the next deadline as a freshly loaded machine computes it. */
function recomputedDeadline({ machine, storage }: Opened, isPrepared: boolean): number | null {
  machine.save();
  return open(options, Object.assign(storage.copy(), { isPrepared })).machine.nextDeadlineMs();
}

test('the cached next deadline always equals a freshly computed one', async () => {
  let changes = 0;
  const property = fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
    const opened = open(options);
    const { machine, storage } = opened;
    const session = register(machine);
    let stampMs = 0;
    let isPrepared = true;
    let before = machine.nextDeadlineMs();
    for (const [i, { laterMs, action }] of steps.entries()) {
      stampMs += laterMs;
      if (action === 'expire') expire(machine, stampMs);
      else if (action === 'upgrade') machine.upgrade(RELEASE, stampMs);
      else if (action === 'prepare') {
        isPrepared = !isPrepared;
        Object.assign(storage, { isPrepared });
      } else {
        const { version } = machine.access;
        const number = i + 1;
        const numbers = { command: 'batch', session, number, lowest: number } as const;
        if ('command' in action)
          run(machine, version === 0 ? action : { ...action, access: version }, stampMs);
        else if (version === 0) run(machine, { ...numbers, ...action }, stampMs);
        else run(machine, { ...numbers, ...action, access: { user: 0, version } }, stampMs);
      }
      const next = machine.nextDeadlineMs();
      assert.equal(next, recomputedDeadline(opened, isPrepared));
      if (next !== before) changes++;
      before = next;
    }
  });
  await fc.assert(property, { seed: 7, numRuns: sample(150) });
  assert(changes > sample(1_000), `the deadline changed only ${changes} times`);
});
