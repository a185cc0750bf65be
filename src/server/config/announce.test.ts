import assert from 'node:assert/strict';
import { test } from 'node:test';
import { announced, type Announcement } from './announce.ts';
import { parseConfig } from './config.ts';

const parse = (list: string): readonly Announcement[] =>
  parseConfig('{"servers":[{"Id":0,"ClientPort":1,"LogPort":2}]}', 'config.json', {
    environment: { KVRAFT_REDIS_ANNOUNCE: list },
  }).redisAnnounce;

test("a server's own entry overrides the general one, and a port is optional", () => {
  const entries = parse('kv-{id}.test,1=[2001:db8::1]:7');
  assert.deepEqual(announced(entries, 5, 6), { host: 'kv-5.test', port: 6, isAnnounced: true });
  assert.deepEqual(announced(entries, 1, 6), { host: '2001:db8::1', port: 7, isAnnounced: true });
  assert.equal(announced(parse('1=a'), 0, 6), null);
});

test('malformed and ambiguous entries are refused', () => {
  for (const list of ['a:0', 'a:65536', 'redis://a', '0=', '::1', 'kv-{n}', 'a,b', '0=a,0=b'])
    assert.throws(() => parse(list), { code: 'INVALID_CONFIG' }, list);
});
