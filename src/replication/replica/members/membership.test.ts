import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RELEASE_1 } from '../../../common/releases.ts';
import { MemoryStorage } from '../../../state/values/memory-storage.ts';
import { memberId, type ConfState } from '../../raft/types.ts';
import { decodeConf, encodeConf, Membership, refusalOf } from './membership.ts';

const conf: ConfState = {
  voters: [0, 1, memberId(2, 1)],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
};
const self = { clusterId: 'c1', member: 0, incarnation: 'i0', release: 2, needs: RELEASE_1 };
const peer = { clusterId: 'c1', member: 1, incarnation: 'i1', release: 2, needs: RELEASE_1 };
const refusal = (change: Partial<typeof peer>, incarnation?: string): string | null =>
  refusalOf({ ...peer, ...change }, self, { incarnation, conf });

test('a member with the data directory that it was first seen with is admitted', () => {
  assert.equal(refusal({}, 'i1'), null);
});

test('a member that has never connected is admitted, even without a cluster id', () => {
  assert.equal(refusal({}), null);
  assert.equal(refusal({ clusterId: '' }), null);
});

test('a server of another cluster is refused', () => {
  assert.match(refusal({ clusterId: 'c2' }) ?? '', /cluster c2.*check/);
});

test('a known member with a wiped data directory is refused', () => {
  assert.match(refusal({ clusterId: '', incarnation: 'new' }, 'i1') ?? '', /different data directory/);
});

test('an old incarnation of a rebuilt server is refused', () => {
  assert.match(refusal({ member: memberId(2, 0) }) ?? '', /different data directory/);
});

test("a peer with this server's own id is refused", () => {
  assert.match(refusal({ member: 0, incarnation: 'other' }) ?? '', /unique/);
});

test('a membership configuration survives a round trip, and malformed ones are rejected', () => {
  assert.deepEqual(decodeConf(encodeConf(conf)), conf);
  for (const bytes of [
    '',
    '{}',
    '[]',
    '{"voters":[-1],"votersOutgoing":[],"learners":[],"learnersNext":[]}',
  ]) {
    assert.throws(() => decodeConf(Buffer.from(bytes)), /cannot be read/);
  }
});

test('removed members are remembered permanently, even those that never connected', () => {
  const storage = new MemoryStorage();
  const membership = new Membership(storage);
  membership.saveConf(conf);
  membership.apply({ record: 'bind', member: 1, incarnation: 'i1' });
  assert.deepEqual(membership.known, [1]);
  membership.saveConf({ ...conf, voters: [1, memberId(2, 1)] });
  membership.saveConf({ ...conf, voters: [memberId(2, 1)] });
  for (const each of [membership, new Membership(storage)]) {
    assert.deepEqual(
      [0, 1, memberId(2, 1)].map((member) => each.hasLeft(member)),
      [true, true, false],
    );
    assert.deepEqual(new Set(each.known), new Set([0, 1]));
  }
});
