import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NO_MEMBER, type Entry, type HardState } from '../../raft/types.ts';
import type { Store } from '../../../storage/store/store.ts';
import type { Wal, WalBatch } from '../../../storage/wal/wal-types.ts';
import { LogWriter } from './log-writer.ts';

const state = (commitIndex: number): HardState => ({ term: 6, votedFor: NO_MEMBER, commitIndex });
const entry = (index: number): Entry => ({
  index,
  term: 6,
  type: 'normal',
  stampMs: 0,
  data: new Uint8Array(0),
});

function writer(): { writer: LogWriter; batches: WalBatch[]; sync: () => void; durable: number[] } {
  const batches: WalBatch[] = [];
  const waiting: (() => void)[] = [];
  const durable: number[] = [];
  const wal = {
    durableIndex: 0,
    append: (batch: WalBatch, done: () => void) => {
      batches.push(batch);
      waiting.push(() => {
        wal.durableIndex = batch.entries.at(-1)?.index ?? wal.durableIndex;
        done();
      });
    },
  };
  const store = { setLogDurable: (index: number) => durable.push(index) };
  return {
    writer: new LogWriter({ wal: wal as unknown as Wal, store: store as unknown as Store }),
    batches,
    sync: () => waiting.shift()?.(),
    durable,
  };
}

test('a commit index is never written before the replacement of an entry that it covers', () => {
  const { writer: log, batches } = writer();
  log.write({ hardState: null, entries: [entry(7)], mustSync: true }, true, () => undefined);
  batches.length = 0;
  log.write({ hardState: state(17), entries: [entry(7), entry(8)], mustSync: true }, true, () => undefined);
  assert.deepEqual(
    batches[0]?.hardState,
    state(6),
    'after a torn write, the old entry 7 must not count as committed',
  );
  log.write({ hardState: null, entries: [], mustSync: false }, true, () => undefined);
  assert.deepEqual(batches[1]?.hardState, state(17), 'the full commit index goes with the next write');
});

test('the commit index of new entries is written with them', () => {
  const { writer: log, batches } = writer();
  log.write({ hardState: state(8), entries: [entry(7), entry(8)], mustSync: true }, true, () => undefined);
  assert.deepEqual(batches[0]?.hardState, state(8));
});

test('a change of only the commit index is deferred to the next write', () => {
  const { writer: log, batches } = writer();
  log.write({ hardState: state(3), entries: [], mustSync: false }, false, () => undefined);
  assert.equal(batches.length, 0);
  log.write({ hardState: null, entries: [entry(5)], mustSync: true }, false, () => undefined);
  assert.deepEqual(batches[0]?.hardState, state(3));
});

test('the store is given the durable index of the log before and after each sync', () => {
  const { writer: log, sync, durable } = writer();
  let done = false;
  log.write({ hardState: null, entries: [entry(1)], mustSync: true }, false, () => (done = true));
  assert.deepEqual(durable, [0]);
  sync();
  assert.deepEqual(durable, [0, 1]);
  assert.ok(done);
});
