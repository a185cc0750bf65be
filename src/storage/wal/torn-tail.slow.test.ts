import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SectorFate } from '../../verification/sim/disk-file.ts';
import type { LogPosition } from './format.ts';
import { LogModel } from '#test/support/storage/wal/log-model.js';
import { endOfLog, readLog } from './recovery.ts';
import {
  DIRECTORY,
  WalBench,
  type LoadedLog,
  batch,
  entry,
  hardState,
  imageVfs,
  summary,
} from '#test/support/storage/wal/wal-bench.js';

const PATH = `${DIRECTORY}/0000000001.wal`;

/** A reproducible log at a moment when some writes are not synced. */
interface Moment {
  readonly bench: WalBench;
  readonly model: LogModel;
}

/** Builds a log whose current segment is a reused file that still contains old records. */
function logInUsedFile(): ReadonlyMap<string, Uint8Array> {
  const bench = new WalBench();
  for (let index = 1; endOf(bench.disk.image()).segment < 5; index++) {
    bench.append([entry(index)]);
    if (index > 2) bench.wal.compact(index - 2, 1);
  }
  bench.close();
  const image = bench.disk.image();
  const { segment, offset } = endOf(image);
  const behind = image.get(`${DIRECTORY}/000000000${segment}.wal`)!.subarray(offset);
  assert.ok(behind.some((byte) => byte !== 0));
  return image;
}

/** Makes three unsynced writes, of which the last ones share sectors. Any version of those sectors may survive. */
function unsyncedWrites(more = true, image: ReadonlyMap<string, Uint8Array> = new Map()): Moment {
  const bench = new WalBench({ seed: 3, image });
  const model = new LogModel(bench.incarnation.recovered);
  const append = (count: number, bytes: number, mustSync: boolean): void => {
    const list = Array.from({ length: count }, (_, at) =>
      model.makeEntry(model.lastIndex + 1 + at, 1, bytes),
    );
    model.append(list, null);
    let done = false;
    const acknowledge = model.acknowledge(mustSync);
    bench.wal.append(batch(list, null, mustSync), () => {
      acknowledge();
      done = true;
    });
    bench.until(() => done);
  };
  append(1, 10, true);
  bench.rest();
  append(2, 90, true);
  append(2, 300, false);
  if (more) {
    append(3, 10, false);
    append(2, 250, false);
  }
  return { bench, model };
}

/** Writes a large batch and stops before its sync completes. */
function unsyncedBatch(): Moment {
  const { bench, model } = unsyncedWrites(false);
  const list = [0, 1, 2].map((at) => model.makeEntry(model.lastIndex + 1 + at, 2, 120));
  const state = hardState(2, 1);
  model.append(list, state);
  const written = bench.disk.counts.syncs;
  bench.wal.append(batch(list, state), model.acknowledge(true));
  bench.until(() => bench.disk.counts.syncs > written);
  return { bench, model };
}

/** Yields every combination of surviving versions of the unsynced sectors, without torn sectors. */
function* outcomes(sectors: readonly { versions: number }[]): Generator<number[]> {
  const [first, ...rest] = sectors;
  if (first === undefined) {
    yield [];
    return;
  }
  for (const outcome of outcomes(rest)) {
    for (let version = 0; version <= first.versions; version++) yield [version, ...outcome];
  }
}

function checkAndContinue({ bench, model }: Moment, recovered: LoadedLog): void {
  model.check(recovered, model.durable);
  // A discarded tail must stay discarded, however little of it the next entries overwrite.
  const next = (recovered.entries.at(-1)?.index ?? recovered.baseIndex) + 1;
  const again = new LogModel(recovered);
  const list = [again.makeEntry(next, 9, 16)];
  again.append(list, null);
  bench.append(list);
  again.check(bench.powerLost(), 1);
}

const IN_USED_FILE = logInUsedFile();

