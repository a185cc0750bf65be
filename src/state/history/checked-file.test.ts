import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import { createPrng } from '../../base/prng.ts';
import { chunkKey, FILES } from '../../common/state-files.ts';
import { checkState } from '../saved/check-state.ts';
import { Client, open, remove, set } from '#test/support/state/kv.js';
import type { KvStateMachine } from '../machine/machine.ts';
import { MemoryStorage } from '../values/memory-storage.ts';
import { HistoryCache } from './cache.ts';
import { CheckedFile } from './checked-file.ts';
import { largeCase } from '#test/support/full.js';

const KEYS = 50;
/** Small enough that the history has several files, and large enough that startup does not read all of them. */
const limits = { bytesMax: 10_000_000, msMax: Infinity };

function saved(): MemoryStorage {
  const { machine, storage } = open({}, undefined, limits);
  const client = new Client(machine);
  for (let round = 0; round < 40; round++) {
    client.batch(
      round,
      Array.from({ length: KEYS }, (_, i) =>
        round % 7 === 3 ? remove(`k${i}`) : set(`k${i}`, `${round}`.padEnd(1_000)),
      ),
    );
  }
  machine.save();
  return storage;
}

const everything = { start: '', end: null, limit: 1_000, bytesMax: Infinity };

/** Returns all keys at a version, or null if the read reports damage. */
function readAt(machine: KvStateMachine, at: number): string | null {
  try {
    const { entries, ...page } = machine.range(everything, { at });
    // A value can be a Buffer or a plain Uint8Array, whose JSON differs.
    const keys = entries.map(({ key, record }) => [key, { ...record, value: Buffer.from(record.value) }]);
    return JSON.stringify([page, keys]);
  } catch (error) {
    if (error instanceof KvraftError && error.code === 'STORE_DAMAGED') return null;
    throw error;
  }
}

test(
  'a damaged history or value file is detected by the state check and never produces a wrong result',
  largeCase,
  () => {
    const storage = saved();
    checkState(storage);
    const sound = open({}, storage.copy(), limits).machine;
    const chunks = [...storage.range({ start: FILES, end: `${FILES}\xff` })].map(([key]) => key);
    assert.ok(new Set(chunks.map((key) => key.split('/')[0])).size >= 3, 'there are several files');
    const prng = createPrng(1);
    let refused = 0;
    for (const chunk of chunks) {
      const damaged = storage.copy();
      const bytes = Buffer.from(damaged.get(chunk) as Uint8Array);
      const offset = prng.below(bytes.length);
      bytes.writeUInt8(bytes.readUInt8(offset) ^ (1 << prng.below(8)), offset);
      damaged.put(chunk, bytes);
      assert.throws(() => checkState(damaged.copy()), {
        code: 'STORE_DAMAGED',
        message: /^(history file [\da-f]{10}|value file values-[\da-f]{8}) is damaged from byte \d+ to \d+/,
      });
      let machine: KvStateMachine;
      try {
        ({ machine } = open({}, damaged, limits));
      } catch (error) {
        assert.ok(error instanceof KvraftError && error.code === 'STORE_DAMAGED');
        refused++;
        continue;
      }
      for (let at = sound.oldestVersion; at < sound.version; at += 397) {
        const found = readAt(machine, at);
        if (found !== null) assert.equal(found, readAt(sound, at), `version ${at}`);
      }
    }
    assert.ok(
      refused > 0 && refused < chunks.length,
      `${refused} of ${chunks.length} were rejected at startup`,
    );
  },
);

test('a missing history file is reported as damage unless it is the oldest', () => {
  const storage = saved();
  const names = storage.files.names();
  const without = (name: string | undefined): MemoryStorage => {
    const copy = storage.copy();
    copy.files.remove(name as string);
    return copy;
  };
  checkState(without(names[0]));
  assert.throws(() => checkState(without(names[1])), { code: 'STORE_DAMAGED', message: /is missing/ });
});

test('every read is verified, also of bytes that this process has written or read before', () => {
  const storage = new MemoryStorage();
  const prng = createPrng(1);
  const content = Buffer.from(Uint8Array.from({ length: 300_000 }, () => prng.below(256)));
  const cache = new HistoryCache();
  let file = CheckedFile.open(storage.files, cache, 'f', 0) as CheckedFile;
  while (file.bytes < content.length) {
    if (prng.chance(0.1))
      file = CheckedFile.open(storage.files, cache, 'f', file.bytes, file.sums) as CheckedFile;
    file.append(content.subarray(file.bytes, file.bytes + 1 + prng.below(9_000)));
    const [offset, length] = [prng.below(file.bytes), prng.below(150_000)];
    assert.ok(
      content.subarray(offset, Math.min(offset + length, file.bytes)).equals(file.read(offset, length)),
    );
  }
  file.read(0, file.bytes);
  const reported: Error[] = [];
  Object.assign(storage.files, { reportDamage: (error: Error) => reported.push(error) });
  const chunk = Buffer.from(storage.get(chunkKey('f', 0)) as Uint8Array);
  chunk.writeUInt8(chunk.readUInt8(5_000) ^ 1, 5_000);
  storage.put(chunkKey('f', 0), chunk);
  assert.throws(() => file.read(4_990, 20), { code: 'STORE_DAMAGED' });
  assert.equal(reported.length, 1);
});

test('the cache keeps its size while other files take its slots, and a file that has lost its own is still read correctly', () => {
  const prng = createPrng(1);
  const content = Buffer.from(Uint8Array.from({ length: 300_000 }, () => prng.below(256)));
  const cache = new HistoryCache();
  const file = CheckedFile.open(new MemoryStorage().files, cache, 'f', 0) as CheckedFile;
  const [other, otherPages] = [new Map<number, number>(), new Map<number, number>()];
  let taken = 0;
  const displace = (): number => {
    for (const end = taken + 20_000; taken < end; taken++) {
      const slot = cache.pageSums.take(other, taken);
      cache.pageSums.bytes.fill(0xff, slot, slot + 128);
      if (taken % 16 === 0) cache.pages.take(otherPages, taken);
    }
    cache.pages.bytes.fill(0xff);
    return cache.memoryBytes;
  };
  file.append(content.subarray(0, 150_000));
  const fullBytes = displace();
  file.append(content.subarray(150_000));
  for (let round = 0; round < 2; round++) {
    for (let offset = 4_090; offset < 290_000; offset += 4_097) {
      assert.equal(file.cachedUint32(offset), content.readUInt32LE(offset));
      assert.ok(file.cachedView(offset, 9_000).equals(content.subarray(offset, offset + 9_000)));
    }
    assert.equal(displace(), fullBytes);
  }
  assert.ok(fullBytes < 8 * 2 ** 20 && other.size < 20_000, `${fullBytes} bytes and ${other.size} slots`);
});
