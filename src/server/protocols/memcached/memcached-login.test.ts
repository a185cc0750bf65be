import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GuardedStore, passwordHash } from '#test/support/server/service/access/guarded-store.js';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { MemcachedBench } from '#test/support/server/protocols/memcached/memcached.js';
import { packet, packets } from '#test/support/server/protocols/memcached/wire/memcached-binary.js';
import { binaryStatus as status } from './wire/memcached-binary-requests.ts';

const GET = 0x00;
const SET = 0x01;
const NOOP = 0x0a;
const VERSION = 0x0b;
const STAT = 0x10;
const SASL_LIST = 0x20;
const SASL_AUTH = 0x21;
const SASL_STEP = 0x22;

/** A server that requires authentication. */
class Guarded {
  readonly clock = new ManualClock();
  readonly store = new GuardedStore(this.clock);

  connect(): MemcachedBench {
    const { service } = this.store;
    return new MemcachedBench({ clock: this.clock, service });
  }

  /** Sends a request and returns the reply, advancing the clock as needed. */
  ask(bench: MemcachedBench, request: string): string {
    bench.send(request);
    return this.settle(bench);
  }

  settle({ stream }: MemcachedBench): string {
    for (let turns = 0; turns < 100; turns++) this.clock.advance(turns < 50 ? 0 : 20);
    return stream.take();
  }
}

const set = (key: string, value: string, more = ''): string =>
  `set ${key} 0 0 ${value.length}${more}\r\n${value}\r\n`;
const utf8 = (text: string): string => Buffer.from(text, 'utf8').toString('latin1');
const login = (user: string, password: string): string => set('auth', utf8(`${user} ${password}`));

test('in the text protocol, the first set authenticates the client, and earlier requests are refused', () => {
  const guarded = new Guarded();
  const { store } = guarded;
  const client = guarded.connect();
  const refused = ['get app/1', 'delete app/1', 'incr app/1 1', 'flush_all', 'mg app/1 v', 'stats'];
  for (const line of refused)
    assert.equal(guarded.ask(client, `${line}\r\n`), 'CLIENT_ERROR unauthenticated\r\n', line);
  assert.equal(guarded.ask(client, set('app/1', 'value')), 'CLIENT_ERROR unauthenticated\r\n');
  assert.equal(guarded.ask(client, login('app', 'wrong')), 'CLIENT_ERROR authentication failure\r\n');
  assert.equal(guarded.ask(client, login('nobody', 'secret')), 'CLIENT_ERROR authentication failure\r\n');
  assert.equal(guarded.ask(client, login('app', 'pässword')), 'STORED\r\n');
  assert.equal(store.machine.keyCount, 0, 'the password is not stored');
  assert.equal(
    guarded.ask(client, set('app/1', 'ada secret') + 'get app/1\r\n'),
    'STORED\r\nVALUE app/1 0 10\r\nada secret\r\nEND\r\n',
  );
});

test('a login can be pipelined with the requests after it', () => {
  const guarded = new Guarded();
  const client = guarded.connect();
  const input = `version\r\n${login('app', 'pässword')}${set('app/1', 'x', ' noreply')}get app/1\r\n${set('other', 'x')}`;
  assert.equal(
    guarded.ask(client, input),
    'VERSION 1.6.18\r\nSTORED\r\nVALUE app/1 0 1\r\nx\r\nEND\r\nCLIENT_ERROR permission denied\r\n',
  );
  assert.equal(guarded.store.valueOf('other'), null);
});

test('an authenticated client can do what its permissions allow, and denied requests have no effect', () => {
  const guarded = new Guarded();
  const { store } = guarded;
  const admin = guarded.connect();
  const keys = ['app/1', 'app/2', 'config/a', 'secrets/a'];
  guarded.ask(admin, login('ada', 'secret') + keys.map((key) => set(key, '1')).join(''));
  const client = guarded.connect();
  guarded.ask(client, login('app', 'pässword'));
  const denied = 'CLIENT_ERROR permission denied\r\n';
  const requests = [
    set('config/a', '2'),
    'incr config/a 1\r\n',
    'delete config/a\r\n',
    'touch config/a 1\r\n',
    'md config/a\r\n',
    'get secrets/a\r\n',
    'gat 1 secrets/a\r\n',
    'mg secrets/a v\r\n',
    'me secrets/a\r\n',
    'flush_all\r\n',
  ];
  assert.equal(guarded.ask(client, requests.join('')), denied.repeat(requests.length));
  assert.equal(guarded.ask(client, set('config/a', '2', ' noreply')), '');
  assert.deepEqual(
    keys.map((key) => store.valueOf(key)),
    ['1', '1', '1', '1'],
  );
  assert.equal(
    guarded.ask(client, 'get app/1 secrets/a\r\n').endsWith(denied),
    true,
    'a denial is not reported as a miss',
  );
  const dump = guarded.ask(client, 'lru_crawler metadump all\r\n');
  assert.deepEqual(
    [...dump.matchAll(/key=(\S+)/g)].map(([, key]) => key),
    ['app%2F1', 'app%2F2', 'config%2Fa'],
  );
  assert.match(dump, /END\r\n$/);
  assert.equal(guarded.store.audited.at(-1), 'app did metadump');
  assert.match(guarded.ask(client, 'stats\r\n'), /STAT pid/);
});

