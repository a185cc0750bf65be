/** A recovery of a log that crosses upgrades, of which the server does not know that they are committed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { lonelyServer } from '#test/support/replication/replica/lonely-server.js';
import { set, textOf } from '#test/support/state/kv.js';
import { needFor } from '../../common/releases.ts';
import type { Entry } from '../../replication/raft/types.ts';
import { encodeProposals, encodeRecord } from '../../replication/replica/log/envelope.ts';
import { openReplica } from '../../replication/replica/open/open-replica.ts';
import { prepareState } from '../../replication/replica/recovery/new-cluster.ts';
import { encodeCommand, type Command } from '../../state/commands.ts';
import { MigratingMachine } from '../../state/frozen/migrating-machine.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import { withStoppedMember, type StoppedServer } from './stopped-member.ts';

const found = encodeRecord({ record: 'found', clusterId: 'ab'.repeat(16), servers: [0, 1, 2] });
const upgrade = (release: number): Uint8Array => encodeRecord({ record: 'release', ...needFor(release) });
const proposal = (id: number, command: Command): Uint8Array =>
  encodeProposals([{ origin: 1, boot: 1, id, command: encodeCommand(command) }]);
const register = proposal(0, { command: 'register' });
const put = (number: number, key: string): Uint8Array =>
  proposal(number, {
    command: 'batch',
    session: 1,
    number,
    lowest: number,
    atomic: false,
    ops: [set(key, 'v')],
  });

/** A stopped follower that has received these entries, and knows none to be committed. */
function survivor(...log: readonly Uint8Array[]) {
  const server = lonelyServer();
  const newProcess = () => {
    const setup = server.newProcess([0, 1, 2]);
    const makeMachine: typeof setup.makeMachine = (storage): KvStateMachine => new MigratingMachine(storage);
    return { ...setup, makeMachine };
  };
  const { replica } = openReplica(newProcess());
  replica.start();
  const entries = log.map((data, at): Entry => ({
    index: at + 1,
    term: 1,
    stampMs: at,
    data,
    type: 'normal',
  }));
  const header = { from: 1, to: 0, term: 1, prevLogIndex: 0, prevLogTerm: 0, leaderCommit: 0 };
  replica.peers.onMessage(1, { type: 'AppendEntries', ...header, entries });
  server.run(100);

  async function opened<Result>(use: (member: StoppedServer) => Promise<Result>): Promise<Result> {
    const result = withStoppedMember(newProcess(), 'raft', use);
    const outcome = { hasEnded: false };
    void Promise.allSettled([result]).then(() => (outcome.hasEnded = true));
    for (let step = 0; !outcome.hasEnded; step++) {
      assert.ok(step < 10_000, 'the recovery hangs');
      server.scheduler.step();
      await setImmediate();
    }
    return result;
  }

  return {
    /** Applies the whole log, with a checkpoint wherever one is allowed. Returns what `read` finds in the state. */
    replay: (skipsFrom = Infinity, read?: (machine: KvStateMachine) => unknown) =>
      opened(async (member) => {
        const { machine } = member;
        const eager = { ...member, options: { dirtyBytesMax: 0 } };
        await prepareState(
          eager,
          { index: log.length + 1, term: 2 },
          { machine, skipsFrom },
          () => undefined,
        );
        return read?.(machine);
      }),
    savedIndex: () => opened(async ({ store }) => store.position.index),
  };
}

for (const [name, log] of Object.entries({
  'a duplicate release record': [found, upgrade(5), register, put(1, 'a'), upgrade(6), upgrade(6)],
  'the release records of two founders': [upgrade(6), upgrade(7), found],
}))
  test(`a recovery does not take ${name} as proof of a commit`, async () => {
    const server = survivor(...log);
    await server.replay();
    assert.equal(await server.savedIndex(), 0);
  });

const TWO_UPGRADES = [
  found,
  upgrade(5),
  register,
  put(1, 'a'),
  upgrade(6),
  put(2, 'b'),
  upgrade(7),
  put(3, 'c'),
];

test('a recovery migrates at the upgrade to version 6 if the one to version 7 follows, and saves nothing later', async () => {
  const server = survivor(...TWO_UPGRADES);
  const read = (machine: KvStateMachine): unknown[] => [
    machine.release,
    ...['a', 'b', 'c'].map((key) => textOf(machine, key)),
  ];
  assert.deepEqual(await server.replay(6, read), [7, 'v', 'v', 'v']);
  assert.equal(await server.savedIndex(), 5);
});

test('a request from before two upgrades cannot be skipped, and the attempt saves nothing', async () => {
  const server = survivor(...TWO_UPGRADES);
  await assert.rejects(server.replay(4), { code: 'UNSUPPORTED_VERSION', message: /last two upgrades/ });
  assert.equal(await server.savedIndex(), 0);
  await survivor(...TWO_UPGRADES.slice(0, 6)).replay(4);
});
