import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryStorage } from '../../kv/memory-storage.ts';
import type { OwnAddress, ServerEndpoints } from '../../net/server-address.ts';
import { memberId, type ConfState, type MemberId } from '../../raft/types.ts';
import { AddressBook, type ConfiguredAddresses } from './address-book.ts';

const at = (host: string): ServerEndpoints => ({ host, logPort: 9_000, clients: ['kvraft:8000'] });
const hosts = (places: readonly ServerEndpoints[] | undefined): string[] =>
  (places ?? []).map(({ host }) => host);

const configured = (changed: readonly number[] = []): ConfiguredAddresses => ({
  own: at('a'),
  servers: new Map([
    [0, at('a')],
    [1, at('b')],
  ]),
  changed: new Set(changed),
});

test('configured addresses apply until the state has addresses, which then survive a restart', () => {
  const storage = new MemoryStorage();
  const places = new AddressBook(storage, configured());
  assert.equal(places.own?.isReplicated, false);
  assert.deepEqual(hosts([...places.servers.values()]), ['a', 'b']);
  let changes = 0;
  places.onChange = () => changes++;
  places.apply({ record: 'servers', entries: { 0: { at: at('a') }, 1: { at: at('b'), to: at('c') } } });
  places.apply({ record: 'servers', entries: { 2: { at: null, to: at('d') } } });
  assert.equal(changes, 2);
  for (const each of [places, new AddressBook(storage, configured())]) {
    assert.equal(each.own?.isReplicated, true);
    assert.deepEqual(hosts([...each.servers.values()]), ['a', 'b'], 'clients get only current addresses');
    assert.deepEqual(hosts(each.addresses.get(1)), ['b', 'c'], 'servers try both addresses');
    assert.deepEqual(hosts(each.addresses.get(2)), ['d']);
  }
});

test('an address edited in the configuration is tried until the state updates that server', () => {
  const storage = new MemoryStorage();
  const places = new AddressBook(storage, configured([1]));
  places.apply({ record: 'servers', entries: { 0: { at: at('a') } } });
  assert.deepEqual(hosts(places.addresses.get(1)), ['b']);
  new AddressBook(storage).apply({ record: 'servers', entries: { 1: { at: at('old') } } });
  const restarted = new AddressBook(storage, configured([1]));
  assert.deepEqual(hosts(restarted.addresses.get(1)), ['old', 'b']);
  restarted.apply({ record: 'servers', entries: { 1: { at: at('new') } } });
  assert.deepEqual(hosts(restarted.addresses.get(1)), ['new']);
  assert.deepEqual([...restarted.unsettled], []);
});

const here = (host: string, isReplicated = true): OwnAddress => ({ ...at(host), isReplicated });
const confOf = (...voters: readonly MemberId[]): ConfState => {
  return { voters, votersOutgoing: [], learners: [], learnersNext: [] };
};
const nobody = (): boolean => false;

test('a server that was down learns the addresses of its peers from their handshakes', () => {
  const places = new AddressBook(new MemoryStorage(), configured());
  places.hear(1, here('x', false));
  assert.deepEqual(
    hosts(places.addresses.get(1)),
    ['b'],
    'an unreplicated address may be valid only on its own machine',
  );
  places.hear(1, here('x'));
  assert.deepEqual(hosts(places.addresses.get(1)), ['x', 'b']);
  // The first entries that it receives may predate the latest moves, including a move back to the current address.
  for (const host of ['w', 'x', 'y']) places.apply({ record: 'servers', entries: { 1: { at: at(host) } } });
  places.load();
  assert.deepEqual(hosts(places.addresses.get(1)), ['y', 'x']);
  places.apply({ record: 'servers', entries: { 1: { at: at('x') } } });
  assert.deepEqual(hosts(places.addresses.get(1)), ['x']);
  places.hear(1, here('z'));
  assert.deepEqual(hosts(places.addresses.get(1)), ['x', 'z'], 'the machine was renamed');
  places.apply({ record: 'servers', entries: { 1: { at: at('z') } } });
  assert.deepEqual(hosts(places.addresses.get(1)), ['z'], 'the old address is dropped');
});

test('both incarnations of a moving server stay reachable, in any handshake order, until the old one leaves', () => {
  const next = memberId(1, 1);
  const further = memberId(1, 2);
  for (const order of [
    [1, next],
    [next, 1],
  ]) {
    const places = new AddressBook(new MemoryStorage(), configured());
    let changes = 0;
    places.onChange = () => changes++;
    for (const life of order) places.hear(life, here(life === next ? 'c' : 'b'));
    assert.deepEqual(new Set(hosts(places.addresses.get(1))), new Set(['b', 'c']));
    assert.equal(changes, 1, 'the old address is already known from the configuration');
    places.apply({ record: 'servers', entries: { 1: { at: at('c') } } });
    places.retain(confOf(0, 1), nobody);
    assert.deepEqual(hosts(places.addresses.get(1)), ['c', 'b'], 'the old incarnation still has clients');
    places.retain(confOf(0, next), (life) => life === 1);
    assert.deepEqual(hosts(places.addresses.get(1)), ['c']);
    places.hear(further, here('d'));
    places.retain(confOf(0, next), nobody);
    assert.deepEqual(hosts(places.addresses.get(1)), ['c', 'd'], 'a later entry may make it a member');
  }
});

test('the entry of a removed server is deleted, and that of an expected server is kept', () => {
  const storage = new MemoryStorage();
  const places = new AddressBook(storage);
  const entries = { 0: { at: at('a') }, 1: { at: at('b') }, 2: { at: null, to: at('c') } };
  places.apply({ record: 'servers', entries });
  places.hear(1, here('b'));
  places.retain(confOf(0), (life) => life === 1);
  assert.deepEqual([...places.entries.keys()], [0, 2]);
  assert.deepEqual([...new AddressBook(storage).entries.keys()], [0, 2]);
  assert.deepEqual(hosts(places.addresses.get(1)), []);
});
