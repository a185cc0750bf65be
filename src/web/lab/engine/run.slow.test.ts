import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { Action } from '../../../verification/sim/manual/actions.ts';
import { runWorld } from '../../../verification/sim/world.ts';
import type { Change, ServerState } from '../changes.ts';
import { playOf, type Play } from '../play.ts';
import { scenes } from '../scenes/index.ts';
import { Run } from './run.ts';

/** Starts a run and collects its recorded changes. */
function begin(play: Play): { readonly run: Run; readonly changes: Change[] } {
  const changes: Change[] = [];
  const run = new Run(play, (change) => changes.push(change));
  run.begin();
  return { run, changes };
}

const of = <Type extends Change['type']>(
  changes: readonly Change[],
  type: Type,
): Extract<Change, { readonly type: Type }>[] =>
  changes.filter((change): change is Extract<Change, { readonly type: Type }> => change.type === type);

const failureOf = (changes: readonly Change[]): string | null => of(changes, 'end')[0]?.failure ?? null;

describe('scenes', () => {
  for (const { name } of scenes) {
    test(`the ${name} scene reaches its last caption with any seed`, () => {
      const captionCounts = [1, 2, 3].map((seed) => {
        const { changes } = begin(playOf({ kind: 'scene', name }, seed));
        assert.equal(failureOf(changes), null, `seed ${seed}`);
        const sentences = of(changes, 'sentence');
        assert.equal(
          sentences.at(-1)?.atMs,
          of(changes, 'end')[0]?.atMs,
          'the scene ends with its last caption',
        );
        return sentences.length;
      });
      assert.ok(
        new Set(captionCounts).size === 1 && (captionCounts[0] ?? 0) > 4,
        `${captionCounts.join()} sentences`,
      );
    });
  }
});

test('recording a random simulation does not change its trace', () => {
  for (const seed of [2, 3]) {
    const lines: string[] = [];
    runWorld(seed, { onLine: (line) => lines.push(line) });
    const { changes } = begin(playOf({ kind: 'world' }, seed));
    assert.deepEqual(
      of(changes, 'line').map(({ text }) => text),
      lines,
    );
  }
});

test('replaying the user’s actions reproduces the same run', () => {
  const play = playOf({ kind: 'free', servers: 5 }, 3);
  const { run, changes } = begin(play);
  const actions: (Action & { readonly atMs: number })[] = [];
  const act = (afterMs: number, action: Action): void => {
    // Advance in several steps, as the page does.
    for (let step = 0; step < 7; step++) run.advance(run.edgeMs + afterMs / 7);
    run.do(action);
    actions.push({ ...action, atMs: run.edgeMs });
  };
  act(33.3, { kind: 'put', server: 1, key: 'x', value: '1' });
  act(41.7, { kind: 'kill', server: 0 });
  act(333, { kind: 'isolate', server: 1 });
  act(111.1, { kind: 'get', server: 2, key: 'x' });
  act(222.2, { kind: 'start', server: 0 });
  run.advance(run.edgeMs + 500);
  const again = begin({ ...play, actions });
  again.run.advance(run.edgeMs);
  assert.deepEqual(again.changes, changes);
});

test('the user can take over a scene at any point', () => {
  const script = { kind: 'scene', name: 'cut-off' } as const;
  const whole = begin(playOf(script)).changes;
  const takenOverMs = (of(whole, 'sentence')[2]?.atMs ?? 0) + 5.5;
  const action = { kind: 'rejoin', server: 0 } as const;
  const { run, changes } = begin({
    ...playOf(script),
    takenOverMs,
    actions: [{ ...action, atMs: takenOverMs }],
  });
  const before = whole.filter((change) => !('atMs' in change) || change.atMs <= takenOverMs);
  assert.deepEqual(
    changes.slice(0, before.length - 20),
    before.slice(0, -20),
    'the run matches the scene up to the takeover',
  );
  run.advance(takenOverMs + 500);
  assert.equal(of(changes, 'sentence').length, 3, 'the script has stopped');
  assert.equal(failureOf(changes), null);
});

