import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NO_CONF } from '../../raft/config.ts';
import type { WitnessSet } from '../log/envelope.ts';
import { claimOf, grantFor, isGranted, nextSet, partnerOf, type Grant, withSilent } from './witnesses.ts';

const set = (epoch: number, ids: string, tieBreaker = 0): WitnessSet => ({
  epoch,
  ids: ids.split(''),
  tieBreaker,
});

const grants = (ids: string, grant: Grant | null) => new Map(ids.split('').map((id) => [id, grant]));

test('a witness grants an epoch to one member, and never an earlier one', () => {
  const last = { member: 0, epoch: 5 };
  const grantsTo = (member: number, firstEpoch: number, lastEpoch: number): boolean =>
    grantFor(last, { member, firstEpoch, lastEpoch }) !== null;
  assert.deepEqual([grantsTo(0, 5, 5), grantsTo(0, 4, 6), grantsTo(0, 4, 4)], [true, true, false]);
  assert.deepEqual([grantsTo(1, 6, 6), grantsTo(1, 5, 6), grantsTo(1, 4, 4)], [true, false, false]);
});

test('however the witnesses divide, exactly one member has a quorum', () => {
  for (const ids of ['a', 'ab', 'abc', 'abcd', 'abcde'])
    for (let count = 0; count <= ids.length; count++) {
      const divided = new Map([
        ...grants(ids.slice(0, count), { member: 0, epoch: 1 }),
        ...grants(ids.slice(count), { member: 1, epoch: 1 }),
      ]);
      assert.notEqual(isGranted([set(1, ids)], 0, divided), isGranted([set(1, ids)], 1, divided));
    }
});

test('a record that may be uncommitted needs a quorum of the earlier one too', () => {
  const sets = [set(1, 'abc'), set(2, 'cde')];
  const isEnough = (ids: string, epoch = 2): boolean => isGranted(sets, 1, grants(ids, { member: 1, epoch }));
  assert.deepEqual(
    [isEnough('de'), isEnough('ab'), isEnough('acd', 1), isEnough('acd')],
    [false, false, false, true],
  );
  assert.equal(claimOf([set(0, ''), set(1, 'a')], 0), null);
  assert.equal(claimOf([set(1, 'a'), set(2, '')], 0), null);
});

test('only a member of every quorum has a partner', () => {
  const partner = (voters: number[], votersOutgoing: number[] = []) =>
    partnerOf({ ...NO_CONF, voters, votersOutgoing }, 0);
  assert.deepEqual([partner([0, 1]), partner([0, 1], [0]), partner([0], [0, 1])], [1, 1, 1]);
  for (const found of [
    partner([0]),
    partner([1]),
    partner([0, 1], [1]),
    partner([1], [0, 1]),
    partner([0, 1, 2], [0, 1]),
  ])
    assert.equal(found, null);
});

test('the leader begins an epoch for other witnesses, for itself, and after a grant', () => {
  const current = set(3, 'ab');
  assert.equal(nextSet(current, ['a', 'b'], 0, grants('ab', { member: 1, epoch: 2 })), null);
  assert.equal(nextSet(set(3, ''), [], 1, new Map()), null);
  assert.deepEqual(nextSet(current, ['a'], 0, new Map()), set(4, 'a'));
  assert.deepEqual(nextSet(current, ['a', 'b'], 1, new Map()), set(4, 'ab', 1));
  assert.deepEqual(nextSet(current, ['a', 'b'], 0, grants('a', { member: 1, epoch: 7 })), set(8, 'ab'));
});

test('a silent witness stays recorded until a new one takes its place', () => {
  assert.deepEqual(withSilent(['a', 'b', 'c'], ['a']), ['a', 'b', 'c']);
  assert.deepEqual(withSilent(['a', 'b', 'c'], ['a', 'd']), ['a', 'd', 'b']);
  assert.deepEqual(withSilent(['a', 'b'], ['c', 'd', 'e']), ['c', 'd', 'e']);
});

test('witnesses that have overlapped with their replacements leave those a majority', () => {
  for (let count = 1; count <= 5; count++) {
    const [old, heard] = ['abcde', 'vwxyz'].map((ids) => ids.slice(0, count).split('')) as [
      string[],
      string[],
    ];
    const ids = withSilent([...old, ...heard], heard).join('');
    assert.ok(isGranted([set(1, ids)], 1, grants(heard.join(''), { epoch: 1, member: 1 })), ids);
  }
});
