/** The steps of a rotation that real servers pass too quickly. `replica-passwords.slow.test.ts` has the whole rotation. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../../common/errors.ts';
import { RELEASE, releaseOf } from '../../../common/releases.ts';
import { OPERATOR } from '../../config/layout.ts';
import { KeyRotation, type KeyRotationParts } from './key-rotation.ts';

const [FIRST, SECOND] = ['r000001a', 'r000002b'];
const BEGINS = 'it adds a token';

interface Scene {
  /** The keys that this server has, and the newest ones in its state. */
  readonly keyId: string;
  readonly newest: string;
  /** The settings of servers 1 and up. */
  readonly others: readonly (object | null)[];
  readonly isRevoked?: boolean;
  readonly isRefused?: boolean;
  readonly release?: number;
  readonly isLeader?: boolean;
  /** It also has the token before the newest, and cannot vote. */
  readonly isFinishingSpare?: boolean;
}

/** Runs one tick of a primary, and for a finishing spare another after a minute. Returns the servers that it has asked for keys, and the failures that it has logged. */
async function tick({
  keyId,
  newest,
  others,
  isRevoked,
  isRefused,
  isLeader,
  isFinishingSpare,
  release = RELEASE,
}: Scene) {
  let nowMs = 0;
  const record = { stage: 'member', keyPasswords: { keyId, passwords: isRevoked ? ['removed'] : [] } };
  const asked: number[] = [];
  const failures: string[] = [];
  const connect = async ({ port }: { port: number }) => {
    asked.push(port);
    if (isRefused) throw new KvraftError('UNREACHABLE', 'it rejects masterauth', { retryable: false });
    return { ask: async () => ({ clusterId: 'own' }), [Symbol.dispose]() {} };
  };
  const askPeer = async ({ port }: { port: number }) => ({ settings: others[port - 1] });
  const entries = others.map((_, at) => ({ id: at + 1, at: { host: 'localhost', logPort: at + 1 } }));
  const rotation = new KeyRotation({
    server: {
      release,
      access: {
        ...{ isOn: true, version: 1, permissionsOf: () => null },
        users: new Map([
          [OPERATOR, { isOff: true, tokens: { [newest]: {}, ...(isFinishingSpare && { [FIRST]: {} }) } }],
        ]),
      },
    },
    member: {
      record,
      local: { serverId: 0, clusterId: 'own', hasLeader: true, isLeader, entries, electorates: [[1]] },
      endpoints: { host: 'localhost', logPort: 0 },
      remember: (fields: object) => Object.assign(record, fields),
      parts: {
        clock: { monotonicMs: () => nowMs },
        config: { canVote: false },
        network: { connect, askPeer },
        logger: { failed: (_task: string, message: string) => failures.push(message), succeeded() {} },
      },
    },
    keys: { id: keyId, add() {} },
    withAccess: () => Promise.reject(new Error(BEGINS)),
    ...{ replicaUsers: [], isPrimary: () => true, hasFixedSecret: false },
  } as unknown as KeyRotationParts);
  await rotation.tick();
  if (isFinishingSpare) {
    nowMs += 60_000;
    await rotation.tick();
  }
  return { asked, failure: failures.join(), report: rotation.report, record };
}

const holder = (fields: object = {}, isAhead = false) => ({ keys: { id: SECOND, isAhead }, ...fields });
const BEHIND = { keyId: FIRST, newest: SECOND };
const REVOKED = { keyId: FIRST, newest: FIRST, isRevoked: true };

test('a member whose users can still have the removed password says so, and is not asked for its keys', async () => {
  assert.equal((await tick({ keyId: SECOND, newest: FIRST, others: [] })).report.isAhead, true);
  assert.equal((await tick({ keyId: SECOND, newest: SECOND, others: [] })).report.isAhead, false);
  assert.deepEqual((await tick({ ...BEHIND, others: [holder({}, true), holder()] })).asked, [2]);
});

test('a primary that a replica refuses begins another rotation, but not one that another primary refuses', async () => {
  assert.equal((await tick({ ...BEHIND, isRefused: true, others: [holder()] })).failure, BEGINS);
  const { failure, report } = await tick({
    ...BEHIND,
    isRefused: true,
    others: [holder({ isPrimary: true })],
  });
  assert.deepEqual([failure, report.isRefused], ['it rejects masterauth', true]);
});

test('a leader whose state will never have its keys replaces them', async () => {
  const ahead = { keyId: SECOND, newest: FIRST, others: [{}] };
  assert.equal((await tick(ahead)).failure, '');
  assert.equal((await tick({ ...ahead, isLeader: true })).failure, BEGINS);
});

test('a member learns of the fixed secret of a primary that is not at its replicaof address', async () => {
  const { record } = await tick({
    ...BEHIND,
    others: [{ isPrimary: true, keys: { id: SECOND, isFixed: true } }],
  });
  assert.partialDeepStrictEqual(record, { hasFixedSecret: true });
});

test('a server that cannot lead removes no voter while the leader lacks the keys', async () => {
  const scene = { keyId: SECOND, newest: SECOND, isFinishingSpare: true, others: [{ isLeader: true }] };
  assert.match((await tick(scene)).failure, /correct masterauth on a server that can vote$/);
});

test('a rotation that cannot begin reports why', async () => {
  assert.equal((await tick({ ...REVOKED, others: [{}] })).failure, BEGINS);
  assert.match((await tick({ ...REVOKED, others: [{}, null] })).failure, /^server 2 is starting/);
  const release = releaseOf('rotatedKeys') - 1;
  assert.match((await tick({ ...REVOKED, others: [{}], release })).failure, /upgrade --finish/);
});