for (const [name, moment] of [
  ['several writes', () => unsyncedWrites()],
  ['several writes to a reused file', () => unsyncedWrites(true, IN_USED_FILE)],
  ['a batch that waits for its sync', unsyncedBatch],
] as const) {
  test(`recovery tolerates the loss of any set of unsynced sectors of ${name}`, () => {
    const sectors = moment().bench.disk.unsyncedSectors();
    assert.ok(sectors.length >= 3);
    let count = 0;
    for (const outcome of outcomes(sectors)) {
      const at = moment();
      const fate = (path: string, sector: number): SectorFate => {
        const index = sectors.findIndex((unsynced) => unsynced.path === path && unsynced.sector === sector);
        return { version: outcome[index]!, tornAt: null };
      };
      checkAndContinue(at, at.bench.powerLost({ sector: fate }));
      count++;
    }
    assert.equal(
      count,
      sectors.reduce((product, { versions }) => product * (versions + 1), 1),
    );
  });

  test(`recovery tolerates a sector of ${name} being torn at any byte`, () => {
    const sectors = moment().bench.disk.unsyncedSectors();
    for (const torn of sectors) {
      for (let tornAt = 1; tornAt < 512; tornAt += 5) {
        const at = moment();
        const fate = (path: string, sector: number, versions: number): SectorFate => ({
          version: versions,
          tornAt: path === torn.path && sector === torn.sector ? tornAt : null,
        });
        checkAndContinue(at, at.bench.powerLost({ sector: fate }));
      }
    }
  });
}

test('recovery tolerates an unsynced tail that ends at any byte', () => {
  const { bench, model } = unsyncedBatch();
  const image = bench.disk.image();
  const file = image.get(PATH)!;
  const lastUsed = file.findLastIndex((byte) => byte !== 0) + 1;
  const durable = durableEnd(image);
  for (let end = durable; end <= lastUsed; end++) {
    const cut = Uint8Array.from(file);
    cut.fill(0, end);
    const loaded = new WalBench({ seed: 5, image: new Map([...image, [PATH, cut]]) });
    checkAndContinue({ bench: loaded, model }, loaded.incarnation.recovered);
  }
});

test('recovery tolerates corruption of any byte in an unsynced tail', () => {
  const { bench, model } = unsyncedBatch();
  const image = bench.disk.image();
  const file = image.get(PATH)!;
  const lastUsed = file.findLastIndex((byte) => byte !== 0) + 1;
  for (let at = durableEnd(image); at < lastUsed; at++) {
    const changed = Uint8Array.from(file);
    changed[at]! ^= 0xff;
    const loaded = new WalBench({ seed: 5, image: new Map([...image, [PATH, changed]]) });
    checkAndContinue({ bench: loaded, model }, loaded.incarnation.recovered);
  }
});

test('a discarded tail never reappears, even if the lost record is rewritten with identical bytes', () => {
  const bench = new WalBench();
  bench.append([entry(1)]);
  bench.rest();
  const durable = durableEnd(bench.disk.image());
  for (let index = 2; index <= 9; index++) bench.append([entry(index)], null, false);
  const image = bench.disk.image();
  const file = Uint8Array.from(image.get(PATH)!);
  const size = (file.findLastIndex((byte) => byte !== 0) + 1 - durable) / 8;
  // Entry 2 is lost. Entries 3 to 9 are intact, but none says that 2 was durable, so all are a torn tail.
  file.fill(0, durable, durable + size);
  for (const text of ['entry 2 of term 1', 'entry 2 of term one']) {
    const loaded = new WalBench({ seed: 8, image: new Map([...image, [PATH, file]]) });
    assert.deepEqual(summary(loaded.incarnation.recovered).entries, ['1/1']);
    loaded.append([{ ...entry(2), data: Buffer.from(text) }]);
    const { entries } = loaded.powerLost();
    assert.deepEqual(
      entries.map(({ index }) => index),
      [1, 2],
    );
  }
});

/** Returns the offset in the first segment after which nothing is known to be durable. */
function durableEnd(image: ReadonlyMap<string, Uint8Array>): number {
  const { segment, offset } = readLog(imageVfs(image), DIRECTORY).knownDurable;
  assert.equal(segment, 1);
  return offset;
}

function endOf(image: ReadonlyMap<string, Uint8Array>): LogPosition {
  return endOfLog(readLog(imageVfs(image), DIRECTORY).segments);
}
