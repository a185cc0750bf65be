import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Grants } from '../../api/access-change.ts';
import { Permissions } from './permissions.ts';

test('usesAllKeys is true exactly if every use of every Redis key is allowed', () => {
  const facts = { databases: () => 16, describe: () => undefined };
  const keys = ['redis/0/', 'redis/0/a', 'redis/0/b', 'redis/15/\xff'];
  const grants: Partial<Grants>[] = [
    ...[
      {},
      { manage: [''] },
      { write: [''] },
      { write: ['redis/'] },
      { write: ['redis/0/'] },
      { read: [''] },
    ],
    { ranges: [{ right: 'write', start: '', end: null }] },
    ...['~*', '%R~*', '%W~*', '%R~* %W~*', '~a*', '~**', '&*'].map((rules) => ({ rules: rules.split(' ') })),
  ];
  for (const own of grants) {
    const permissions = new Permissions([{ read: [], write: [], manage: [], ...own }], facts);
    const usesEach = keys.every(
      (key) => permissions.mayUse('read', key, 'read') && permissions.mayUse('write', key, 'both'),
    );
    assert.equal(permissions.usesAllKeys, usesEach, JSON.stringify(own));
  }
});
