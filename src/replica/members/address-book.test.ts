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

test('the configuration holds until the state says where servers are, also after a restart', () => {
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
    assert.deepEqual(hosts([...each.servers.values()]), ['a', 'b'], 'clients go to those that are there');
    assert.deepEqual(hosts(each.addresses.get(1)), ['b', 'c'], 'servers look at both places');
    assert.deepEqual(hosts(each.addresses.get(2)), ['d']);
  }
});

test('a place that was changed in the configuration is tried until the state says more', () => {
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

test('a server that was down hears where the others are', () => {
  const places = new AddressBook(new MemoryStorage(), configured());
  places.hear(1, here('x', false));
  assert.deepEqual(hosts(places.addresses.get(1)), ['b'], 'each machine may know it by another address');
  places.hear(1, here('x'));
  assert.deepEqual(hosts(places.addresses.get(1)), ['x', 'b']);
  // What it is sent first may be of a time before the last moves, one of them back to where it is.
  for (const host of ['w', 'x', 'y']) places.apply({ record: 'servers', entries: { 1: { at: at(host) } } });
  places.load();
  assert.deepEqual(hosts(places.addresses.get(1)), ['y', 'x']);
  places.apply({ record: 'servers', entries: { 1: { at: at('x') } } });
  assert.deepEqual(hosts(places.addresses.get(1)), ['x']);
  places.hear(1, here('z'));
  assert.deepEqual(hosts(places.addresses.get(1)), ['x', 'z'], 'its machine has another name');
  places.apply({ record: 'servers', entries: { 1: { at: at('z') } } });
  assert.deepEqual(hosts(places.addresses.get(1)), ['z'], 'where it was is forgotten');
});

test('both lives of a server that moves are found, in whichever order they are heard of, until the earlier one has left', () => {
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
    assert.equal(changes, 1, 'the configuration says where it was');
    places.apply({ record: 'servers', entries: { 1: { at: at('c') } } });
    places.retain(confOf(0, 1), nobody);
    assert.deepEqual(hosts(places.addresses.get(1)), ['c', 'b'], 'it has clients to answer');
    places.retain(confOf(0, next), (life) => life === 1);
    assert.deepEqual(hosts(places.addresses.get(1)), ['c']);
    places.hear(further, here('d'));
    places.retain(confOf(0, next), nobody);
    assert.deepEqual(hosts(places.addresses.get(1)), ['c', 'd'], 'the log may say more of it later');
  }
});

test('of a server that has left nothing is known; one that is expected stays so', () => {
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
