import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEFAULT_SETTINGS } from '../../../api/settings.ts';
import { LegacyClients, type LegacyScope } from './legacy-clients.ts';
import type { Peer } from './peer.ts';

const SCOPE = { protocols: ['redis'], plaintext: true, addresses: ['127.0.0.1', '10.0.0.10'] };

function legacyWith(legacyScope: LegacyScope | undefined, changes = {}, more = {}, ofDefault = {}) {
  const time = { nowMs: 0 };
  const chosenSettings = { legacyClients: 1, anonymousClients: 1, ...changes };
  const users = new Map([
    ['default', { roles: ['admin'], password: null, ...ofDefault }],
    ['web', { roles: ['admin'] }],
  ]) as never;
  const machine = { settings: { ...DEFAULT_SETTINGS, ...chosenSettings }, chosenSettings, access: { users } };
  const clock = { monotonicMs: () => time.nowMs };
  return { time, legacy: new LegacyClients({ machine, clock, legacyScope, ...more }) };
}

const caller = (peer: Partial<Peer> = {}, protocol = 'redis') => ({
  peer: { address: '::ffff:10.0.0.5', localAddress: '::ffff:10.0.0.10', certificate: null, ...peer },
  protocol,
});

/** Whether plaintext, no login, the shared password and a user without a password are admitted. */
const admitted = (legacy: LegacyClients, from = caller()): number[] =>
  [
    legacy.admitsConnection(from),
    legacy.admitsAnonymous(from),
    legacy.admitsUser(from, 'default', 'redis-password'),
    legacy.admitsUser(from, 'exporter', 'none'),
  ].map(Number);

test('legacy clients are admitted only with the protocols and at the addresses that they had', () => {
  const { legacy } = legacyWith(SCOPE);
  assert.deepEqual(admitted(legacy), [1, 1, 1, 1]);
  assert.deepEqual(admitted(legacy, caller({ localAddress: '::1' })), [1, 1, 1, 1]);
  assert.deepEqual(admitted(legacy, caller({ localAddress: '203.0.113.1' })), [0, 0, 0, 0]);
  assert.deepEqual(admitted(legacy, caller({}, 'http')), [0, 0, 0, 0]);
  assert.deepEqual(admitted(legacy, caller({ isEncrypted: true }, 'http')), [1, 0, 0, 0]);
  assert.ok(legacy.admitsUser(caller({ isEncrypted: true }, 'http'), 'app', 'other'));
});

test('each setting ends its part', () => {
  assert.deepEqual(admitted(legacyWith(SCOPE, { legacyClients: 0 }).legacy), [0, 0, 0, 0]);
  assert.deepEqual(admitted(legacyWith(SCOPE, { anonymousClients: 0 }).legacy), [1, 0, 1, 1]);
  assert.deepEqual(admitted(legacyWith({ ...SCOPE, plaintext: false }).legacy), [0, 1, 1, 1]);
});

test('before it is installed, a server in the place of a Redis admits no anonymous client at its own ports', () => {
  const { legacy } = legacyWith(undefined, {}, { passwordProtocol: 'redis' });
  assert.deepEqual(
    [legacy.admitsAnonymous(caller()), legacy.admitsAnonymous(caller({}, 'rpc'))],
    [true, false],
  );
  assert.equal(legacy.status, undefined);
});

test('the list keeps the latest clients, for a day', () => {
  const { legacy, time } = legacyWith(SCOPE);
  for (let host = 0; host < 300; host++) {
    legacy.admitsConnection(caller({ address: `10.1.0.${host}` }));
    legacy.admitsConnection(caller());
  }
  const addresses = (): string[] => legacy.status?.clients.map(({ address }) => address) ?? [];
  assert.deepEqual([addresses().length, addresses().slice(-2)], [100, ['10.1.0.299', '10.0.0.5']]);
  time.nowMs = 26 * 3_600_000;
  assert.deepEqual(addresses(), []);
});

test('a password for default ends anonymous access, as does disabling it', () => {
  for (const change of [{ password: { input: 'sha256' } }, { isOff: true }])
    for (const scope of [SCOPE, undefined])
      assert.equal(legacyWith(scope, {}, {}, change).legacy.admitsAnonymous(caller()), false);
});

test('a password from Redis works only where it did, also after the end of the adoption', () => {
  const places = [
    caller({ isEncrypted: true }, 'http'),
    caller({ isEncrypted: true, localAddress: '203.0.113.1' }),
  ];
  for (const legacyClients of [1, 0])
    for (const user of ['web', 'worker']) {
      const { legacy } = legacyWith(SCOPE, { legacyClients });
      assert.ok(legacy.admitsUser(caller({ isEncrypted: true }), user, 'redis-password'));
      for (const elsewhere of places) {
        assert.ok(!legacy.admitsUser(elsewhere, user, 'redis-password'));
        assert.ok(legacy.admitsUser(elsewhere, user, 'other'));
      }
      assert.deepEqual(
        legacy.status?.clients.map((client) => [client.reason, client.user, client.isRefused]),
        places.map(() => ['redis-password', user, true]),
      );
    }
});

test('the end of an adoption outlasts the setting legacyAccess', () => {
  const admits = (legacyClients: number | undefined, keepsAuthentication: boolean): boolean =>
    legacyWith(undefined, { legacyClients }, { keepsAuthentication }).legacy.admitsUser(
      caller(),
      'default',
      'other',
    );
  assert.deepEqual([admits(0, true), admits(undefined, true), admits(0, false)], [false, true, true]);
});
