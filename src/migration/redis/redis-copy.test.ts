import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ReplyError, type RedisReply, type Send } from '../../api/collections/commands.ts';
import { describeKeys, readContents, type Side } from './key-reader.ts';
import { RedisCopy } from './redis-copy.ts';

/** A server that replies by the name of the command. */
function sideWith(replies: Record<string, RedisReply>, onCommand?: (args: readonly string[]) => void): Side {
  const send: Send = async (_, commands) =>
    commands.map((args) => (onCommand?.(args), replies[args[0] as string] ?? null));
  return { send, write: send, hasExpiryTimes: true, clock: { aheadMs: 0, errorMs: 0 } };
}

test('a large key that expires while it is read does not differ', async (t) => {
  for (const [ttlMs, expected] of [
    [0, []],
    [600_000, ['k']],
  ] as const) {
    const key = { TYPE: 'string', PEXPIRETIME: Date.now() + ttlMs, MEMORY: 1e6, GET: 'value' };
    const to = sideWith({ ...key });
    const from = sideWith(key, ([name]) => {
      if (name === 'GET') Object.assign(key, { TYPE: 'none', PEXPIRETIME: -2, GET: null });
    });
    assert.deepEqual(await new RedisCopy(from, to, t.signal).differing(0, ['k']), expected);
  }
});

test('without MEMORY USAGE, small keys are still read in batches', async () => {
  for (const [key, rows] of [
    [{ TYPE: 'string', STRLEN: 1, GET: 'v' }, [['v']]],
    [{ TYPE: 'list', LLEN: 1, LRANGE: ['v'] }, [['v']]],
    [{ TYPE: 'list', LLEN: 1e6, LRANGE: ['v'] }, null],
    [{ TYPE: 'list', LLEN: 1, LRANGE: ['v'.repeat(1e6)] }, null],
  ] as const) {
    const side = sideWith({ ...key, PEXPIRETIME: -1, MEMORY: new ReplyError('NOPERM') });
    const keys = await describeKeys(side, 0, ['k']);
    await readContents(side, 0, keys);
    assert.deepEqual(keys[0]?.rows, rows);
  }
});

test('a collection that is replaced during its copy is a difference, and leaves no temporary key', async (t) => {
  const [written, differences]: [string[], string[]] = [[], []];
  const key = { TYPE: 'list', PEXPIRETIME: -1, MEMORY: 1e6, LRANGE: Array<string>(1_000).fill('v') };
  const to = sideWith({ TYPE: 'none', PEXPIRETIME: -2 }, ([name, target]) => {
    written.push(`${name} ${target}`);
    if (name === 'RPUSH') Object.assign(key, { LRANGE: new ReplyError('WRONGTYPE') });
  });
  const copy = new RedisCopy(sideWith(key), to, t.signal);
  copy.onDifference = (_, name) => void differences.push(name);
  await copy.copyKeys(0, ['k'], true);
  assert.match(written.at(-1) as string, /^DEL k:kvraft-partial:/);
  assert.deepEqual(differences, ['k']);
});
