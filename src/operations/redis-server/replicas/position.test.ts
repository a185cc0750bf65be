import assert from 'node:assert/strict';
import { utimesSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { aofOf, directoryWith, multiPart, savedAt } from '#test/support/aof.js';
import { largeCase } from '#test/support/full.js';
import { laterChangesIn } from '#test/support/later-changes.js';
import { fileOf, listpack, recordOf, string, time } from '#test/support/rdb.js';
import { digestOf, laterChanges } from './position.ts';

const [MINUTE_MS, NOW_MS] = [60_000, Date.now()];
const [STOP_MS, LATER_MS] = [NOW_MS - 60 * MINUTE_MS, NOW_MS + 600 * MINUTE_MS];
const LOADED_MS = NOW_MS - 45 * MINUTE_MS;

type Files = Readonly<Record<string, Buffer | string>>;

/** Files with their time of modification. Later ones replace earlier ones. */
type Directory = readonly (readonly [Files, modifiedMs: number])[];

const aux = (name: string, value: string): string => `\xfa${string(name)}${string(value)}`;
const key = (name: string, value = 'v'): string => recordOf(`\0${string(value)}`, name);
const expiring = (name: string, atMs: number): string => `\xfc${time(atMs)}${key(name)}`;

/** `history` is a replication id and an offset, or empty. */
function dump(history: string, records: string, minutes = 0, version = '7.2.0'): Directory {
  const [id = '', offset = ''] = history.split(' ');
  const savedMs = STOP_MS + minutes * MINUTE_MS;
  const fields = id === '' ? '' : aux('repl-id', id) + aux('repl-offset', offset);
  return [[{ 'dump.rdb': fileOf(aux('redis-ver', version) + savedAt(savedMs) + fields + records) }, savedMs]];
}

const log = (base: string, commands: readonly string[], minutes = 0): Directory => [
  [multiPart(fileOf(base), aofOf(...commands)), STOP_MS + minutes * MINUTE_MS],
];

function create(t: TestContext, contents: Directory): string {
  const directory = directoryWith(t, Object.assign({}, ...contents.map(([files]) => files)) as Files);
  for (const [files, ms] of contents)
    for (const name of Object.keys(files)) utimesSync(join(directory, name), ms / 1_000, ms / 1_000);
  return directory;
}

const [A, B] = [key('a'), key('b')];
const LONG_KEY = key('k'.repeat(9_000));
/** A thousand keys that expire within ten minutes before and after this time. */
const spread = (atMs: number): string =>
  Array.from({ length: 1_000 }, (_, n) => expiring(`s${n}`, atMs + 1_200 * (n - 500))).join('');
const list = (...elements: string[]): string => recordOf(`\x12\x01\x02${listpack(...elements)}`);

const CASES: Readonly<
  Record<string, readonly [primary: Directory, replica: Directory, found: RegExp | null]>
> = {
  'a replica without files': [dump('x 9', A), [], null],
  'a replica that stopped first': [dump('x 9', B), dump('x 5', A, 1), null],
  'an offset that only PINGs have advanced': [dump('x 9', A + B), dump('x 99', B + A, 1), null],
  'a killed primary with an old snapshot': [
    dump('x 9', A),
    dump('x 99', A + B, 1),
    /offset is 90 bytes ahead/,
  ],
  'a later deletion': [dump('x 9', A + B), dump('x 99', A, 1), /ahead/],
  'a later value': [dump('x 9', A), dump('x 99', key('a', 'w'), 1), /ahead/],
  'a key that has moved to another database': [dump('x 9', A), dump('x 99', `\xfe\x01${A}`, 1), /ahead/],
  'a list in another order': [dump('x 9', list('a', 'b')), dump('x 99', list('b', 'a'), 1), /ahead/],
  'a failover without writes': [dump('x 9', A), dump('y 99', A, 1), null],
  'a failover with writes': [dump('x 9', A), dump('y 99', A + B, 1), /another replication id/],
  'a former primary that wrote longer than its successor': [
    dump('x 99', A, 1),
    dump('y 9', B),
    /another replication id/,
  ],
  'a primary without files': [[], dump('x 9', A), /the primary had no files/],
  'a primary without files, and an empty snapshot from the first sync': [[], dump('x 0', ''), null],
  'a primary without files, and keys that have expired': [[], dump('x 0', expiring('a', STOP_MS)), null],
  "a key that a module's command has written": [
    log(A, ['SET b v']),
    log(A, ['SET b v', 'JSON.SET j $ 1'], 1),
    /other keys/,
  ],
  'a primary that has returned empty': [log('', [], 1), log(A, []), /the primary's files had none/],
  'a key that has expired since the load': [
    dump('x 9', A + expiring('b', NOW_MS - 1_000)),
    dump('y 99', A, 1),
    null,
  ],
  'a later key with a TTL': [
    dump('x 9', A),
    dump('x 99', A + expiring('b', NOW_MS + 60 * MINUTE_MS), 1),
    /ahead/,
  ],
  'a key that has expired since the load, beside one that has not': [
    dump('x 9', expiring('a', NOW_MS - 1) + expiring('b', NOW_MS + MINUTE_MS)),
    dump('y 99', expiring('b', NOW_MS + MINUTE_MS)),
    null,
  ],
  'a key that has expired only on the primary': [
    dump('x 9', A + expiring('b', NOW_MS - 1_000)),
    dump('x 99', A + expiring('b', LATER_MS)),
    /ahead/,
  ],
  'a later key that expires soon': [
    dump('x 9', A),
    dump('x 99', A + expiring('b', NOW_MS + 5 * MINUTE_MS)),
    /ahead/,
  ],
  'many keys that expire around now': [dump('x 9', spread(NOW_MS)), dump('y 9', spread(NOW_MS)), null],
  'many keys that expire around now, in an append-only file': [
    dump('x 9', spread(NOW_MS) + A),
    log(spread(NOW_MS), ['SET a v']),
    null,
  ],
  'a TTL that is longer by a millisecond': [
    dump('x 9', expiring('a', LATER_MS)),
    dump('x 99', expiring('a', LATER_MS + 1)),
    /other keys or TTLs/,
  ],
  'a TTL that has been removed': [dump('x 9', expiring('a', LATER_MS)), dump('x 99', A), /ahead/],
  'a later TTL of a field': [
    log('', ['HSET h f v', `HPEXPIREAT h ${LATER_MS} FIELDS 1 f`]),
    log('', ['HSET h f v', `HPEXPIREAT h ${LATER_MS + 1} FIELDS 1 f`]),
    /other keys or TTLs/,
  ],
  'the own times of a replica of Redis 6': [
    dump('x 9', spread(NOW_MS), 0, '6.2.6'),
    dump('x 99', spread(NOW_MS + 20), 0, '6.2.6'),
    null,
  ],
  'a later TTL among the own times of Redis 6': [
    dump('x 9', spread(LATER_MS) + expiring('a', LATER_MS), 0, '6.2.6'),
    dump('x 99', spread(LATER_MS + 20) + expiring('a', LATER_MS + MINUTE_MS), 0, '6.2.6'),
    /ahead/,
  ],
  'TTLs that two keys of Redis 6 have traded': [
    dump('x 9', expiring('a', LATER_MS) + expiring('b', LATER_MS + MINUTE_MS), 0, '6.2.6'),
    dump('x 99', expiring('b', LATER_MS) + expiring('a', LATER_MS + MINUTE_MS), 0, '6.2.6'),
    /ahead/,
  ],
  'a later key that kvraft cannot represent': [dump('x 9', A), dump('x 99', A + LONG_KEY), /ahead/],
  'only a key that kvraft cannot represent': [[], dump('x 9', LONG_KEY), /had no files/],
  'a key that the load has skipped': [dump('x 9', A + LONG_KEY), dump('y 9', A + LONG_KEY), null],
  'a primary with a later snapshot that has no id': [dump('', B, 1), dump('x 9', A), /no replication offset/],
  'an append-only file that has diverged, and ended earlier': [
    log('', ['SET a 1', 'SET b 1'], 5),
    log('', ['SET a 1', 'SET c 1']),
    /no replication offset/,
  ],
  'an append-only file that a later sync has rewritten': [
    log('', ['SET a 1', 'SET a v', 'SADD k x y']),
    log(A + recordOf(`\x14${listpack('y', 'x')}`), [], 1),
    null,
  ],
  'snapshots from a shutdown beside append-only files': [
    [...log(A, [], 2), ...dump('x 9', A, 3)],
    [...log(B, []), ...dump('y 99', B, 1)],
    /another replication id/,
  ],
  'such snapshots of a replica that lags, whatever their dates': [
    [...log(A + B, [], 2), ...dump('x 9', A + B)],
    [...log(A, [], 5), ...dump('x 5', A)],
    null,
  ],
  "a snapshot that lacks the writes in the replica's append-only file, but has a later date": [
    [...log(A, []), ...dump('x 9', A, 1)],
    [...log(A + B, []), ...dump('x 5', A, 5)],
    /no replication offset/,
  ],
  "a snapshot with writes that the primary's append-only file lacks": [
    [...log(A, []), ...dump('x 9', A + B, 1)],
    dump('x 9', A + B),
    /no replication offset/,
  ],
  'a damaged snapshot beside an append-only file': [
    [...log(A, []), ...dump('x 9', `${A}\x63`)],
    log(A, []),
    null,
  ],
  'a damaged snapshot': [dump('x 9', A), dump('x 99', `${A}\x63`, 1), /cannot be compared.*damaged/],
};

const needsReplay = (contents: Directory): boolean =>
  contents.some(([files]) =>
    Object.entries(files).some(([name, { length }]) => name.includes('incr') && length > 0),
  );

for (const [name, [primary, replica, expected]] of Object.entries(CASES))
  test(
    `${expected === null ? 'no later changes' : 'later changes'}: ${name}`,
    needsReplay([...primary, ...replica]) ? largeCase : {},
    async (t) => {
      const found = await laterChangesIn(create(t, replica), create(t, primary), LOADED_MS);
      if (expected === null) assert.equal(found, null);
      else assert.match(found ?? '', expected);
    },
  );

test('a digest of release 6 proves the same keys only if none has a TTL', async (t) => {
  const names = { snapshot: 'dump.rdb', isAppendOnly: false, appendFile: 'a', appendDirectory: 'b' };
  const compare = async (primary: string, replica: string): Promise<string | null> => {
    const { startMs, sums } = await digestOf(join(create(t, dump('', primary)), 'dump.rdb'), LOADED_MS);
    const directory = create(t, dump('', replica));
    const loaded = { writtenMs: NOW_MS, history: null, digest: { startMs, sums } };
    return laterChanges({ file: join(directory, 'dump.rdb'), directory, names }, loaded);
  };
  assert.equal(await compare(A + expiring('b', LOADED_MS + MINUTE_MS), A), null);
  assert.match((await compare(A, B)) ?? '', /other keys/);
  assert.match((await compare(expiring('a', LATER_MS), A)) ?? '', /other keys/);
  assert.match((await compare(expiring('a', LATER_MS), expiring('a', LATER_MS + 1))) ?? '', /not recorded/);
});

test('a digest has the sums that release 6 computes', async (t) => {
  const file = join(create(t, dump('', A + expiring('b', LATER_MS))), 'dump.rdb');
  const { sums } = await digestOf(file, LOADED_MS);
  assert.deepEqual([sums.length, sums[15], sums[31]], [32, 525_086_133, 1_313_239_497]);
});
