import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client, deleteFrom, expire, open, run, set } from '#test/support/state/kv.js';
import { RELEASE } from '../../common/releases.ts';
import { MemoryStorage } from '../values/memory-storage.ts';

const SEGMENT_BYTES = 400;
const LEASE_TTL_MS = 5_000;
const LEASED = ['b', 'c', 'd'];

function started(storage?: MemoryStorage): Client {
  const options = { eagerKeysMax: 1, changeLogBytesMax: 0, sessionTtlMs: 1e12 };
  const { machine } = open(options, storage, { bytesMax: 16 * SEGMENT_BYTES, msMax: Infinity });
  machine.upgrade(RELEASE, 0);
  const client = new Client(machine);
  client.do(1, { op: 'lease-grant', ttlMs: LEASE_TTL_MS });
  return client;
}

const deletions: Readonly<Record<string, (client: Client) => unknown>> = {
  'a range deletion': (client) => client.do(9, deleteFrom('b')),
  'a flush': (client) => client.do(9, { op: 'flush' }),
  'a revoked lease': (client) => client.do(9, { op: 'lease-revoke', lease: 1 }),
  'an expired lease': ({ machine }) => expire(machine, 2 * LEASE_TTL_MS),
};

for (const [name, remove] of Object.entries(deletions))
  test(`the history lists the keys of ${name} that is its oldest change, wherever a segment ends`, () => {
    for (let padding = 0; padding <= SEGMENT_BYTES; padding += 4) {
      const client = started();
      const { machine } = client;
      for (const key of [...LEASED, 'x', 'y', 'z']) client.do(2, set(key, '', { lease: 1 }));
      // These records are still stored, but the deletion does not hide them again.
      client.do(3, deleteFrom('x'));
      for (const value of ['x'.repeat(SEGMENT_BYTES), 'x'.repeat(padding), '']) client.do(4, set('a', value));
      const version = machine.version + 1;
      remove(client);
      run(machine, { command: 'compact', version }, machine.stampMs);
      const hidden = machine.past.hiddenBy(version, { start: 'b', end: null, limit: 9, bytesMax: Infinity });
      assert(hidden !== 'compacted');
      const dated = LEASED.map((key) => machine.past.changesOf(key, Infinity, 1)[0]?.version);
      assert.deepEqual(
        { padding, keys: hidden.entries.map(({ key }) => key), dated },
        { padding, keys: LEASED, dated: LEASED.map(() => version) },
      );
    }
  });

test('a history without changes of keys is split into segments too', () => {
  const storage = new MemoryStorage();
  const client = started(storage);
  for (let lease = 2; lease < 500; lease++) {
    client.do(lease, { op: 'lease-grant', ttlMs: LEASE_TTL_MS });
    client.do(lease, { op: 'lease-revoke', lease });
  }
  client.machine.save();
  assert([...storage.files.names()].length > 20);
});

test('a file that the saved state names is never written again after it was dropped', () => {
  const storage = new MemoryStorage();
  const client = started(storage);
  for (const value of ['x', 'y']) client.do(1, set('a', value));
  client.machine.save();
  const saved = [...storage.files.names()];
  assert.notDeepEqual(saved, []);
  for (const name of saved) storage.files.remove(name);
  const { machine } = open({}, storage);
  new Client(machine, 2).do(2, set('a', 'z'));
  machine.save();
  const reused = [...storage.files.names()].filter((name) => saved.includes(name));
  assert.deepEqual(reused, []);
});
