import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { aofOf } from '#test/support/aof.js';
import { compressedRun, fileOf, length, listpack, magicOf, string, time } from '#test/support/rdb.js';
import type { Row } from '../../api/collections/read.ts';
import type { RdbItem } from '../../api/redis/rdb/items.ts';
import { createPrng } from '../../base/prng.ts';
import { TemporaryState } from '../../backup/archive/temporary-state.ts';
import { noProgress, silentReporter } from '../../common/reporter.ts';
import { RELEASE } from '../../common/releases.ts';
import { encodeCommand } from '../../state/commands.ts';
import { namespaces, prefixRange } from '../../state/format/namespaces.ts';
import { PageStore } from '../../state/pages/pages.ts';
import { checkState } from '../../state/saved/check-state.ts';
import { DirectRedis } from '../aof/direct-redis.ts';
import { loadDirectly } from './load-redis-data.ts';

const LATER_MS = 4_000_000_000_000;

const shown = (item: RdbItem): string[] =>
  item.kind === 'key'
    ? [
        `${item.database}/${item.name}=${item.type === 'set' ? 'members' : item.rows.join(' ').slice(0, 9)}${item.expiresAtMs ? '@' : ''}`,
      ]
    : [];

class Lines {
  readonly lines = new Set<string>();

  add(items: readonly RdbItem[]): void {
    const isLive = (item: RdbItem): boolean =>
      item.kind === 'key' && item.isFirst && (item.expiresAtMs ?? Infinity) >= LATER_MS;
    for (const line of items.filter(isLive).flatMap(shown)) this.lines.add(line);
  }
}

function openEmpty(): TemporaryState {
  const state = new TemporaryState('the test', new AbortController().signal);
  const { machine } = state;
  const epochMs = Date.now();
  machine.load();
  machine.upgrade(RELEASE, 0);
  machine.apply(
    encodeCommand({ command: 'clock', epochMsMin: epochMs, epochMsMax: epochMs, isAfterDowntime: false }),
    5,
  );
  return state;
}

/** Does not end the load. */
async function load(
  state: TemporaryState,
  contents: Buffer[],
  skipUnsupported: boolean,
  reporter = silentReporter,
) {
  const { machine, store, directory } = state;
  const redis = new DirectRedis({ machine, store, dirtyBytesMax: 64 * 1024, check: () => state.check() });
  const file = join(directory, 'data');
  writeFileSync(file, Buffer.concat(contents));
  let summary = new Lines();
  const options = { skipUnsupported, reporter, newSummary: () => (summary = new Lines()) };
  return { redis, ...(await loadDirectly(redis, file, options)), summary };
}

/** Checks that the result is an ordinary state with the keys that the load has reported, and returns them. */
async function loaded(contents: Buffer[], skipUnsupported = false): Promise<string> {
  await using state = openEmpty();
  const { machine, store } = state;
  const { settings } = machine;
  const { redis, keys, expired, summary } = await load(state, contents, skipUnsupported);
  await redis.end();
  const stored = new Lines();
  for await (const parts of redis.parts()) stored.add(parts);
  assert.deepEqual([...summary.lines].sort(), [...stored.lines].sort());
  const { keyCount, stateHash, savedStateHash } = checkState(store);
  assert.deepEqual([keyCount, stateHash, savedStateHash], [keys, machine.stateHash(), stateHash]);
  assert.deepEqual([machine.settings, machine.importedDatabases, machine.isRemoving], [settings, [], false]);
  assert.deepEqual(machine.redis.flushes ?? [], []);
  assert.equal(machine.oldestVersion, machine.version, 'the history starts at the loaded keys');
  return `${[...stored.lines].slice(0, 8).join(' ')}; ${keys} keys, ${expired} expired`;
}

const text = (name: string, value: string, atMs?: number): string =>
  `${atMs === undefined ? '' : `\xfc${time(atMs)}`}\0${string(name)}${string(value)}`;

const SNAPSHOT = fileOf(
  `${text('a', '1', 5)}${text('b', '2', LATER_MS)}\x10${string('h')}${listpack('f', 'v')}` +
    `\x02${string('s')}${length(600)}${Array.from({ length: 600 }, (_, at) => string(`member ${at}`)).join('')}`,
);

test('a snapshot is loaded without its expired keys', async () => {
  assert.match(await loaded([SNAPSHOT]), /^0\/b=2@ 0\/h=f,v 0\/s=members; 3 keys, 1 expired$/);
});

