import assert from 'node:assert/strict';
import { test } from 'node:test';
import { compressedRun, fileOf, itemsOf, recordOf, time } from '#test/support/rdb.js';
import type { RdbItem } from '../../api/redis/rdb/items.ts';
import { silentReporter } from '../../common/reporter.ts';
import { SourceProgress } from '../progress.ts';
import { AofReplay, TemporaryRedis, type Chunk } from './replay.ts';

const LATER_MS = 4_000_000_000_000;

function shown(item: RdbItem): string {
  if (item.kind === 'aux') return item.name;
  if (item.kind === 'library') return `library ${item.name}`;
  const key = `${item.database}/${item.name.slice(0, 9)}`;
  if (item.kind === 'loss') return [key, item.what, item.detail].join(' ').trim();
  return `${key}=${item.rows.join(' ')}${item.expiresAtMs === null ? '' : `@${item.expiresAtMs}`}`;
}

/** Each file has commands that are separated by semicolons. `base` has the records of a snapshot. */
async function replayed(files: string | string[], base = ''): Promise<string[]> {
  await using redis = new TemporaryRedis(new AbortController().signal);
  const replay = new AofReplay(redis);
  async function* chunks(text: string, isFirst: boolean): AsyncGenerator<Chunk> {
    if (isFirst) yield { items: itemsOf([fileOf(base)]), commands: [] };
    yield { items: [], commands: text.split('; ').map((line) => line.split(' ')) };
  }
  using progress = new SourceProgress(silentReporter, '', 'bytes', 0);
  for (const [at, text] of [files].flat().entries()) await replay.addFile(chunks(text, at === 0), progress);
  const lines: string[] = [];
  for await (const items of replay.items()) lines.push(...items.map(shown));
  if (replay.skippedCommands.count > 0) lines.push(`skipped ${replay.skippedCommands.text}`);
  return replay.expiredCount === 0 ? lines : [...lines, `${replay.expiredCount} expired`];
}

test('keys expire only after the last command', async () => {
  assert.deepEqual(
    await replayed(
      `INCR k; PEXPIREAT k ${LATER_MS}; SET a 5 PXAT 9; INCR a; PERSIST a; SET b 5 PXAT 9; INCR b`,
      `\xfc${time(5)}\0\x01k\x017`,
    ),
    ['0/a=6', `0/k=8@${LATER_MS}`, '1 expired'],
  );
});

test('a command that gives a key its whole value keeps its place among the others', async () => {
  const cases = {
    'APPEND a 1; SET a 2; SET b 3; RENAME b c; SET b 4': '0/a=2 0/b=4 0/c=3',
    'SET a 1; FLUSHDB; SET b 2': '0/b=2',
    'RPUSH l a b; SET wa 2; SET wb 1; SORT l BY w* STORE s; SET wa 0; DEL l wa wb': '0/s=b a',
    'HSET h f 1 f 2; HMSET h g 3; SADD s m m; RPUSH l a; RPUSH l b': '0/h=f,2 g,3 0/l=a b 0/s=m',
    [`SET a 1 PXAT ${LATER_MS}; SET a 2; SADD b m; SET b 3`]: '0/a=2 0/b=3',
  };
  for (const [commands, keys] of Object.entries(cases))
    assert.equal((await replayed(commands)).join(' '), keys, commands);
});

test('a failing command is skipped only if it depends on a SORT whose order Redis leaves open', async () => {
  const sort = (from: string, to: string): string => `SORT ${from} BY w* ALPHA LIMIT 0 1 STORE ${to}`;
  const commands = [
    'ZADD open 0 a 0 b; RPUSH fixed a b',
    `${sort('open', 'a')}; LREM a 0 a; LSET a 0 x`,
    `${sort('open', 'b')}; RENAME b c; LREM c 0 b; SADD c m`,
    `${sort('open', 'd')}; DEL d; LSET d 0 x`,
    `${sort('fixed', 'e')}; LREM e 0 a; LSET e 0 x`,
    'LSET f 0 x; DEL open fixed',
  ];
  assert.deepEqual(await replayed(commands.join('; ')), [
    '0/c=a',
    ...['d', 'e', 'f'].map((key) => `0/${key} command (LSET: ERR no such key)`),
    'skipped LSET a, SADD c',
  ]);
});

test('SORT stores ties in the order of Redis', async () => {
  const integers = Array.from({ length: 200 }, (_, at) => at);
  const commands = [
    'RPUSH a a b c d e f g h; SORT a BY w* ALPHA LIMIT 0 3 STORE a',
    'SADD b 3 1 a 2; SADD c a 3 1; SREM c a; SADD c 2',
    `SADD d ${integers.toReversed().join(' ')}`,
    ...['b', 'c', 'd'].map((key) => `SORT ${key} BY w* ALPHA STORE ${key}`),
  ];
  assert.deepEqual(await replayed(commands.join('; ')), [
    ...['0/a=h b c', '0/b=1 3 a 2', '0/c=3 1 2'],
    `0/d=${integers.join(' ')}`,
  ]);
});

