import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import type { TlsMode } from '../../common/tls/tls-mode.ts';
import { nextTlsMode } from './peer-tls.ts';

/** Null is a server that is not installed yet. */
const canDial = (from: TlsMode | null, to: TlsMode | null): boolean =>
  from === null || from === 'allow' ? to !== 'require' : to !== null;

test('in any order of installations and checks, the servers stay connected, and end up requiring TLS', () => {
  for (let seed = 1; seed <= 300; seed++) {
    const prng = createPrng(seed);
    const modes: (TlsMode | null)[] = Array(2 + prng.below(4)).fill(null);
    for (let step = 0; step < 400; step++) {
      const id = prng.below(modes.length);
      const own = modes[id] ?? null;
      // A server that is down looks like one without TLS.
      const others = modes.filter((_, other) => other !== id).map((mode) => (prng.chance(0.1) ? null : mode));
      modes[id] = own === null ? 'allow' : own === 'require' ? own : nextTlsMode(own, others);
      for (const from of modes)
        for (const to of modes) assert.ok(canDial(from, to), `seed ${seed}: ${modes.join()}`);
    }
    assert.deepEqual(new Set(modes), new Set(['require']), `seed ${seed}`);
  }
});

test('a server that is installed again from its first bundle follows the others, even if one is down', () => {
  assert.equal(nextTlsMode('allow', ['require', null]), 'require');
});
