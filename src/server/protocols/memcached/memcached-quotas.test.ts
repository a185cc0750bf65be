import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { faultOf } from './memcached-binary-handler.ts';
import { MemcachedBench } from '#test/support/server/protocols/memcached/memcached.js';
import { binaryStatus } from './wire/memcached-binary-requests.ts';

test('a request that exceeds a quota gets an error and has no effect', () => {
  const clock = new ManualClock();
  const store = new GuardedStore(clock);
  store.change(
    { action: 'switch', on: false },
    { action: 'set-quota', prefix: 'a/', bytes: 5 },
    { action: 'set-quota', prefix: 'b/', requests: 1 },
  );
  store.catchUp();
  const { service } = store;
  const bench = new MemcachedBench({ clock, service });
  const ask = (line: string): string => {
    bench.send(`${line}\r\n`);
    for (let turns = 0; turns < 50; turns++) clock.advance(0);
    return bench.stream.take();
  };
  const refused = 'SERVER_ERROR quota exceeded\r\n';
  assert.deepEqual(
    ['set a/1 0 0 2\r\nxx', 'append a/1 0 0 1\r\nx', 'ms a/2 1\r\nx', 'set b/1 0 0 1\r\nx', 'get b/1'].map(
      ask,
    ),
    ['STORED\r\n', refused, refused, 'STORED\r\n', refused],
  );
  assert.equal(store.valueOf('a/1'), 'xx');
  assert.equal(faultOf('set', 'quota-exceeded')?.[0], binaryStatus.outOfMemory);
});
