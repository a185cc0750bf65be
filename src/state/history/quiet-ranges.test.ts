import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved, deleteFrom, set } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';
import { rangeOf } from '../../api/transaction.ts';
import { createPrng } from '../../base/prng.ts';
import { RELEASE } from '../../common/releases.ts';
import type { StateStorage } from '../../storage/store/store.ts';
import { namespaces } from '../format/namespaces.ts';
import { QuietRanges } from './quiet-ranges.ts';

const SEED = Number(process.env['KVRAFT_TEST_SEED'] ?? 1);

test('a range that has changed is never quiet, and one beside thousands of changing keys is', () => {
  const prng = createPrng(SEED);
  const entries = new Map<string, Uint8Array>();
  const storage = {
    get: (key: string) => entries.get(key),
    put: entries.set.bind(entries),
  } as unknown as StateStorage;
  const word = (): string =>
    String.fromCharCode(...Array.from({ length: 1 + prng.below(3) }, () => 236 + prng.below(20)));
  const keyOf = (): string => `${['jobs/', 'config', 'x'.repeat(61)][prng.below(3)]}!${word()}`;
  const changed = ['', 'config/mode'];
  let quiet = new QuietRanges(storage);
  quiet.changed(`${namespaces.record}config/mode`, 1, 0);
  let quietCount = 0;
  for (let version = 2; version < 5_000; version++) {
    const to = Math.max(1, version - 200);
    quiet.changed(namespaces.record + (changed[version] = keyOf()), version, to);
    if (version % 1_000 === 0) {
      quiet.save();
      quiet = new QuietRanges(storage);
      quiet.load(version);
    }
    const [prefix, from] = [keyOf(), 1 + prng.below(to)];
    const next = quiet.nextChange([rangeOf(prefix)], from);
    if (next >= to) quietCount++;
    assert.ok(!changed.slice(from, next).some((key) => key.startsWith(prefix)), `version ${version}`);
  }
  assert.ok(quietCount > 500, String(quietCount));
  assert.deepEqual(
    [1, 2].map((from) => quiet.nextChange([rangeOf('config/')], from)),
    [1, Infinity],
  );
  assert.ok([...entries.values()].every(({ length }) => length < 64 * 1_024));
});

test('a watch resumes from an expired version unless it has missed a change', () => {
  const store = new Redis({}, RELEASE, { bytesMax: 2 ** 30, msMax: 1_000 });
  const { machine } = store.opened;
  const put = (key: string): number => (store.client.do(store.nowMs, set(key, 'v')), machine.version);
  const expire = (): void => {
    for (let count = 0; count < 3; count++) {
      store.nowMs += 2_000;
      put('heartbeat');
      store.settle();
    }
  };
  const resume = (from: number, prefix = 'config/'): unknown =>
    machine.revisions.firstChangeOf([rangeOf(prefix)], from);
  const seen = put('config/mode');
  expire();
  const later = put('config/mode');
  assert.equal(machine.revisions.firstChangeAt(seen + 1, 'main'), 'compacted');
  assert.equal(resume(seen + 1), later);
  assert.deepEqual(
    [resume(seen), resume(seen + 1, 'heart'), resume(seen + 1, '')],
    Array(3).fill('compacted'),
  );
  expire();
  assert.equal(resume(seen + 1), 'compacted');
  assert.equal(resume(later + 1), machine.version + 1);
  store.client.do(store.nowMs, { op: 'delete', key: 'config/mode', version: later });
  expire();
  assert.equal(resume(later + 1), 'compacted');
  put('pair/a');
  put('pair/b');
  store.client.do(store.nowMs, deleteFrom('pair/'));
  assert.equal(machine.get('pair/a'), undefined);
  const revision = machine.version;
  expire();
  assert.deepEqual(
    [resume(revision, 'pair/a'), typeof resume(revision + 1, 'pair/a')],
    ['compacted', 'number'],
  );
  checkSaved(store.opened);
});
