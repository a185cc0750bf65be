import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DatabaseMap } from './database-map.ts';

test('a database keeps its number unless a pair names it', () => {
  const map = new DatabaseMap([
    [5, 5],
    [1, 3],
    [0, 1],
  ]);
  assert.deepEqual(
    [0, 1, 2].map((database) => map.targetOf(database)),
    [1, 3, 2],
  );
  assert.deepEqual(
    [0, 1, 2, 3].map((database) => map.sourceOf(database)),
    [null, 0, 2, 1],
  );
  assert.deepEqual(
    [String(map), map.isIdentity, new DatabaseMap([[5, 5]]).isIdentity],
    ['0:1,1:3', false, true],
  );
});

test('a database cannot have two targets or two sources', () => {
  assert.throws(
    () =>
      new DatabaseMap([
        [0, 1],
        [0, 2],
      ]),
    /cannot go to both 1 and 2/,
  );
  assert.throws(
    () =>
      new DatabaseMap([
        [0, 2],
        [1, 2],
      ]),
    /0 and 1 cannot both go/,
  );
});
