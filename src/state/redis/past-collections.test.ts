import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NO_ORIGIN } from '../../api/redis/request.ts';
import { createPrng } from '../../base/prng.ts';
import { RELEASE } from '../../common/releases.ts';
import { checkSaved, set } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';
import { EntryLog } from '../format/entry-log.ts';
import { namespaces } from '../format/namespaces.ts';
import { History } from '../history/history.ts';
import { getSaved } from '../history/saved-history.ts';
import { bytesOf } from '../history/segment.ts';
import { largeCase, sample, soak } from '#test/support/full.js';

const MIB = 1024 * 1024;
const SEEDS = soak ? 200 : sample(4);

const read = ({ opened }: Redis, line: string, at?: number): string =>
  opened.machine.redis
    .read({ database: 0, resp: 2, commands: [line.split(' ')], at }, NO_ORIGIN, 1, null)
    .encoded.toString('latin1');

const items = (count: number, tag = ''): string[] =>
  Array.from({ length: count }, (_, i) => `${tag}:${i}`.padEnd(100, '.'));

const listAt = (redis: Redis, key: string, at?: number): string => read(redis, `lrange ${key} 0 -1`, at);

/** A list that keeps its identity when it is renamed. */
interface List {
  edits: number;
}

test('each earlier collection is exact, and is refused only if it is large and was edited since', () => {
  const counts = { exact: 0, refused: 0 };
  for (let seed = 1; seed <= SEEDS; seed++) {
    const prng = createPrng(seed);
    const redis = new Redis({ workingSetBytes: seed % 2 === 0 ? 16_384 : MIB }, RELEASE, {
      bytesMax: 16 * MIB,
      msMax: Infinity,
    });
    const { machine } = redis.opened;
    const lists = new Map<string, List>();
    const seen: { key: string; at: number; reply: string; list: List; edits: number }[] = [];
    for (let step = 0; step < 60; step++) {
      const [key, other] = prng.chance(0.5) ? ['a', 'b'] : ['b', 'a'];
      const list = lists.get(key);
      const choice = prng.below(10);
      if (list === undefined) {
        redis.block([
          `del ${key}`,
          `rpush ${key} ${items([3, 100, 800][prng.below(3)]!, `${step}`).join(' ')}`,
        ]);
        lists.set(key, { edits: 0 });
      } else if (choice < 3) {
        const edit = [`lset ${key} 0 ${step}`, `ltrim ${key} 0 60`, `lpush ${key} ${items(200).join(' ')}`][
          choice
        ]!;
        redis.block([edit, `incr counter`]);
        list.edits++;
      } else if (choice === 3) redis.call('expire', key, 1e6 + step);
      else {
        lists.delete(key);
        if (choice < 6) lists.set(other, list);
        if (choice < 6) redis.call('rename', key, other);
        else if (choice === 6) redis.block([`lpop ${key}`, `del ${key}`]);
        else if (choice === 7) redis.client.do(redis.nowMs, set(`redis/0/${key}`, 'text'));
        else if (choice === 8) redis.call('flushall');
        else redis.client.do(redis.nowMs, { op: 'flush' });
        if (choice >= 8) lists.clear();
      }
      if (prng.chance(0.3)) redis.client.do(redis.nowMs, set('other', ''));
      if (prng.chance(0.3)) redis.settle();
      if (prng.chance(0.1)) {
        checkSaved(redis.opened);
        machine.load();
      }
      for (const [key, list] of lists)
        seen.push({ key, at: machine.version, reply: listAt(redis, key), list, edits: list.edits });
      for (const { key, at, reply, list, edits } of step === 59 ? seen : seen.slice(-4)) {
        const found = listAt(redis, key, at);
        const isRefused = list.edits > edits && reply.length > 4_096 && found.includes('edited in place');
        assert(isRefused || found === reply, `seed ${seed}: ${key} at ${at} is ${found.slice(0, 100)}`);
        counts[isRefused ? 'refused' : 'exact']++;
      }
    }
  }
  assert(counts.exact > sample(500) && counts.refused > sample(50), JSON.stringify(counts));
});

test('the edits of release 3 are not mistaken for an unchanged collection', (t) => {
  const redis = new Redis();
  const append = t.mock.method(History.prototype, 'append');
  redis.call('rpush', 'a', ...items(200));
  const history = append.mock.calls[0]?.this as History;
  // That release has left no entry for an edit, and its upgrade has left a note.
  t.mock.method(redis.opened.machine.internals.redis.pages, 'noteEdit', () => undefined, { times: 1 });
  redis.call('lset', 'a', 0, 'edited');
  const reply = listAt(redis, 'a');
  history.append('note', `${namespaces.machine}collectionHistory`, undefined);
  redis.call('del', 'a');
  assert.match(listAt(redis, 'a', 1), /^-WRONGTYPE .* upgraded/);
  assert.equal(listAt(redis, 'a', 2), reply);
});

test('collections that expire together can each be read before their own removal', () => {
  const redis = new Redis();
  for (const key of 'ab') redis.block([`rpush ${key} ${items(200).join(' ')}`, `pexpire ${key} 10`]);
  const reply = listAt(redis, 'b');
  redis.settle();
  assert.deepEqual([listAt(redis, 'b', 3), listAt(redis, 'b', 4)], [reply, '*0\r\n']);
});

/** Creates a list of 6 MB at version 6, and deletes it. */
function deletedList(bytesMax: number, isShort = false): Redis {
  const redis = new Redis({}, RELEASE, { bytesMax, msMax: Infinity });
  for (let i = 0; i < 6; i++) redis.call('rpush', 'a', ...items(10_000));
  if (isShort) redis.opened.machine.space.report('nearly-full', 'nearly-full');
  redis.call('del', 'a');
  redis.settle();
  assert.equal(redis.pageCount, 0);
  return redis;
}

test(
  'deleted pages are dropped at the byte limit or when space is short, without another write',
  largeCase,
  () => {
    for (const redis of [deletedList(2 * MIB), deletedList(Infinity, true)]) {
      const { machine, storage } = redis.opened;
      machine.save();
      const { parts, last } = getSaved(storage, 'redis')!;
      const bytes = parts.reduce((sum, part) => sum + bytesOf(part), last.bytes);
      assert(bytes < 3 * MIB, `${bytes} bytes`);
      assert.throws(() => read(redis, 'llen a', 6), { code: 'COMPACTED' });
    }
  },
);

test('a watch passes the pages of a deleted collection without reading them', (t) => {
  const redis = deletedList(16 * MIB);
  redis.call('set', 'b', '');
  assert.match(read(redis, 'lindex a -1', 6), /:9999\./);
  const { mock } = t.mock.method(EntryLog.prototype, 'read');
  assert.deepEqual(redis.opened.machine.past.changedKeys(7), ['redis/0/a', 'redis/0/b']);
  assert(mock.calls.reduce((sum, { result }) => sum + result!.length, 0) < MIB);
});