/** Applies actions to a three-server cluster. `state` returns a server's final state. */
function after(
  actions: readonly Action[],
  forMs = 400,
): { state: (id: number) => ServerState; changes: Change[] } {
  const { run, changes } = begin(playOf({ kind: 'free', servers: 3 }));
  for (const action of actions) run.do(action);
  run.advance(run.edgeMs + forMs);
  const state = (id: number): ServerState => {
    const last = of(changes, 'server').findLast((change) => change.id === id);
    assert.ok(last !== undefined);
    return last.state;
  };
  return { state, changes };
}

const answers = (changes: readonly Change[]): string[] =>
  of(changes, 'answer')
    .slice(3)
    .map(({ outcome, text }) => `${outcome} ${text}`);

describe('user actions', () => {
  test('killing the leader triggers an election, and the server can be restarted', () => {
    const { state } = after([{ kind: 'kill', server: 0 }]);
    assert.equal(state(0).isUp, false);
    assert.ok(state(1).role === 'leader' || state(2).role === 'leader');
    const back = after([
      { kind: 'kill', server: 0 },
      { kind: 'start', server: 0 },
    ]);
    assert.equal(back.state(0).isUp, true);
  });

  test('an isolated leader steps down, and its write times out', () => {
    const { state, changes } = after(
      [
        { kind: 'isolate', server: 0 },
        { kind: 'put', server: 0, key: 'x', value: '1' },
      ],
      2_000,
    );
    assert.notEqual(state(0).role, 'leader');
    assert.deepEqual(state(0).keys, ['x = 0']);
    assert.deepEqual(answers(changes), ['unknown TIMEOUT']);
  });

  test('cutting and restoring a link affects only one direction', () => {
    const links = of(
      after([
        { kind: 'cut', server: 0, other: 1 },
        { kind: 'join', server: 0, other: 1 },
      ]).changes,
      'link',
    );
    assert.deepEqual(
      links.map(({ from, to, isCut }) => [from, to, isCut]),
      [
        [0, 1, true],
        [0, 1, false],
      ],
    );
  });

  test('a client can write and read a key', () => {
    const { changes, state } = after([{ kind: 'put', server: 1, key: 'y', value: 'hello world' }]);
    assert.deepEqual(answers(changes), ['ok done']);
    assert.deepEqual(state(2).keys, ['x = 0', 'y = hello world']);
    assert.deepEqual(answers(after([{ kind: 'get', server: 2, key: 'x' }]).changes), ['ok x = 0']);
  });

  test('slow disks, full disks and clock jumps appear in the server state', () => {
    const { state } = after([
      { kind: 'slow-disk', server: 1, ms: 100 },
      { kind: 'fill-disk', server: 1 },
      { kind: 'jump-clock', server: 1, ms: 3_600_000 },
    ]);
    assert.deepEqual(state(1).troubles, ['slow disk', 'full disk', 'clock +1 h']);
    const { state: later } = after([
      { kind: 'slow-disk', server: 1, ms: 100 },
      { kind: 'slow-disk', server: 1, ms: 0 },
      { kind: 'fill-disk', server: 1 },
      { kind: 'empty-disk', server: 1 },
    ]);
    assert.deepEqual(later(1).troubles, []);
  });

  test('writes fail once all disks are full', () => {
    const { run, changes } = begin(playOf({ kind: 'free', servers: 3 }));
    for (const server of [0, 1, 2]) run.do({ kind: 'fill-disk', server });
    for (const value of ['1', '2']) {
      run.do({ kind: 'put', server: 0, key: 'x', value });
      run.advance(run.edgeMs + 100);
    }
    const [first, second] = answers(changes);
    assert.equal(first, 'ok done');
    assert.match(second ?? '', /NO_SPACE$/);
  });

  test('the other servers replace a frozen leader', () => {
    const { state } = after([{ kind: 'pause', server: 0, ms: 1_000 }], 900);
    assert.equal(state(0).role, 'leader', 'the frozen server still considers itself the leader');
    assert.ok(state(1).role === 'leader' || state(2).role === 'leader');
  });
});
