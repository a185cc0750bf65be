import assert from 'node:assert/strict';
import { utimesSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { aofOf, directoryWith, multiPart, savedAt } from '#test/support/aof.js';
import { largeCase } from '#test/support/full.js';
import { laterChangesIn } from '#test/support/later-changes.js';
import { fileOf, listpack, recordOf, string, time } from '#test/support/rdb.js';

const [MINUTE_MS, NOW_MS] = [60_000, Date.now()];
const STOP_MS = NOW_MS - 60 * MINUTE_MS;

type Files = Readonly<Record<string, Buffer | string>>;

/** Files with their time of modification. Later ones replace earlier ones. */
type Directory = readonly (readonly [Files, modifiedMs: number])[];

const aux = (name: string, value: string): string => `\xfa${string(name)}${string(value)}`;
const key = (name: string, value = 'v'): string => recordOf(`\0${string(value)}`, name);
const expiring = (name: string, atMs: number): string => `\xfc${time(atMs)}${key(name)}`;

/** `history` is a replication id and an offset, or empty. */
function dump(history: string, records: string, minutes = 0): Directory {
  const [id = '', offset = ''] = history.split(' ');
  const savedMs = STOP_MS + minutes * MINUTE_MS;
  const fields = id === '' ? '' : aux('repl-id', id) + aux('repl-offset', offset);
  return [[{ 'dump.rdb': fileOf(savedAt(savedMs) + fields + records) }, savedMs]];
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

const copied = (contents: Directory): Directory => contents.map(([files]) => [files, NOW_MS]);

const [A, B] = [key('a'), key('b')];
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
  'a newer snapshot without an id, as kvraft writes it': [dump('', B, 1), dump('x 9', A), null],
  'an older snapshot without an id that has been copied': [
    copied(dump('', B)),
    dump('x 9', A, 5),
    /5 minutes after/,
  ],
  'an append-only file that ended earlier': [log('', ['INCR n', 'INCR n'], 1), log('', ['INCR n']), null],
  'an append-only file that a later sync has rewritten': [
    log('', ['SET a 1', 'SET a v', 'SADD k x y']),
    log(A + recordOf(`\x14${listpack('y', 'x')}`), [], 1),
    null,
  ],
  'an append-only file with later writes': [
    log('', ['INCR n']),
    log('', ['INCR n', 'INCR n'], 5),
    /5 minutes after/,
  ],
  'snapshots from a shutdown beside append-only files': [
    [...log(A, [], 2), ...dump('x 9', A, 3)],
    [...log(B, []), ...dump('y 99', B, 1)],
    /another replication id/,
  ],
  'outdated snapshots beside append-only files': [
    [...dump('x 9', A), ...log(A, [], 1)],
    [...dump('x 5', A), ...log(A, ['SET b v'], 6)],
    /5 minutes after/,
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
      const found = await laterChangesIn(create(t, replica), create(t, primary), NOW_MS - 5_000);
      if (expected === null) assert.equal(found, null);
      else assert.match(found ?? '', expected);
    },
  );
