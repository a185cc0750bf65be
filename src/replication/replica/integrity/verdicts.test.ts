import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lonelyServer } from '#test/support/replication/replica/lonely-server.js';
import { KvraftError } from '../../../common/errors.ts';
import type { PeerMessage } from '../../net/transport.ts';
import { openPrimaryBackup } from '../open/open-primary-backup.ts';
import { openReplica } from '../open/open-replica.ts';
import { Verdicts } from './verdicts.ts';

const BEYOND_LOG = { type: 'Heartbeat', from: 1, to: 0, term: 1, readRound: 0, leaderCommit: 5 } as const;
const VOTE = {
  type: 'RequestVote',
  from: 2,
  to: 0,
  term: 9,
  preVote: false,
  transfer: true,
  lastLogIndex: 9,
  lastLogTerm: 8,
} as const;
const MONITOR = 100;

const kindsOf = ({ verdicts }: { verdicts: Verdicts }): string[] => verdicts.all.map(({ kind }) => kind);

/** A whole, committed log with entries of these terms. */
function append(term: number, terms: readonly number[]): PeerMessage {
  const entries = terms.map((each, at) => ({
    index: at + 1,
    term: each,
    type: 'normal' as const,
    stampMs: 0,
    data: new Uint8Array(0),
  }));
  return {
    type: 'AppendEntries',
    from: 1,
    to: 0,
    term,
    prevLogIndex: 0,
    prevLogTerm: 0,
    entries,
    leaderCommit: terms.length,
  };
}

for (const isFull of [false, true]) {
  test(`a quarantine survives a power loss${isFull ? ' on a full disk' : ''}, and the server still votes`, () => {
    const { start, run, disk, sent } = lonelyServer();
    const before = start(0, 1, 2);
    run();
    if (isFull) disk.capacityBytes = disk.usedBytes;
    before.replica.damage.mayQuarantine = () => true;
    before.store.fail(new KvraftError('STORE_DAMAGED', 'page 7'));
    disk.losePower();
    disk.capacityBytes = Infinity;
    const { replica } = start(0, 1, 2);
    assert.ok(replica.requests.isRefusing);
    assert.match(replica.damage.error?.message ?? '', isFull ? /an earlier run/ : /^page 7$/);
    replica.peers.onMessage(2, VOTE);
    run();
    assert.ok(sent.some((message) => message.type === 'RequestVoteResponse' && message.granted));
  });
}

for (const [name, kind, proof] of [
  ['has lost acknowledged entries', 'stale', BEYOND_LOG],
  ['is sent a shorter log that replaces a committed entry', 'diverged', append(2, [1, 2])],
  ['is sent a longer log that replaces a committed entry', 'diverged', append(2, [1, 2, 2, 2])],
] as const) {
  test(`a server that ${name} keeps its log and sends nothing, even after a restart`, () => {
    const { start, run, disk, sent } = lonelyServer();
    let open = start(0, 1, 2);
    open.replica.peers.onMessage(1, append(1, [1, 1, 1]));
    run(100);
    sent.length = 0;
    open.replica.peers.onMessage(1, proof);
    for (let starts = 0; starts < 2; starts++) {
      const { replica } = open;
      replica.peers.onMessage(2, VOTE);
      replica.peers.onMessage(1, append(10, [1, 1, 1, 1, 1, 10]));
      run();
      assert.deepEqual([sent, kindsOf(open), replica.node.lastIndex], [[], [kind], 3]);
      assert.ok(replica.requests.isRefusing);
      disk.losePower();
      open = start(0, 1, 2);
    }
  });
}

test('a verdict that the disk refuses holds at once, is saved later, and applies to one identity', (t) => {
  const { newProcess, run } = lonelyServer();
  const setup = newProcess([0, 1, 2]);
  const { replica, identity } = openReplica(setup);
  replica.start();
  run();
  const { mock } = t.mock.method(setup.vfs, 'open', () => {
    throw Object.assign(new Error('no inode is left'), { code: 'ENOSPC' });
  });
  replica.peers.onMessage(1, BEYOND_LOG);
  assert.ok(replica.requests.isRefusing);
  mock.restore();
  run();
  assert.deepEqual(kindsOf({ verdicts: new Verdicts(setup, identity.incarnation) }), ['stale']);
  assert.deepEqual(new Verdicts(setup, 'rebuilt').all, []);
});

for (const [name, laterStarts, round, isStale] of [
  ['stops pinging if the view names a later start of it', 1, 0, true],
  ['stops pinging if it has lost acknowledged entries', -1, 1, true],
  ['can lag behind the heartbeats of a long apply', 0, 0, false],
] as const) {
  test(`a backup ${name}`, () => {
    const { newProcess, run, sent, disk } = lonelyServer();
    const start = () => {
      const timings = { pingIntervalMs: 100, deadPings: 5 };
      const open = openPrimaryBackup({ ...newProcess([0, 1]), viewServers: [MONITOR], timings });
      open.replica.start();
      return open;
    };
    const { replica, identity, wal } = start();
    const backup = { server: 0, folder: identity.incarnation, boot: wal.openings + laterStarts };
    const view = { number: 2, primary: { server: 1, folder: 'other', boot: 1 }, backup };
    replica.peers.onMessage(MONITOR, { type: 'ViewNotice', view, waiting: '', question: 0, clusterId: 'c' });
    replica.peers.onMessage(1, { type: 'Commit', from: 1, to: 0, view: 2, committed: 5, round });
    sent.length = 0;
    run();
    disk.losePower();
    assert.deepEqual(kindsOf(start()), isStale ? ['stale'] : []);
    run();
    assert.equal(sent.length === 0, isStale);
  });
}
