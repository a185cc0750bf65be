import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { makeServer, ManualClock, TestClient } from '#test/support/server/protocols/text/connection.js';
import { textDialects } from './wire/text-dialects.ts';

test('a request that exceeds a quota gets ERR_QUOTA and has no effect', () => {
  const clock = new ManualClock();
  const store = new GuardedStore(clock);
  store.change(
    { action: 'switch', on: false },
    { action: 'set-quota', prefix: 'a/', keys: 1 },
    { action: 'set-quota', prefix: 'b/', requests: 1 },
  );
  store.catchUp();
  const { service } = store;
  const client = new TestClient(
    makeServer({ service, clock, dialect: textDialects.kvraft, redirects: null }),
  );
  const ask = (line: string): string => {
    client.send(`${line}\r\n`);
    for (let turns = 0; turns < 50; turns++) clock.advance(0);
    return client.stream.take().replace(/\d+\r\n$/, 'n');
  };
  const lines = ['set a/1 0 1\r\nx', 'set a/2 0 1\r\nx', 'delete a/1', 'set b/1 0 1\r\nx', 'get b/1'];
  assert.deepEqual(lines.map(ask), ['OK n', 'ERR_QUOTA\r\n', 'DELETED\r\n', 'OK n', 'ERR_QUOTA\r\n']);
  assert.equal(store.valueOf('a/2'), null);
  const together = ask('set b/2 0 1\r\nx\r\nset c 0 1\r\nx\r\nset b/3 0 1\r\nx');
  assert.match(
    together,
    /^ERR_QUOTA\r\nOK \d+\r\nERR_QUOTA\r\n$/,
    'one refused request does not affect the others',
  );
});

test('denied requests consume no rate quota', () => {
  const clock = new ManualClock();
  const store = new GuardedStore(clock);
  store.change({ action: 'set-quota', prefix: 'b/', requests: 1 });
  const { service } = store;
  const client = new TestClient(
    makeServer({ service, clock, dialect: textDialects.kvraft, redirects: null }),
  );
  const ask = (line: string): string => {
    client.send(`${line}\r\n`);
    for (let turns = 0; turns < 50; turns++) clock.advance(0);
    return client.stream.take();
  };
  for (const line of ['set b/1 0 1\r\nx', 'get b/1']) assert.equal(ask(line), 'ERR_AUTH\r\n');
  ask('auth ada secret');
  assert.match(ask('set b/1 0 1\r\nx'), /^OK \d+\r\n$/);
});