test('a token works as a password until it is removed or expires', () => {
  for (const ttlMs of [0, 5_000]) {
    const guarded = new Guarded();
    const token = guarded.store.addToken('app', ttlMs);
    const client = guarded.connect();
    assert.match(
      guarded.ask(client, login('ada', token.text)),
      /failure/,
      'the token belongs to another user',
    );
    assert.equal(guarded.ask(client, login('app', token.text) + set('app/1', 'x')), 'STORED\r\nSTORED\r\n');
    token.end();
    // A value that was mistaken for credentials would leak into the log of failed logins.
    assert.equal(guarded.ask(client, set('app/1', 'app pässword')), 'CLIENT_ERROR unauthenticated\r\n');
    assert.equal(client.stream.ended, true, 'clients log in when they connect');
    assert.match(guarded.ask(guarded.connect(), login('app', token.text)), /failure/);
    assert.equal(guarded.store.valueOf('app/1'), 'x');
  }
});

test('a permission that is revoked while a write is in flight no longer applies to it', () => {
  const guarded = new Guarded();
  const client = guarded.connect();
  guarded.ask(client, login('app', 'pässword') + set('app/1', 'old'));
  const release = guarded.store.hold();
  assert.equal(guarded.ask(client, set('app/1', 'new')), '');
  assert(guarded.store.isAsked);
  const grants = { read: ['app/'], write: [], manage: [] };
  guarded.store.change({ action: 'set-role', role: 'app', grants });
  release();
  assert.equal(guarded.settle(client), 'CLIENT_ERROR permission denied\r\n');
  assert.equal(guarded.ask(client, 'get app/1\r\n'), 'VALUE app/1 0 3\r\nold\r\nEND\r\n');
});

const plain = (user: string, password: string, actsAs = ''): string =>
  packet(SASL_AUTH, { key: 'PLAIN', value: utf8([actsAs, user, password].join('\0')) });
const setPacket = (key: string, value: string): string => packet(SET, { key, value, extras: '\0'.repeat(8) });

test('the binary protocol authenticates with SASL, and disconnects a client that skips it', () => {
  const guarded = new Guarded();
  const says = (client: MemcachedBench, request: string): unknown[] =>
    packets(guarded.ask(client, request)).map(({ status: code, value }) => (code === 0 ? value : code));
  for (const request of [
    packet(GET, { key: 'app/1' }),
    setPacket('app/1', 'x'),
    packet(NOOP),
    packet(STAT),
  ]) {
    const client = guarded.connect();
    assert.deepEqual(says(client, request + packet(VERSION)), [status.unauthenticated]);
    assert.equal(client.stream.ended, true);
  }
  const client = guarded.connect();
  assert.deepEqual(says(client, packet(VERSION) + packet(SASL_LIST)), ['1.6.18', 'PLAIN']);
  const wrong = [
    plain('app', 'wrong'),
    plain('app', 'pässword', 'ada'),
    packet(SASL_AUTH, { key: 'CRAM-MD5', value: 'x' }),
    packet(SASL_AUTH, { key: 'PLAIN', value: 'app' }),
    packet(SASL_STEP, { key: 'PLAIN', value: 'x' }),
  ];
  assert.deepEqual(
    says(client, wrong.join('')),
    wrong.map(() => status.unauthenticated),
  );
  assert.deepEqual(
    says(client, plain('app', 'pässword', 'app') + setPacket('app/1', 'x') + packet(GET, { key: 'app/1' })),
    ['Authenticated', '', 'x'],
  );
  assert.deepEqual(says(client, setPacket('config/a', 'x') + packet(NOOP)), [status.denied, '']);
  assert.equal(guarded.store.valueOf('config/a'), null);
  guarded.store.change({ action: 'set-user', user: 'app', password: passwordHash('new') });
  assert.deepEqual(says(client, setPacket('app/1', 'y') + packet(NOOP)), [status.unauthenticated]);
  assert.equal(client.stream.ended, true);
  assert.equal(guarded.store.valueOf('app/1'), 'x');
});

test('credentials are harmless while authentication is disabled', () => {
  const guarded = new Guarded();
  guarded.store.change({ action: 'switch', on: false });
  const client = guarded.connect();
  const answers = packets(
    guarded.ask(client, packet(SASL_LIST) + plain('app', 'wrong')) + guarded.ask(client, setPacket('a', 'x')),
  );
  assert.deepEqual(
    answers.map(({ status: code }) => code),
    [status.unknownCommand, status.unknownCommand, 0],
  );
  assert.equal(guarded.ask(guarded.connect(), login('ada', 'wrong')), 'STORED\r\n');
  assert.equal(guarded.store.valueOf('auth'), 'ada wrong', 'the credentials are stored like any other value');
  assert.equal(guarded.store.gate.unknown.get(''), 1, 'only the second client counts as anonymous');
});
