import assert from 'node:assert/strict';
import { test } from 'node:test';
import { byTier } from '#test/support/full.js';
import { seedsFrom } from '#test/support/verification/joiner/checks.js';
import { DAMAGES, type Damage } from '#test/support/verification/repair/damage.js';
import { ENGINES, simulateRepairs } from '#test/support/verification/repair/simulation.js';
import { patch, type Undo } from '#test/support/verification/sim/sabotage/patch.js';
import { Identity } from '../../replication/replica/members/identity.ts';
import { Integrity } from './integrity.ts';
import type { IntegrityReport } from './report.ts';

/** `npm run soak` also starts at a random seed. */
const FIRST_SEED = Number(process.env['KVRAFT_FIRST_SEED'] ?? 1);

for (const engine of ENGINES)
  for (const damage of Object.values<Damage>(DAMAGES))
    test(`${engine}: a leader or follower repairs ${damage.name}, while clients get correct replies`, async () => {
      for (const seed of seedsFrom(FIRST_SEED, byTier(1, 1, 100)))
        await simulateRepairs(seed, engine, damage);
    });

test('a seed determines the run', async () => {
  const run = (): Promise<string[]> => simulateRepairs(1, 'raft', DAMAGES.divergence);
  assert.deepEqual(await run(), await run());
});

const reporting = (fields: Partial<IntegrityReport>) => (): Undo =>
  patch(Integrity.prototype, 'report', (report) => {
    return function (this: Integrity) {
      return { ...report.call(this), ...fields };
    };
  });

const BUGS: [name: string, apply: () => Undo, damage: Damage, failure: RegExp][] = [
  [
    'a scrub skips the identity',
    () => patch(Identity.prototype, 'verify', () => () => undefined),
    DAMAGES.identity,
    /is not repaired/,
  ],
  ['the servers report no state hashes', reporting({ hashes: [] }), DAMAGES.divergence, /is not repaired/],
  [
    'a repair needs the vote of the damaged server',
    reporting({ quorum: 3 }),
    DAMAGES.pages,
    /is not repaired/,
  ],
];

for (const engine of ENGINES)
  for (const [name, apply, damage, failure] of BUGS)
    test(`${engine}: a planted bug is found: ${name}`, async (t) => {
      t.after(apply());
      await assert.rejects(simulateRepairs(1, engine, damage), failure);
    });
