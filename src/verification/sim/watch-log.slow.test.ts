import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TokenLog } from './token-log.ts';
import { WatchLog, type SeenChange, type SeenRange } from './watch-log.ts';

const range = (
  version: number,
  records: Record<string, readonly [version: number, value: string]>,
): SeenRange => ({
  version,
  records: new Map(Object.entries(records).map(([key, [at, value]]) => [key, { version: at, value }])),
});
const put = (version: number, key: string, value: string): SeenChange => ({
  version,
  key,
  value,
  isExpiry: false,
});
const gone = (version: number, key: string, isExpiry = false): SeenChange => ({
  version,
  key,
  value: null,
  isExpiry,
});

/** Checks these changes, reported after a range at version 2 and through version 6. Returns the violation, or null. */
function check(
  changes: readonly SeenChange[],
  further: readonly SeenRange[] = [],
  prefix = 'k',
): string | null {
  const tokens = new TokenLog();
  for (const token of ['a;', 'b;', 'c;']) tokens.called('kt', 'lane', token);
  tokens.ended('kt', 'c;', 'not-applied');
  const log = new WatchLog(prefix);
  log.begin(range(2, { k: [1, 'old'], kt: [2, 'a;'] }));
  log.changed(changes, 6);
  for (const each of further) log.read(each);
  return log.check([{ key: 'k', version: 4 }], tokens);
}

const changes = [put(4, 'k', 'new'), put(5, 'kt', 'a;b;'), gone(6, 'k', true)];

test('changes that are consistent with every range pass, even if an expiry is reported late', () => {
  const at4 = range(4, { k: [4, 'new'], kt: [2, 'a;'] });
  const at5 = range(5, { kt: [5, 'a;b;'] });
  assert.equal(check(changes, [at5, at4]), null);
});

test("a range at the watch's start version may show a key that has expired since", () => {
  const before = range(2, { k: [1, 'old'], kt: [2, 'a;'], 'k-expired': [1, ''] });
  assert.equal(check(changes, [before]), null);
});

test('a missing, duplicated, reordered or unrelated change is detected', () => {
  assert.match(check(changes.slice(1)) ?? '', /missed change 4 of k$/);
  assert.match(check([...changes, gone(6, 'k', true)]) ?? '', /reported change 6 after 6$/);
  assert.match(check([...changes, put(3, 'k', 'x')]) ?? '', /reported change 3 after 6$/);
  assert.match(check([put(3, 'x', 'x'), ...changes]) ?? '', /reported the unrelated key x$/);
  assert.match(check(changes, [], '') ?? '', /reported 3 changes from 3 to 6$/);
});

test('a value that no client wrote is detected', () => {
  assert.match(check([changes[0] as SeenChange, put(5, 'kt', 'a;c;')]) ?? '', /kt: c; is not a valid append/);
  assert.match(check([changes[0] as SeenChange, put(5, 'kt', 'b;')]) ?? '', /kt: .* is not a valid append/);
});

test('a range that mixes several states is detected', () => {
  assert.match(
    check(changes, [range(4, { k: [4, 'new'], kt: [5, 'a;b;'] })]) ?? '',
    /range at version 4: kt has version 5, not 2$/,
  );
  assert.match(check(changes, [range(4, { k: [4, 'new'] })]) ?? '', /range at version 4: kt is missing$/);
  assert.match(
    check([...changes.slice(0, 2), gone(6, 'k')], [range(5, { kt: [5, 'a;b;'] })]) ?? '',
    /reported change 6 of k, which had expired$/,
  );
});
