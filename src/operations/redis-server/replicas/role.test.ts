import assert from 'node:assert/strict';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { silentLogger } from '../../../base/logger.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import { FailureLog } from '../../../common/failure-log.ts';
import type { MemberRecord } from '../../../server/members/replicaof/member-record.ts';
import { translate } from '../translate.ts';
import type { Volume } from '../volume.ts';
import { applyToldRole } from './recorded-role.ts';
import { isMeantAsPrimary, ServerRole, type RoleParts } from './role.ts';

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

test('a restart keeps the role from a command, unless the directive has changed or the command has led to no cluster', () => {
  const told = { primary: { host: 'told', port: 1 } };
  const cases: [
    directive: string,
    recorded: Partial<MemberRecord>,
    host: string | undefined,
    isKept: boolean,
  ][] = [
    ['', { stage: 'member', told }, 'told', true],
    ['', { stage: 'waiting', told }, undefined, false],
    ['a', { stage: 'member', replicaof: 'a:1', told }, 'told', true],
    ['a', { stage: 'member', replicaof: 'a:1', told: { primary: null } }, undefined, true],
    ['b', { stage: 'member', replicaof: 'a:1', told }, 'b', false],
    ['a', { stage: 'member', replicaof: 'a:1' }, 'a', false],
  ];
  for (const [directive, recorded, host, isKept] of cases) {
    const translation = translate(directive === '' ? [] : ['--replicaof', directive, '1'], tmpdir());
    const record = { ...recorded };
    const logger = FailureLog.of(silentLogger, nodeClock);
    const member = {
      record,
      parts: { logger },
      remember: (fields: object) => void Object.assign(record, fields),
    };
    applyToldRole({ member: record } as Volume, translation.replication);
    const { settings } = new ServerRole({ source: { member }, translation } as unknown as RoleParts);
    assert.deepEqual(
      [settings.primary?.host, record.told, record.replicaof],
      [host, isKept ? recorded.told : undefined, directive === '' ? undefined : `${directive}:1`],
    );
    if (isKept) continue;
    // FAILOVER promotes it, and then it restarts within the process.
    settings.primary = null;
    assert.ok(new ServerRole({ source: { member }, translation } as unknown as RoleParts).isPrimary);
    assert.equal(record.told, undefined);
  }
});
