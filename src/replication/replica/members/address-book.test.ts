import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryStorage } from '../../../state/values/memory-storage.ts';
import type { OwnAddress, ServerEndpoints } from '../../net/server-address.ts';
import { memberId, type ConfState, type MemberId } from '../../raft/types.ts';
import { AddressBook, type ConfiguredAddresses } from './address-book.ts';

const at = (host: string): ServerEndpoints => ({ host, logPort: 9_000, clients: ['kvraft:8000'] });
const hosts = (addresses: readonly ServerEndpoints[] | undefined): string[] =>
  (addresses ?? []).map(({ host }) => host);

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
  const addressBook = new AddressBook(storage, configured());
  assert.equal(addressBook.own?.isReplicated, false);
  assert.deepEqual(hosts([...addressBook.servers.values()]), ['a', 'b']);
  let changes = 0;
  addressBook.onChange = () => changes++;
  addressBook.apply({ record: 'servers', entries: { 0: { at: at('a') }, 1: { at: at('b'), to: at('c') } } });
  addressBook.apply({ record: 'servers', entries: { 2: { at: null, to: at('d') } } });
  assert.equal(changes, 2);
  for (const each of [addressBook, new AddressBook(storage, configured())]) {
    assert.equal(each.own?.isReplicated, true);
    assert.deepEqual(hosts([...each.servers.values()]), ['a', 'b'], 'clients get only current addresses');
    assert.deepEqual(hosts(each.addresses.get(1)), ['b', 'c'], 'servers try both addresses');
    assert.deepEqual(hosts(each.addresses.get(2)), ['d']);
  }
});

test('an address edited in the configuration is tried until the state updates that server', () => {
  const storage = new MemoryStorage();
  const addressBook = new AddressBook(storage, configured([1]));
  addressBook.apply({ record: 'servers', entries: { 0: { at: at('a') } } });
  assert.deepEqual(hosts(addressBook.addresses.get(1)), ['b']);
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
const noneLeft = (): boolean => false;

test('a server that was down learns the addresses of its peers from their handshakes', () => {
  const addressBook = new AddressBook(new MemoryStorage(), configured());
  addressBook.hear(1, here('x', false));
  assert.deepEqual(
    hosts(addressBook.addresses.get(1)),
    ['b'],
    'an unreplicated address may be valid only on its own machine',
  );
  addressBook.hear(1, here('x'));
  assert.deepEqual(hosts(addressBook.addresses.get(1)), ['x', 'b']);
  // The first entries that it receives may predate the latest moves, including a move back to the current address.
  for (const host of ['w', 'x', 'y'])
    addressBook.apply({ record: 'servers', entries: { 1: { at: at(host) } } });
  addressBook.load();
  assert.deepEqual(hosts(addressBook.addresses.get(1)), ['y', 'x']);
  addressBook.apply({ record: 'servers', entries: { 1: { at: at('x') } } });
  assert.deepEqual(hosts(addressBook.addresses.get(1)), ['x']);
  addressBook.hear(1, here('z'));
  assert.deepEqual(hosts(addressBook.addresses.get(1)), ['x', 'z'], 'the machine was renamed');
  addressBook.apply({ record: 'servers', entries: { 1: { at: at('z') } } });
  assert.deepEqual(hosts(addressBook.addresses.get(1)), ['z'], 'the old address is dropped');
});

test('both incarnations of a moving server stay reachable, in any handshake order, until the old one leaves', () => {
  const next = memberId(1, 1);
  const further = memberId(1, 2);
  for (const order of [
    [1, next],
    [next, 1],
  ]) {
    const addressBook = new AddressBook(new MemoryStorage(), configured());
    let changes = 0;
    addressBook.onChange = () => changes++;
    for (const incarnation of order) addressBook.hear(incarnation, here(incarnation === next ? 'c' : 'b'));
    assert.deepEqual(new Set(hosts(addressBook.addresses.get(1))), new Set(['b', 'c']));
    assert.equal(changes, 1, 'the old address is already known from the configuration');
    addressBook.apply({ record: 'servers', entries: { 1: { at: at('c') } } });
    addressBook.retain(confOf(0, 1), noneLeft);
    assert.deepEqual(
      hosts(addressBook.addresses.get(1)),
      ['c', 'b'],
      'the old incarnation still has clients',
    );
    addressBook.retain(confOf(0, next), (incarnation) => incarnation === 1);
    assert.deepEqual(hosts(addressBook.addresses.get(1)), ['c']);
    addressBook.hear(further, here('d'));
    addressBook.retain(confOf(0, next), noneLeft);
    assert.deepEqual(hosts(addressBook.addresses.get(1)), ['c', 'd'], 'a later entry may make it a member');
  }
});

test('the entry of a removed server is deleted, and that of an expected server is kept', () => {
  const storage = new MemoryStorage();
  const addressBook = new AddressBook(storage);
  const entries = { 0: { at: at('a') }, 1: { at: at('b') }, 2: { at: null, to: at('c') } };
  addressBook.apply({ record: 'servers', entries });
  addressBook.hear(1, here('b'));
  addressBook.retain(confOf(0), (incarnation) => incarnation === 1);
  assert.deepEqual([...addressBook.entries.keys()], [0, 2]);
  assert.deepEqual([...new AddressBook(storage).entries.keys()], [0, 2]);
  assert.deepEqual(hosts(addressBook.addresses.get(1)), []);
});

test('recorded members are peers only until the state has addresses', () => {
  const recorded = new Map([...configured().servers, [2, at('removed')]]);
  const addressBook = new AddressBook(new MemoryStorage(), { ...configured(), recorded });
  assert.deepEqual(hosts(addressBook.addresses.get(2)), ['removed']);
  addressBook.apply({ record: 'servers', entries: { 0: { at: at('a') }, 1: { at: at('b') } } });
  assert.deepEqual([...addressBook.addresses.keys()], [0, 1]);
});

test('where the leader assigns the votes, an address belongs to the server that has announced it last', () => {
  const addressBook = new AddressBook(new MemoryStorage(), configured());
  const voting = { replicasMin: 0 };
  addressBook.apply({
    record: 'servers',
    entries: { 1: { at: at('b'), voting }, 2: { at: null, to: at('b'), voting } },
  });
  const both = () => [1, 2].map((server) => hosts(addressBook.addressesOf(server)));
  addressBook.hear(memberId(1, 1), { ...at('b'), isReplicated: true });
  addressBook.hear(memberId(2, 1), { ...at('b'), isReplicated: true });
  assert.deepEqual(both(), [[], ['b']]);
  addressBook.hear(memberId(1, 1), { ...at('b'), isReplicated: true });
  assert.deepEqual(both(), [['b'], []]);
});
