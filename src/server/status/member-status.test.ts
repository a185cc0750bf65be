import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newestFirst, type MemberRow, type ReplicationFields } from './member-status.ts';

test('a diverged server is not the most up-to-date one, whatever its term', () => {
  const rows = [
    { up: true, id: 0, term: 900, commitIndex: 5, integrity: { verdict: 'diverged' } },
    { up: true, id: 1, term: 2, commitIndex: 8 },
    { up: true, id: 2, term: 2, commitIndex: 9 },
  ] as unknown as MemberRow<ReplicationFields>[];
  assert.deepEqual(
    newestFirst(rows).map(({ id }) => id),
    [2, 1, 0],
  );
});
