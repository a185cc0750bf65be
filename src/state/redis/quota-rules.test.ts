import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';

/** Database 0 has a stream, a list and a set, and database 1 a string. */
function filled(): Redis {
  const redis = new Redis();
  redis.block([
    'xgroup create stream group 0 mkstream',
    'xadd stream 1 a b',
    'rpush list a b',
    'sadd set a b',
  ]);
  redis.block(['select 1', 'set other value']);
  return redis;
}

/** Database 0 is above its quota. Database 1 has no quota. */
function overQuota(): Redis {
  const redis = filled();
  redis.client.do(1, {
    op: 'access',
    change: { action: 'set-quota', prefix: 'redis/0/', bytes: 1, keys: 1 },
  });
  redis.settle();
  return redis;
}

const READ = 'xreadgroup group group consumer streams stream >';
const script = (...calls: string[]): string[] => [
  'eval',
  calls
    .map((call) => (call.startsWith('#!') ? call : `redis.call('${call.replaceAll(' ', "','")}')`))
    .join('\n'),
  '0',
];
const GROW = `set new ${'x'.repeat(100)}`;

const cases: readonly (readonly [isAllowed: boolean, ...commands: (string | string[])[]])[] = [
  [true, READ],
  [true, READ, 'xautoclaim stream group another 0 0'],
  [false, READ, GROW],
  [false, 'xadd stream 2 a b'],
  [true, 'rpoplpush list list-of-active-jobs'],
  [true, 'smove set set-of-active-jobs a'],
  [true, script('get missing', 'del missing', GROW)],
  [false, script('get missing', GROW, 'lpop list')],
  [true, script('rpoplpush list active', GROW)],
  [false, script('lpop list'), script(GROW)],
  [false, script('lpop list'), GROW],
  [false, script('#!lua', 'lpop list', GROW)],
  [true, script('#!lua flags=allow-oom', GROW)],
];

/** Requests that move nothing from under the quota. */
const moves = (isAllowed: boolean): typeof cases => [
  [isAllowed, 'select 1', 'move other 0'],
  [isAllowed, script('rpoplpush missing active', GROW)],
];

function assertCases(create: () => Redis, refusal: string, tried: typeof cases): void {
  for (const [isAllowed, ...lines] of tried) {
    const redis = create();
    const commands = lines.map((line) => (typeof line === 'string' ? line.split(' ') : line));
    const { version } = redis.opened.machine;
    const { status } = redis.send({ commands, ...(commands.length > 1 && { watched: [] }) });
    const isChanged = redis.opened.machine.version > version;
    assert.deepEqual([lines, status, isChanged], [lines, isAllowed ? 'ok' : refusal, isAllowed]);
    checkSaved(redis.opened);
  }
}

test('a storage quota refuses producers, but not consumers', () => {
  assertCases(overQuota, 'quota-exceeded', [...cases, ...moves(false)]);
});

test('a nearly full disk refuses producers, but not consumers', () => {
  const nearlyFull = (): Redis => {
    const redis = filled();
    redis.opened.machine.space.report('nearly-full', 'nearly-full');
    redis.settle();
    return redis;
  };
  assertCases(nearlyFull, 'no-space', [...cases, ...moves(true)]);
});
