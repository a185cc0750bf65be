import assert from 'node:assert/strict';
import { test } from 'node:test';
import { formatPlay, parsePlay, playOf, type Play } from './play.ts';

const parse = (text: string): Play | null => parsePlay(text, () => 5);

test('a play survives a round trip through its URL', () => {
  const play: Play = {
    script: { kind: 'scene', name: 'cut-off' },
    seed: 1,
    takenOverMs: 812.25,
    actions: [
      { atMs: 812.25, kind: 'kill', server: 3 },
      { atMs: 900, kind: 'cut', server: 1, other: 2 },
      { atMs: 901.5, kind: 'put', server: 2, key: 'a&b', value: 'two words, = and #' },
      { atMs: 902, kind: 'jump-clock', server: 0, ms: -3_600_000 },
      { atMs: 903, kind: 'get', server: 4, key: 'x' },
      { atMs: 904, kind: 'put', server: 1, key: 'x', value: '' },
    ],
  };
  assert.deepEqual(parse(formatPlay(play)), play);
  for (const script of [
    { kind: 'free', servers: 3 },
    { kind: 'world' },
    { kind: 'scenario', name: 'Figure8' },
  ] as const)
    assert.deepEqual(parse(formatPlay(playOf(script, 8_145))), playOf(script, 8_145));
});

test('the URL of a random simulation is just its kvraft sim seed', () => {
  assert.equal(formatPlay(playOf({ kind: 'world' }, 8_145)), 'seed=8145');
});

test('invalid URLs are rejected', () => {
  const wrong = [
    '',
    'nothing',
    'servers=2',
    'servers=8',
    'servers=3.5',
    'seed=-1',
    'seed=x',
    'seed=1e99',
    'servers=5&until=soon',
    'servers=5&do=',
    'servers=5&do=1+explode+3',
    'servers=5&do=1+constructor+3',
    'servers=5&do=1+kill',
    'servers=5&do=1+kill+5',
    'servers=5&do=1+kill+1.5',
    'servers=5&do=-1+kill+1',
    'servers=5&do=1+cut+2+2',
    'servers=5&do=1+pause+2+-5',
    'servers=5&do=1+put+2++5',
    `servers=5&do=1+put+2+x+${'y'.repeat(300)}`,
    `servers=5${'&do=1+kill+1'.repeat(501)}`,
  ];
  for (const text of wrong) assert.equal(parse(text), null, text.slice(0, 60));
  assert.equal(
    parsePlay('scene=nothing', () => 0),
    null,
  );
});
