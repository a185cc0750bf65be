import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '#dist/base/prng.js';
import { SortedSet } from '#dist/kv/redis/sorted-set.js';
import { commands } from '#dist/kv/redis/table.js';
import { fuzz } from '#dist/verification/fuzz/fuzz.js';
import { drawSequence, RedisTester } from '#dist/verification/fuzz/redis-differential/tester.js';
import { full } from '../support/full.ts';
import { freePorts } from '../support/ports.ts';
import { programFile, whyWithout } from '../support/programs.ts';

const skip = whyWithout('redis-server');

const testerFor = (target: 'machine' | 'port'): RedisTester =>
  new RedisTester(target, { redis: programFile('redis-server'), findPorts: freePorts });

async function compare(target: 'machine' | 'port', inputs: number): Promise<RedisTester> {
  const tester = testerFor(target);
  const failure = await fuzz(tester, { inputs: full ? 10 * inputs : inputs, seed: 0 });
  assert.equal(failure?.error, undefined, `seed ${failure?.seed}: ${String(failure?.error)}`);
  return tester;
}

test(
  'the state machine replies to random commands as Redis does, and each command succeeds',
  { skip },
  async () => {
    const { successes } = await compare('machine', 100);
    // SCRIPT KILL needs a running script, and help texts are not compared.
    const missing = commands
      .map(({ name }) => name)
      .filter((name) => !successes.has(name) && !name.endsWith('|help'));
    assert.deepEqual(missing, ['script|kill']);
  },
);

test('the port replies to random commands as Redis does', { skip }, async () => {
  await compare('port', 20);
});

test('the tester finds a planted bug, and shrinks it to a few commands', { skip }, async (t) => {
  const tester = testerFor('machine');
  t.after(() => tester.close());
  // oxlint-disable-next-line typescript/unbound-method -- called with its object
  const { countBelow } = SortedSet.prototype;
  t.mock.method(SortedSet.prototype, 'countBelow', function alwaysExclusive(this: SortedSet, score: number) {
    return countBelow.call(this, score, false);
  });
  for (let seed = 0; seed < 100; seed++) {
    const sequence = drawSequence(createPrng(seed));
    const mismatch = await tester.compare(sequence);
    if (mismatch === null) continue;
    const steps = (await tester.report(sequence, mismatch)).split(/after these commands.*\n/)[1] ?? '';
    assert.match(steps, /score|zcount/i);
    assert.ok(steps.split('\n').length <= 4, steps);
    return;
  }
  assert.fail('the bug was not found');
});
