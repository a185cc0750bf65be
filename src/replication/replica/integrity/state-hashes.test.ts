import assert from 'node:assert/strict';
import { test } from 'node:test';
import { compareHashes, StateHashes, type HashSample } from './state-hashes.ts';

/** One letter for the hash at each index. */
const samples = (hashes: string): HashSample[] => Array.from(hashes, (hash, index) => ({ index, hash }));

test('only a majority of all servers confirms or outvotes a state', () => {
  const cases = [
    ['ab', ['ab', 'ax'], 3, { kind: 'confirmed', index: 1 }],
    ['ax', ['ab', 'ab'], 3, { kind: 'outvoted', index: 1 }],
    ['xy', ['ab', 'a'], 3, { kind: 'outvoted', index: 0 }],
    ['ax', ['ab'], 3, { kind: 'disputed', index: 1 }],
    ['x', ['a', 'a'], 4, { kind: 'disputed', index: 0 }],
    ['x', ['y', 'z'], 3, { kind: 'disputed', index: 0 }],
    ['a', ['a', ''], 5, null],
  ] as const;
  for (const [own, others, servers, verdict] of cases)
    assert.deepEqual(compareHashes(samples(own), others.map(samples), servers), verdict);
});

test('servers at different indexes have a sample in common, and keep a limited number', () => {
  const upTo = (last: number): HashSample[] => {
    let index = 0;
    const hashes = new StateHashes({ stateHash: () => String(index) });
    while (index < last) hashes.applied(++index);
    return hashes.upTo(last);
  };
  assert.equal(compareHashes(upTo(100_000), [upTo(90_001)], 3)?.kind, 'confirmed');
  assert.equal(upTo(100_000).length, upTo(200_000).length);
});
