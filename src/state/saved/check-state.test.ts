import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkState } from './check-state.ts';
import { Client, checkSaved, expire, open, run, set } from '#test/support/state/kv.js';
import { encodeLease, leaseKey, leaseMemberKey } from '../leases/leases.ts';
import type { MemoryStorage } from '../values/memory-storage.ts';
import { expiryKey } from '../format/expiry.ts';
import { recordKey } from '../format/records.ts';

function saved(): MemoryStorage {
  const { machine, storage } = open();
  const client = new Client(machine);
  client.batch(0, [set('a', 'value a'), set('b', 'value b', { ttlMs: 50 }), set('c\xff', '')]);
  machine.save();
  return storage;
}

const flip = (storage: MemoryStorage, key: string, at: number): void => {
  const bytes = Uint8Array.from(storage.get(key)!);
  bytes[at]! ^= 1;
  storage.put(key, bytes);
};

test('an empty storage passes the state check', () => {
  const { machine, storage } = open();
  assert.deepEqual(checkState(storage), {
    keyCount: 0,
    stateHash: machine.stateHash(),
    savedStateHash: machine.stateHash(),
  });
});

test('the hash recomputed from a saved state equals the incrementally maintained one', () => {
  const opened = open();
  const client = new Client(opened.machine);
  for (let i = 0; i < 100; i++) client.do(i, set(`k${i % 30}`, `${i}`, { ttlMs: i % 3 === 0 ? 20 : 0 }));
  expire(opened.machine, 100);
  checkSaved(opened);
});

test('the error for a damaged value names its key', () => {
  for (const [key, at] of [
    ['a', 33],
    ['b', 62],
    ['a', 28],
  ] as const) {
    const storage = saved();
    flip(storage, recordKey(key), at);
    assert.throws(() => checkState(storage), { code: 'STORE_DAMAGED', message: new RegExp(`key "${key}"`) });
  }
  const storage = saved();
  storage.put(recordKey('c\xff'), new Uint8Array(31));
  assert.throws(() => checkState(storage), { code: 'STORE_DAMAGED', message: /key "c\xff"/ });
});

test('damage that leaves the entries well-formed changes the state hash', () => {
  const changes: ((storage: MemoryStorage) => void)[] = [
    (storage) => flip(storage, recordKey('a'), 0),
    (storage) => flip(storage, recordKey('a'), 24),
    (storage) => storage.delete(recordKey('a')),
    (storage) => storage.put(recordKey('d'), storage.get(recordKey('a'))!),
    (storage) => {
      const [[key] = assert.fail()] = storage.range({ start: 's', end: 't' });
      flip(storage, key, 0);
    },
    (storage) => {
      const [, [reply] = assert.fail()] = storage.range({ start: 's', end: 't' });
      storage.delete(reply);
    },
    (storage) => flip(storage, 'vheader', 68),
  ];
  for (const change of changes) {
    const storage = saved();
    change(storage);
    const { stateHash, savedStateHash } = checkState(storage);
    assert.notEqual(stateHash, savedStateHash);
  }
});

test('an expiry index that does not match the records is reported as damage', () => {
  const missing = saved();
  missing.delete(expiryKey(50, 'b'));
  assert.throws(() => checkState(missing), { code: 'STORE_DAMAGED', message: /expiry of key "b"/ });
  const surplus = saved();
  surplus.put(expiryKey(50, 'z'), Uint8Array.of(0));
  assert.throws(() => checkState(surplus), { code: 'STORE_DAMAGED', message: /an extra entry/ });
});

test('the state check covers leases and their indexes', () => {
  const opened = open();
  const client = new Client(opened.machine);
  client.do(0, { op: 'lease-grant', ttlMs: 50 });
  client.do(0, set('a', 'x', { lease: 1 }));
  checkSaved(opened);
  const { stateHash } = checkState(opened.storage);
  const changed = (change: (storage: MemoryStorage) => void) => (): string => {
    const storage = opened.storage.copy();
    change(storage);
    return checkState(storage).stateHash;
  };
  const longer = changed((storage) =>
    storage.put(leaseKey(1), encodeLease({ ttlMs: 51, expiresAtMs: 50, owner: 0 })),
  );
  assert.notEqual(longer(), stateHash);
  const damages: [RegExp, (storage: MemoryStorage) => void][] = [
    [/lease of key "a"/, (storage) => storage.delete(leaseMemberKey(1, 'a'))],
    [/lease of key "a"/, (storage) => storage.delete(leaseKey(1))],
    [
      /index of leased keys has an extra entry/,
      (storage) => storage.put(leaseMemberKey(1, 'b'), Uint8Array.of(0)),
    ],
    [
      /expiry of lease/,
      (storage) => storage.put(leaseKey(1), encodeLease({ ttlMs: 50, expiresAtMs: 51, owner: 0 })),
    ],
    [/lease expiry index has an extra entry/, (storage) => storage.put('y12345678', Uint8Array.of(0))],
    [/lease .* is damaged/, (storage) => storage.put(leaseKey(1), Uint8Array.of(1))],
  ];
  for (const [message, change] of damages) {
    assert.throws(changed(change), { code: 'STORE_DAMAGED', message });
  }
  const storage = opened.storage.copy();
  storage.put(leaseKey(1), Uint8Array.of(1));
  assert.throws(() => open({}, storage), { code: 'STORE_DAMAGED', message: /lease/ });
});

test('a state machine refuses to load a damaged state', () => {
  const changes: ((storage: MemoryStorage) => void)[] = [
    (storage) => storage.put('vheader', Uint8Array.of(1)),
    (storage) => flip(storage, 'vheader', 0),
    (storage) => {
      const [[key] = assert.fail()] = storage.range({ start: 's', end: 't' });
      storage.delete(key);
    },
    (storage) => {
      const [, [reply] = assert.fail()] = storage.range({ start: 's', end: 't' });
      storage.put(reply, Uint8Array.of(0xc1));
    },
    (storage) => {
      const [, [reply] = assert.fail()] = storage.range({ start: 's', end: 't' });
      storage.put(reply, Uint8Array.of(0x92, 99, 1));
    },
  ];
  for (const change of changes) {
    const storage = saved();
    change(storage);
    assert.throws(() => open({}, storage), { code: 'STORE_DAMAGED' });
  }
});

test('the state hash covers id counters even after all sessions have ended', () => {
  const { machine } = open();
  const fresh = machine.stateHash();
  const client = new Client(machine);
  run(machine, { command: 'end-session', session: client.session }, 0);
  assert.notEqual(machine.stateHash(), fresh, 'the last session id differs');
});
