import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { aofOf } from '#test/support/aof.js';
import { fileOf, length, listpack, string, time } from '#test/support/rdb.js';
import type { RdbItem } from '../../api/redis/rdb/items.ts';
import { TemporaryState } from '../../backup/archive/temporary-state.ts';
import { silentReporter } from '../../common/reporter.ts';
import { RELEASE } from '../../common/releases.ts';
import { encodeCommand } from '../../state/commands.ts';
import { checkState } from '../../state/saved/check-state.ts';
import { DirectRedis, loadDirectly } from './load-directly.ts';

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

/** Checks that the result is an ordinary state with the keys that the load has reported, and returns them. */
async function loaded(contents: Buffer[], skipUnsupported = false): Promise<string> {
  await using state = new TemporaryState('the test', new AbortController().signal);
  const { machine, store, directory } = state;
  const epochMs = Date.now();
  machine.load();
  machine.upgrade(RELEASE, 0);
  machine.apply(
    encodeCommand({ command: 'clock', epochMsMin: epochMs, epochMsMax: epochMs, isAfterDowntime: false }),
    5,
  );
  const { settings } = machine;
  const redis = new DirectRedis({ machine, store, dirtyBytesMax: 64 * 1024, check: () => state.check() });
  const file = join(directory, 'data');
  writeFileSync(file, Buffer.concat(contents));
  const options = { skipUnsupported, reporter: silentReporter, newSummary: () => new Lines() };
  const { keys, expired, summary } = await loadDirectly(redis, file, options);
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