test('commands can renew an expired key of a snapshot, even if the file does not end like commands', async () => {
  const commands = aofOf('PERSIST a', 'INCR a', 'DEL s', 'SET c 3 PXAT 9', 'HSETEX h PXAT 9 FIELDS 1 g w');
  for (const end of ['', '*2\r\n$3\r\nDE'])
    assert.equal(
      await loaded([SNAPSHOT, commands, Buffer.from(end)]),
      '0/a=2 0/b=2@ 0/h=f,v; 3 keys, 1 expired',
    );
});

test('a string that replaces a large collection leaves none of its pages', async () => {
  assert.equal(
    await loaded([SNAPSHOT, aofOf('SET s 1', 'SET b 3')]),
    '0/b=3 0/h=f,v 0/s=1; 3 keys, 1 expired',
  );
});

test('swapped databases get their numbers, and flushed keys leave nothing behind', async () => {
  const numbers = Array.from({ length: 1_200 }, (_, at) => at);
  const commands = aofOf(
    ...['SELECT 5', ...numbers.map((at) => `SET gone${at} x`), 'SELECT 0', `RPUSH k ${numbers.join(' ')}`],
    ...['SELECT 1', `SET k one PXAT ${LATER_MS}`, 'SELECT 2', ...numbers.map((at) => `SET z${at} x`)],
    ...['SWAPDB 0 1', 'SWAPDB 1 2', 'RPUSH k last', 'SELECT 5', 'FLUSHDB', 'SELECT 1'],
    `DEL ${numbers
      .slice(1, 999)
      .map((at) => `z${at}`)
      .join(' ')}`,
    `DEL ${numbers
      .slice(1_000)
      .map((at) => `z${at}`)
      .join(' ')}`,
  );
  assert.equal(await loaded([commands]), '0/k=one@ 1/z0=x 1/z999=x 2/k=0 1 2 3 4; 4 keys, 0 expired');
});

test('unsupported keys stop the load, or leave no placeholder', async () => {
  const commands = aofOf('SET a 1', 'JSON.SET j $ 1', 'SELECT 20', 'SET far 1');
  await assert.rejects(
    loaded([commands]),
    /nothing was loaded[^]*redis\/20\/far[^]*redis\/0\/j[^]*at least 21/,
  );
  assert.equal(await loaded([commands], true), '0/a=1; 1 keys, 0 expired');
});

type Member = readonly [name: string, score: number];

/** In the order in which Redis saves a sorted set. */
function randomMembers(count: number): Member[] {
  const prng = createPrng(count);
  const members = Array.from({ length: count }, (_, at): Member => [
    `member ${at}`,
    Math.round(900 * prng.float() - 450),
  ]);
  return members.sort(([a, first], [b, second]) => second - first || (a < b ? 1 : -1));
}

const scored = ([name, score]: Member): string => string(name) + string(String(score));

/** A collection of this RDB type with the key `k`. */
const collection = (type: string, rows: readonly string[]): string =>
  `${type}${string('k')}${length(rows.length)}${rows.join('')}`;

test('the pages of a large collection are each written about once', async (t) => {
  const members = randomMembers(20_000);
  const types = {
    '\x02': members.map(([name]) => string(name)),
    '\x03': members.map(scored),
    '\x04': members.map(scored),
  };
  for (const [type, rows] of Object.entries(types)) {
    await using state = openEmpty();
    const { mock } = t.mock.method(PageStore.prototype, 'write');
    await load(state, [fileOf(collection(type, rows))], false);
    const pages = new Set(mock.calls.map(({ arguments: [, page] }) => page)).size;
    assert(pages > 300 && mock.callCount() < 1.5 * pages, `${mock.callCount()} writes of ${pages} pages`);
    mock.restore();
  }
});

type Field = readonly [name: string, atMs: number];

/** A snapshot of Valkey with the hash `k`. A field without a TTL has the time -1. */
const expiringHash = (fields: readonly Field[]): Buffer =>
  fileOf(
    collection(
      '\x16',
      fields.map(([name, atMs]) => string(name) + string('v') + time(atMs)),
    ),
    magicOf(80),
  );

const randomFields = (count: number): Field[] =>
  Array.from({ length: count }, (_, at) => [
    `field ${at}`,
    at % 10 === 0 ? -1 : LATER_MS + ((at * 7_919) % 9_973),
  ]);

