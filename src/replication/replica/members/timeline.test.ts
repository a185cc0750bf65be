import assert from 'node:assert/strict';
import { test } from 'node:test';
import { needFor, releaseOf } from '../../../common/releases.ts';
import type { Position, Store } from '../../../storage/store/store.ts';
import { LogReplay } from '../apply/log-replay.ts';
import { encodeRecord } from '../log/envelope.ts';
import {
  committedTimeline,
  contradicts,
  holds,
  parseTimeline,
  TERMS_MAX,
  timelineOf,
  type Timeline,
} from './timeline.ts';

function emptyState() {
  const values = new Map<string, Uint8Array>();
  const state = {
    position: { index: 0, term: 0, stampMs: 0 },
    get: (key: string) => values.get(key),
    put: (key: string, value: Uint8Array) => void values.set(key, value),
    range: () => [].values(),
    advance: (position: Position) => void (state.position = position),
  };
  const store = state as unknown as Store;
  const replay = new LogReplay(store, { apply: () => undefined });
  const apply = (term: number, data: Uint8Array = new Uint8Array(0)): void =>
    replay.apply({ index: state.position.index + 1, term, stampMs: 0, type: 'normal', data });
  const upgrade = (term: number, release: number): void =>
    apply(term, encodeRecord({ record: 'release', ...needFor(release) }));
  return { apply, upgrade, values, store, timeline: () => timelineOf(store) };
}

test('a timeline holds exactly the entries of its history', () => {
  const timeline: Timeline = {
    terms: [
      [3, 10],
      [7, 20],
    ],
    lastIndex: 25,
  };
  for (const [term, index, expected] of [
    [0, 0, true],
    [3, 10, true],
    [3, 19, true],
    [7, 20, true],
    [7, 25, true],
    [3, 20, false],
    [5, 20, false],
    [7, 19, false],
    [7, 26, false],
    [4, 9, false],
    [3, 9, null],
    [2, 9, null],
  ] as const)
    assert.equal(holds(timeline, { term, index }), expected, `${term}/${index}`);
});

test('the timeline begins with the entry that raises the cluster version', () => {
  const { apply, upgrade, values, timeline } = emptyState();
  assert.deepEqual(timeline(), { terms: [], lastIndex: 0 });
  upgrade(1, releaseOf('timeline') - 1);
  apply(2);
  apply(2);
  assert.deepEqual([...values.keys()], ['rrelease']);
  assert.deepEqual(timeline(), { terms: [[2, 3]], lastIndex: 3 });
  upgrade(2, releaseOf('timeline'));
  for (const term of [2, 5, 5]) apply(term);
  assert.deepEqual(timeline().terms.flat(), [2, 4, 5, 6]);
  assert.equal(timeline().lastIndex, 7);
});

test('the timeline keeps only the latest terms', () => {
  const { apply, upgrade, timeline } = emptyState();
  upgrade(1, releaseOf('timeline'));
  for (let term = 2; term <= TERMS_MAX + 1; term++) apply(term);
  assert.equal(timeline().terms.length, TERMS_MAX);
  assert.equal(holds(timeline(), { term: 1, index: 1 }), null);
  assert.equal(holds(timeline(), { term: 2, index: 2 }), true);
});

test('two histories contradict each other only if they differ at an index that both have', () => {
  const of = (lastIndex: number, ...terms: [number, number][]): Timeline => ({ terms, lastIndex });
  const own = of(20, [3, 5], [7, 15]);
  for (const [other, expected] of [
    [of(0), false],
    [of(4, [1, 1]), false],
    [of(14, [3, 5]), false],
    [of(30, [3, 5], [7, 15], [8, 21]), false],
    [of(30, [9, 25]), false],
    [of(15, [3, 5]), true],
    [of(30, [3, 5], [6, 15]), true],
    [of(30, [5, 25]), true],
  ] as const)
    assert.deepEqual(
      [contradicts(own, other), contradicts(other, own)],
      [expected, expected],
      JSON.stringify(other),
    );
});

test('the committed entries of the log continue the timeline of the state', () => {
  const { upgrade, store } = emptyState();
  upgrade(1, releaseOf('timeline'));
  const log = [0, 1, 1, 1, 4, 4, 6, 9, 9, 11];
  const { terms, lastIndex } = committedTimeline(store, { commitIndex: 8, termAt: (index) => log[index] });
  assert.deepEqual([terms.flat(), lastIndex], [[1, 1, 4, 4, 6, 6, 9, 7], 8]);
});

test('a malformed timeline is ignored', () => {
  for (const value of [undefined, null, 1, {}, { terms: [[1]], lastIndex: 1 }, { terms: [], lastIndex: '1' }])
    assert.equal(parseTimeline(value), null);
});