test('hash fields expire only after the last command', async () => {
  const commands = [
    'HSETEX h PXAT 9 FIELDS 3 a 1 b 2 c 3; HINCRBY h a 1; HPERSIST h FIELDS 1 b',
    `HPEXPIREAT h ${LATER_MS} GT FIELDS 2 a b; HSETEX gone FIELDS 1 f v PXAT 9`,
  ];
  assert.deepEqual(await replayed(commands.join('; ')), [`0/h=a,2,${LATER_MS} b,2`, '1 expired']);
});

test('each file starts in database 0, and commands follow swapped databases', async () => {
  assert.deepEqual(
    await replayed([
      'SET a 1; SELECT 1; SET b 2; SWAPDB 0 1; INCR a; COPY a c DB 0; SELECT 2; SET d 4; MOVE d 1',
      'INCR b',
    ]),
    ['1/a=2', '1/d=4', '0/b=3', '0/c=2'],
  );
});

test('a key that an unsupported command has written is a loss, wherever it goes', async () => {
  assert.deepEqual(
    await replayed(
      'JSON.SET j $ 1; RENAME j k; SADD s a; BITOP NAND b x y; APPEND b z; SUNIONSTORE u s k; SET ok 1',
    ),
    [
      '0/b command (BITOP: ERR syntax error)',
      '0/k command (JSON.SET)',
      '0/ok=1',
      '0/s=a',
      '0/u command (JSON.SET)',
    ],
  );
});

test('the commands of later servers are replayed', async () => {
  const entries = [1, 2, 3, 4].map((id) => `XADD s ${id}-0 f v`);
  const claims = [1, 2].map((id) => `XCLAIM s g c 0 ${id}-0 TIME 5 RETRYCOUNT 1 FORCE JUSTID LASTID ${id}-0`);
  const deletions = 'XACKDEL s g IDS 1 1-0; XTRIM s ACKED MAXLEN = 0 LIMIT 9; XDELEX s IDS 2 2-0 3-0 DELREF';
  const strings = 'MSETEX 2 a 3 b 1; BITOP DIFF1 b b a; SET c 1 IFNE 2; DELEX a';
  const lines = await replayed([...entries, 'XGROUP CREATE s g 0', ...claims, deletions, strings].join('; '));
  assert.deepEqual(lines.slice(0, 2), ['0/b=\x02', '0/c=1']);
  assert.match(
    lines.slice(2).join(),
    /^0\/s=entry,4-0,f,v stream,4-0,4,3-0 group,g,2-0,2 consumer,g,c,\d+,\d+$/,
  );
});

test('it is no loss once it has been deleted, replaced or has expired', async () => {
  const large = recordOf(`\0${compressedRun(64_000)}`, 'large');
  assert.deepEqual(
    await replayed('BF.ADD a x; DEL a; BF.ADD b x; SET b 1; BF.ADD c x; PEXPIREAT c 9; DEL large', large),
    ['0/b=1', '1 expired'],
  );
  assert.deepEqual(await replayed('APPEND large x', large), ['0/large largeValue']);
});

test('invalid functions, long names and high databases are reported', async () => {
  const commands = [
    'FUNCTION LOAD #!lua\tname=lib\ncode',
    `SET ${'n'.repeat(9_000)} v; SET away 1; MOVE away 10000`,
    'SELECT 10000; SET high 1; INCR high; COPY high low DB 2',
  ];
  assert.deepEqual(await replayed(commands.join('; ')), [
    ...[
      '10000/away database above 9999',
      '10000/high database above 9999',
      "null/lib functions (ERR Error compiling function: user_function:2: '=' expected near '<eof>' (in FUNCTION))",
      '0/nnnnnnnnn longKey',
    ],
    ...['2/low database above 9999'],
  ]);
});

test('the libraries are those after the last command', async () => {
  const load = (name: string): string =>
    `FUNCTION LOAD #!lua\tname=${name}\nredis.register_function('${name}',function()end)`;
  const commands = [load('a'), 'FUNCTION FLUSH', load('b'), load('c'), 'FUNCTION DELETE b', 'FLUSHALL'];
  assert.deepEqual(await replayed(commands.join('; ')), ['library c']);
});

test('a script is refused', async () => {
  await assert.rejects(replayed('EVAL return 0'), /scripts instead of their writes/);
});
