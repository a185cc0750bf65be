import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isMeantAsPrimary } from './role.ts';

const OWN = 1;
const OTHERS = {
  primary: { isPrimary: true, digests: {} },
  follower: { isPrimary: false, follows: OWN, digests: {} },
  replica: { isPrimary: false, follows: 0, digests: {} },
  down: null,
};

test('a member without replicaof is the primary only if no other one is, or can be', () => {
  for (const [others, hasSentinels, expected] of [
    [[], false, true],
    [['primary', 'follower'], false, false],
    [['down', 'follower'], false, true],
    [['down', 'replica'], false, false],
    [['replica', 'replica'], false, true],
    [['replica', 'replica'], true, false],
    [['replica', 'follower'], true, true],
  ] as const)
    assert.equal(
      isMeantAsPrimary(
        OWN,
        others.map((name) => OTHERS[name]),
        hasSentinels,
      ),
      expected,
      `${others.join()} ${hasSentinels}`,
    );
});
