import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lonelyServer } from '#test/support/replication/replica/lonely-server.js';
import { NO_CONF } from '../../raft/config.ts';
import { encodeConfEntry } from '../../raft/confchange/encoding.ts';
import type { Entry } from '../../raft/types.ts';
import type { Vfs } from '../../../storage/wal/vfs.ts';
import { encodeProposals } from '../log/envelope.ts';
import { openReplica } from '../open/open-replica.ts';
import { defaultReplicaOptions } from '../options.ts';

const KIB = 1024;
const DIRTY_BYTES_MAX = 100 * KIB;
const LEARNER = 3;

/** The second entry adds a learner. */
function entryOf(index: number): Entry {
  const position = { index, term: 1, stampMs: index };
  if (index === 2) {
    const conf = { ...NO_CONF, voters: [0, 1, 2], learners: [LEARNER] };
    const data = encodeConfEntry({ change: { steps: [], context: new Uint8Array(0) }, conf });
    return { ...position, type: 'conf-change', data };
  }
  const command = Buffer.alloc(20 * KIB, 0xff);
  return { ...position, type: 'normal', data: encodeProposals([{ origin: 1, boot: 1, id: index, command }]) };
}

/** A follower with `count` committed entries that its store has no capacity for, and one uncommitted entry. */
function behind(count: number) {
  const { newProcess, run } = lonelyServer();
  const options = { ...defaultReplicaOptions, dirtyBytesMax: DIRTY_BYTES_MAX };
  /** Starts a new process. From then on, `faults` can intercept its reads of the log. */
  const start = (faults: Partial<Pick<Vfs, 'openReader'>> = {}) => {
    const setup = newProcess([0, 1, 2]);
    const openReader: Vfs['openReader'] = (path) => faults.openReader?.(path) ?? setup.vfs.openReader(path);
    const opened = openReplica({
      ...setup,
      vfs: { ...setup.vfs, openReader },
      options,
      segmentBytes: 2 ** 22,
    });
    opened.replica.start();
    return opened;
  };
  const { replica, store } = start();
  const append = (prevLogIndex: number, length: number): void => {
    const entries = Array.from({ length }, (_, at) => entryOf(prevLogIndex + 1 + at));
    const message = { type: 'AppendEntries', from: 1, to: 0, term: 1, entries, leaderCommit: count } as const;
    replica.node.step({ ...message, prevLogIndex, prevLogTerm: Math.min(prevLogIndex, 1) });
    run(300);
  };
  Object.defineProperty(store, 'dirtyBytes', { value: Infinity, configurable: true });
  append(0, count);
  append(count, 1);
  assert.deepEqual([store.position.index, replica.node.persistedIndex], [0, count + 1]);
  return { replica, store, start, run };
}

test('a long backlog of committed entries leaves the memory, and is applied from the disk', () => {
  for (const count of [20, 100]) {
    const { replica, store, run } = behind(count);
    assert.ok(
      replica.node.logBytes <= DIRTY_BYTES_MAX,
      `${replica.node.logBytes} bytes for ${count} entries`,
    );
    Reflect.deleteProperty(store, 'dirtyBytes');
    run(300);
    assert.equal(store.position.index, count);
  }
});

test('a start loads only the end of the log, but knows the configuration and applies all committed entries', () => {
  for (const count of [20, 100]) {
    const { start, run } = behind(count);
    const { replica, store } = start();
    const { node } = replica;
    assert.ok(node.logBytes < 50 * KIB, `${node.logBytes} bytes for ${count} entries`);
    assert.deepEqual(
      [node.lastIndex, node.lastStampMs, node.confState().learners],
      [count + 1, count + 1, [LEARNER]],
    );
    run(300);
    assert.equal(store.position.index, count);
  }
});

const failing = (code: string) => (): never => {
  throw Object.assign(new Error(code), { code });
};

test('a backlog that cannot be read for a while is applied later', () => {
  const { start, run } = behind(20);
  const faults: Partial<Pick<Vfs, 'openReader'>> = {};
  const { replica, store } = start(faults);
  faults.openReader = failing('EMFILE');
  run(300);
  assert.deepEqual([store.position.index, replica.damage.error], [0, null]);
  delete faults.openReader;
  run(300);
  assert.equal(store.position.index, 20);
});

test('a server whose backlog is damaged stops serving', () => {
  const { start, run } = behind(20);
  const faults: Partial<Pick<Vfs, 'openReader'>> = {};
  const { replica, store } = start(faults);
  replica.damage.mayQuarantine = () => true;
  faults.openReader = failing('EIO');
  run(300);
  assert.deepEqual([store.position.index, replica.damage.isQuarantined], [0, true]);
});