test('the pages of a large hash with TTLs are each written about once', async (t) => {
  await using state = openEmpty();
  const { mock } = t.mock.method(PageStore.prototype, 'write');
  await load(state, [expiringHash(randomFields(10_000))], false);
  const pages = new Set(mock.calls.map(({ arguments: [, page] }) => page)).size;
  assert(pages > 300 && mock.callCount() < 1.5 * pages, `${mock.callCount()} writes of ${pages} pages`);
});

test('a hash of any size keeps its TTLs, and loses the fields that have expired by the end of the load', async () => {
  for (const count of [3, 200, 2_000]) {
    const live: Field[] = [['l'.repeat(9_000), LATER_MS], ...randomFields(count)];
    const file = expiringHash([['expired', 5], ...live, ['renewed', 5], ['field 1', LATER_MS - 1]]);
    await using state = openEmpty();
    const { redis } = await load(state, [file, aofOf('HPERSIST k FIELDS 1 renewed')], false);
    await redis.end();
    const stored: Row[] = [];
    for await (const parts of redis.parts()) stored.push(...parts.flatMap(({ rows }) => rows));
    assert.deepEqual(
      new Map(stored.map(([name, , atMs = -1]) => [name, Number(atMs)])),
      new Map([...live, ['renewed', -1]]),
    );
    assert.equal(state.machine.redis.peek('redis/0/k')?.length, live.length + 1);
    assert.equal(checkState(state.store).stateHash, state.machine.stateHash());
  }
});

test('the progress of a load covers the writing of sorted rows, and never goes back', async (t) => {
  const file = fileOf(
    collection(
      '\x02',
      randomMembers(50_000).map(([name]) => string(name)),
    ),
  );
  const { mock } = t.mock.method(PageStore.prototype, 'write');
  const steps: (readonly [share: number, writes: number])[] = [];
  const update = (done: number, total: number): void => void steps.push([done / total, mock.callCount()]);
  await using state = openEmpty();
  await load(state, [file], false, { ...silentReporter, progress: () => ({ ...noProgress, update }) });
  const shares = steps.map(([share]) => share);
  assert.deepEqual(
    shares,
    shares.toSorted((a, b) => a - b),
  );
  assert.equal(shares.at(-1), 1);
  const [halfway = 0] = steps.find(([, writes]) => writes > mock.callCount() / 2) ?? [];
  assert(halfway > 0.5 && halfway < 0.85, `${halfway} after half of the pages`);
});

test('both trees of a large sorted set agree, in any order and with repeated members', async () => {
  const members: Member[] = [['l'.repeat(9_000), 500], ...randomMembers(3_000), ['zero', -451]];
  const repeated: Member[] = [
    ['zero', 3],
    ['zero', -451],
    ['zero', 3],
  ];
  const byName = members.toSorted(([a], [b]) => (a < b ? -1 : 1));
  for (const rows of [members, [...byName, ...repeated]]) {
    await using state = openEmpty();
    const file = fileOf(`\xfc${time(LATER_MS)}${collection('\x03', rows.map(scored))}`);
    const { redis } = await load(state, [file], false);
    const names = members.map(([name]) => name);
    const reads = [
      ['ZREVRANGE', 'k', '0', '-1'],
      ['ZMSCORE', 'k', ...names],
      ['ZCARD', 'k'],
      ['PEXPIRETIME', 'k'],
    ];
    assert.deepEqual(await redis.read(0, reads), [
      names,
      members.map(([, score]) => String(score)),
      names.length,
      LATER_MS,
    ]);
    await redis.end();
    assert.equal(checkState(state.store).stateHash, state.machine.stateHash());
  }
});

test('a large sorted set that is skipped halfway or has expired leaves nothing', async () => {
  const rows = randomMembers(1_200).map(scored);
  const skipped = fileOf(collection('\x03', rows.toSpliced(1_100, 0, compressedRun(64_000) + string('1'))));
  const expired = fileOf(`\xfc${time(5)}${collection('\x03', rows)}`);
  for (const contents of [[skipped], [expired, aofOf('ZADD k 1 m')]]) {
    await using state = openEmpty();
    await (await load(state, contents, true)).redis.end();
    await new Promise((resolve) => state.store.whenDurable(resolve));
    assert.equal(checkState(state.store).keyCount, 0);
    assert.deepEqual([...state.store.range(prefixRange(namespaces.page))], []);
  }
});
