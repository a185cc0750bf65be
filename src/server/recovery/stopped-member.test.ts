import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { lonelyServer } from '#test/support/replication/replica/lonely-server.js';
import { set, textOf } from '#test/support/state/kv.js';
import { needFor, RELEASE } from '../../common/releases.ts';
import { NO_CONF } from '../../replication/raft/config.ts';
import { encodeConfEntry } from '../../replication/raft/confchange/encoding.ts';
import type { Entry } from '../../replication/raft/types.ts';
import { encodeProposals, encodeRecord, encodeSlice } from '../../replication/replica/log/envelope.ts';
import { SlicedCommands } from '../../replication/replica/log/sliced-commands.ts';
import { holds } from '../../replication/replica/members/timeline.ts';
import { encodeCommand } from '../../state/commands.ts';
import { recoverStopped, withStoppedMember } from './stopped-member.ts';

type Server = ReturnType<typeof lonelyServer>;

const OLD = 'ab'.repeat(16);
const from = { origin: 1, boot: 1 };

const put = (number: number, key: string): Uint8Array =>
  encodeCommand({
    command: 'batch',
    session: 1,
    number,
    lowest: number,
    atomic: false,
    ops: [set(key, 'v')],
  });

const slice = (id: number, command: Uint8Array, offset: number, end?: number): Uint8Array =>
  encodeSlice({ ...from, id, commandBytes: command.length, offset, bytes: command.subarray(offset, end) });

/** A follower that knows only its first four entries to be committed. The last entry removes it from the cluster. */
function survivor(): Server {
  const removal = encodeConfEntry({
    conf: { ...NO_CONF, voters: [1, 2] },
    change: { steps: [{ type: 'remove', member: 0 }], context: new Uint8Array(0) },
  });
  const entries = [
    encodeRecord({ record: 'found', clusterId: OLD, servers: [0, 1, 2] }),
    encodeRecord({ record: 'release', ...needFor(RELEASE) }),
    encodeProposals(
      [encodeCommand({ command: 'register' }), put(1, 'whole')].map((command, id) => ({
        ...from,
        id,
        command,
      })),
    ),
    slice(2, put(2, 'sliced'), 0, 5),
    slice(2, put(2, 'sliced'), 5),
    slice(3, put(3, 'incomplete'), 0, 5),
    removal,
  ].map((data, at): Entry => ({
    index: at + 1,
    term: 1,
    stampMs: at,
    data,
    type: data === removal ? 'conf-change' : 'normal',
  }));
  const server = lonelyServer();
  const { replica } = server.start(0, 1, 2);
  // A commit index reaches the disk only with later entries.
  for (const [start, end] of [
    [0, 4],
    [4, entries.length],
  ] as const) {
    replica.peers.onMessage(1, {
      type: 'AppendEntries',
      from: 1,
      to: 0,
      term: 1,
      prevLogIndex: start,
      prevLogTerm: Math.min(start, 1),
      entries: entries.slice(start, end),
      leaderCommit: start,
    });
    server.run(100);
  }
  assert.deepEqual([replica.node.commitIndex, replica.node.lastIndex], [4, entries.length]);
  return server;
}

/** Runs a recovery that checkpoints after every committed entry, for at most `steps` events. Returns whether it has ended. */
async function recover(server: Server, steps: number, onOpen = (): void => undefined): Promise<boolean> {
  const setup = server.newProcess([0, 1, 2]);
  const outcome = { hasEnded: false };
  const recovery = withStoppedMember(setup, 'raft', async (member) => {
    onOpen();
    if (member.identity.recovery?.isFinished !== true)
      await recoverStopped({ ...member, options: { ...setup.options, dirtyBytesMax: 0 } }, 'keep', null);
  });
  void Promise.allSettled([recovery]).then(() => (outcome.hasEnded = true));
  for (let step = 0; step < steps && !outcome.hasEnded; step++) {
    server.scheduler.step();
    await setImmediate();
  }
  if (outcome.hasEnded) await recovery;
  return outcome.hasEnded;
}

async function assertRecovers(server: Server): Promise<void> {
  assert.ok(await recover(server, 1_000));
  const { replica, machine, store, identity } = server.start(0, 1, 2);
  assert.equal(replica.node.firstIndex, 9, 'no other server can start from the log');
  server.run(1_000);
  const { role, members, clusterId, release } = replica.status();
  assert.deepEqual([role, members, clusterId, release], ['leader', [0], identity.clusterId, RELEASE]);
  assert.notEqual(clusterId, OLD);
  assert.deepEqual(replica.formerClusterIds, [OLD]);
  assert.deepEqual(
    [textOf(machine, 'whole'), textOf(machine, 'sliced'), machine.version],
    ['v', 'v', 2 ** 40 + 2],
  );
  assert.equal(new SlicedCommands(store).begun.size, 0);
  // The old cluster may have continued with the next term at the index of the recovery.
  const positions = [
    [1, 7],
    [1, 8],
    [2, 8],
  ] as const;
  assert.deepEqual(
    positions.map(([term, index]) => holds(replica.engine.timeline, { term, index })),
    [true, false, false],
  );
  assert.deepEqual(replica.engine.acknowledged, { term: replica.node.term, index: replica.node.lastIndex });
}

for (const crash of ['crashProcess', 'losePower'] as const) {
  test(`a recovery keeps the uncommitted log, with ${crash} after any event`, async () => {
    let steps = 0;
    for (let hasEnded = false; !hasEnded; steps++) {
      const server = survivor();
      hasEnded = await recover(server, steps);
      server.disk[crash]();
      await assertRecovers(server);
    }
    assert.ok(steps > 20, `only ${steps} events`);
  });
}

test('a recovery fails on a full disk, and can be repeated', async () => {
  const server = survivor();
  const { disk, scheduler } = server;
  const fill = (): void => void scheduler.schedule(0, () => (disk.capacityBytes = 0));
  await assert.rejects(recover(server, 1_000, fill), { code: 'NO_SPACE' });
  disk.capacityBytes = Infinity;
  await assertRecovers(server);
});
