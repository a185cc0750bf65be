import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { formOf, type Answered } from './interfaces/differences.ts';
import { accidentalProblems, fieldsOf } from './interfaces/interface.ts';
import { Records } from './interfaces/records.ts';
import { implies, RELEASED, records, releases } from './interfaces/releases.ts';

const item = (request: string, answer: unknown): Answered => ({ request, answer });
const long = 'a value that is longer than a reference to it';

/** Records a file `a.json` of releases 1, 2 and so on, in a temporary directory. */
async function recorded(context: TestContext, ...all: readonly (readonly Answered[])[]) {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  context.after(() => rmSync(directory, { recursive: true }));
  const own = new Records(directory);
  const write = (release: number, items: readonly Answered[]): Promise<void> =>
    own.write(String(release), 'a.json', JSON.stringify(items), async (_, text) => text);
  for (const [at, items] of all.entries()) await write(at + 1, items);
  return {
    own,
    write,
    read: (release: number): unknown => JSON.parse(own.read(String(release), 'a.json')),
    pathOf: (release: number): string => join(directory, String(release), 'interfaces', 'a.json'),
  };
}

test('every record has its hash, and every stored file is listed', () => {
  assert.ok(releases.length >= 5);
  for (const release of releases) {
    const listed = records.filesOf(release);
    for (const file of listed) records.read(release, file);
    const stored = readdirSync(join(RELEASED, release, 'interfaces'), { recursive: true, encoding: 'utf8' });
    assert.deepEqual(stored.filter((name) => !listed.includes(name)).sort(), ['hashes.json', 'types']);
  }
});

test('a record is restored from its difference, whatever has changed', async (context) => {
  const first = [item('a', 1), item('b', { long, list: [{ long }], gone: 1 }), item('c', { long, kind: [] })];
  const all = [
    first,
    first,
    [item('new', null), first[0]!, item('b', { long, list: [{ long, more: null }, 2], gone: 1 })],
    [item('b', { long, list: [{ long }] }), { ...first[0]!, corrected: 'a reason' }, first[2]!],
    [item('c', { long, kind: {} }), item('b', { long, list: [] })],
  ];
  const { read, pathOf, write } = await recorded(context, ...all);
  for (const [at, items] of all.entries()) assert.deepEqual(read(at + 1), items);
  assert.ok(!existsSync(pathOf(2)));
  assert.ok(!readFileSync(pathOf(3), 'utf8').includes(long));
  await assert.rejects(write(4, first), /not the newest/);
});

test('declarations are restored from their difference', () => {
  const [a, b, c] = ['export type A = 1;\n', 'export interface B {\n  b: 1;\n}\n', 'export type C = 1;\n'];
  const form = formOf('a.d.ts');
  assert.equal(form.differenceOf(a + b, c + a + b), `${c}// same: 0-1\n`);
  assert.equal(form.wholeOf(a + b, `${c}// same: 0-1\n`), c + a + b);
});

test('one edit corrects all releases, and is refused until their hashes are updated', async (context) => {
  const grown = { long, value: 'wrong', more: 1 };
  const [first, later] = [[item('a', { long, value: 'wrong' })], [item('a', grown)]];
  const { own, read, pathOf } = await recorded(context, first, later, later);
  writeFileSync(pathOf(1), readFileSync(pathOf(1), 'utf8').replace('wrong', 'right'));
  for (const release of [1, 2, 3]) assert.throws(() => read(release), /does not have its hash/);
  assert.equal(own.rehash().length, 3);
  assert.deepEqual(read(3), [item('a', { ...grown, value: 'right' })]);
});

test('a record implies another only if it begins with the same requests, and pins all of their responses', () => {
  const older = [item('a', { x: 1 }), item('b', 2)];
  assert.ok(implies([item('a', { x: 1, y: 1 }), item('b', 2), item('c', 3)], older));
  for (const newer of [
    [item('a', { y: 1 }), item('b', 2)],
    [item('a', { x: 1 }), item('c', 2)],
    [item('c', 3), ...older],
    older.slice(0, 1),
  ])
    assert.ok(!implies(newer, older), JSON.stringify(newer));
});

test('the recorder finds the problems that an interface does not provoke', () => {
  const status = { problems: [{ code: 'etcd-alarm' }, { code: 'logins-failing' }] };
  for (const answer of [{ output: fieldsOf([status]) }, fieldsOf(status), { output: [status] }])
    assert.deepEqual(accidentalProblems({ problems: ['etcd-alarm'] }, answer), ['logins-failing']);
  assert.deepEqual(accidentalProblems({}, fieldsOf({ problems: [] })), []);
});
