import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { LeaderWatch } from '../../listeners/leader-watch.ts';
import { Redirects } from '../../listeners/redirects.ts';
import { makeServer, ManualClock, TestClient } from '#test/support/server/protocols/text/connection.js';
import { textDialectNames, textDialects } from './wire/text-dialects.ts';

/** A server that requires authentication, in one dialect. */
class Guarded {
  readonly clock = new ManualClock();
  readonly store = new GuardedStore(this.clock);
  readonly #server;

  constructor(name = textDialects.kvraft.name, leader = 0) {
    const dialect = textDialects[name];
    const watch = new LeaderWatch({ clock: this.clock, leader: () => leader });
    const { redirect } = dialect;
    const target = (id: number): [number, string] => [id, redirect?.({ id, host: 'there', port: 7 }) ?? ''];
    const redirects =
      redirect === null ? null : new Redirects({ watch, ownId: 0, lines: new Map([target(0), target(1)]) });
    const { service } = this.store;
    this.#server = makeServer({ service, clock: this.clock, dialect, redirects });
  }

  connect(): TestClient {
    return new TestClient(this.#server);
  }

  ask(client: TestClient, ...lines: readonly string[]): string[] {
    client.send(lines.map((line) => `${Buffer.from(line).toString('latin1')}\r\n`).join(''));
    return this.settle(client);
  }

  settle({ stream }: TestClient): string[] {
    for (let turns = 0; turns < 100; turns++) this.clock.advance(turns < 50 ? 0 : 20);
    return stream.take().split('\r\n').slice(0, -1);
  }
}

for (const name of textDialectNames) {
  test(`in the dialect ${name}, auth logs in, and every command requires its permission`, () => {
    const guarded = new Guarded(name);
    const client = guarded.connect();
    const all = ['get app/1', 'getm app/1', 'set app/1 0 1\r\nx', 'cas app/1 0 1 1\r\nx', 'delete app/1'];
    assert.deepEqual(
      guarded.ask(client, ...all),
      all.map(() => 'ERR_AUTH'),
    );
    assert.deepEqual(guarded.ask(client, 'auth app wrong', 'auth nobody x', 'get app/1'), [
      'ERR_AUTH',
      'ERR_AUTH',
      'ERR_AUTH',
    ]);
    assert.deepEqual(
      guarded
        .ask(client, 'auth app pässword', 'set app/1 0 1\r\nx', 'get app/1')
        .map((line) => line.replace(/\d+$/, 'n')),
      ['OK', 'OK n', 'VALUE n', 'x'],
    );
    const { notFound } = textDialects[name];
    assert.deepEqual(guarded.ask(client, 'get config/a', 'set config/a 0 1\r\nx', 'get secrets/a'), [
      notFound,
      'ERR_AUTH',
      'ERR_AUTH',
    ]);
    assert.deepEqual(
      guarded.ask(client, 'set config/a 0 1 noreply\r\nx', 'delete app/1 noreply', 'get app/1'),
      [notFound],
    );
    assert.equal(guarded.store.machine.keyCount, 0);
  });
}

test('auth is handled by the receiving server, even if it is not the leader', () => {
  for (const [name, redirect] of [
    ['raft-golang', 'REDIRECT 1'],
    ['redirect', 'ERR_REDIRECT there 7'],
  ] as const) {
    const guarded = new Guarded(name, 1);
    const client = guarded.connect();
    assert.deepEqual(guarded.ask(client, 'set app/1 0 1 noreply\r\nx', 'auth app wrong', 'get app/1'), [
      'ERR_AUTH',
      redirect,
    ]);
    assert.equal(guarded.store.valueOf('app/1'), null, 'the noreply write is forwarded and denied');
    assert.deepEqual(guarded.ask(client, 'auth app pässword', 'set app/1 0 1 noreply\r\nx', 'get app/1'), [
      'OK',
      redirect,
    ]);
    assert.equal(guarded.store.valueOf('app/1'), 'x');
  }
});

test('a client can switch users, and is anonymous after a wrong password', () => {
  const guarded = new Guarded();
  const client = guarded.connect();
  const answers = guarded.ask(
    client,
    'auth ada secret',
    'set a 0 1 noreply\r\nx',
    'auth app pässword',
    'get a',
    'auth ada wrong',
    'get config/a',
  );
  assert.deepEqual(answers, ['OK', 'OK', 'ERR_AUTH', 'ERR_AUTH', 'ERR_AUTH']);
  assert.equal(guarded.store.valueOf('a'), 'x');
  assert.deepEqual(guarded.ask(client, 'auth app', 'auth app pässword noreply'), [
    'ERR_CMD_ERR',
    'ERR_CMD_ERR',
  ]);
});

test('a token works as a password until it is removed or expires', () => {
  for (const ttlMs of [0, 5_000]) {
    const guarded = new Guarded();
    const token = guarded.store.addToken('app', ttlMs);
    const client = guarded.connect();
    assert.deepEqual(guarded.ask(client, `auth ada ${token.text}`, `auth app ${token.text}`, 'get app/1'), [
      'ERR_AUTH',
      'OK',
      'ERR_NOT_FOUND',
    ]);
    token.end();
    assert.deepEqual(guarded.ask(client, 'set app/1 0 1\r\nx', `auth app ${token.text}`), [
      'ERR_AUTH',
      'ERR_AUTH',
    ]);
    assert.equal(guarded.store.valueOf('app/1'), null);
  }
});

test('a permission that is revoked while a write is in flight no longer applies to it', () => {
  const guarded = new Guarded();
  const client = guarded.connect();
  guarded.ask(client, 'auth app pässword', 'set app/1 0 3\r\nold');
  const release = guarded.store.hold();
  assert.deepEqual(guarded.ask(client, 'set app/1 0 3\r\nnew'), []);
  assert(guarded.store.isAsked);
  guarded.store.change({ action: 'set-user', user: 'app', roles: [] });
  release();
  assert.deepEqual(guarded.settle(client), ['ERR_AUTH']);
  assert.equal(guarded.store.valueOf('app/1'), 'old');
});

test('a cluster that never had users treats auth as an unknown command', () => {
  for (const name of textDialectNames) {
    const server = makeServer({ dialect: textDialects[name] });
    const client = new TestClient(server);
    client.send('auth app pässword\r\n');
    for (let turns = 0; turns < 10; turns++) server.clock.advance(0);
    assert.equal(client.stream.take(), `${textDialects[name].malformed}\r\n`);
  }
});
