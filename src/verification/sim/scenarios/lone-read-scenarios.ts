/** Scenarios for the Redis reads that a leader answers at once, without a read barrier. */
import { READ_LEASE_MS } from '../../../replication/raft/read-lease.ts';
import type { SimServer } from '../sim-server.ts';
import { suspect } from './read-lease-scenarios.ts';
import { CLOSED, Connection, withClients } from './redis-scenarios.ts';
import type { Scenario } from './scenario.ts';
import { SMALL_LOG, type Stage, type StageOptions } from './stage.ts';

const options: StageOptions = {
  servers: 3,
  mixesReleases: false,
  redisClients: 4,
  thinkMsMax: 2,
  replica: { ...SMALL_LOG, logBytesMax: 64_000, leaseReads: true },
};

/** A store that must wait for a checkpoint after every few writes, so that committed entries wait to be applied. */
const slowStore: StageOptions = {
  ...options,
  checkpointBytes: 500,
  replica: { ...SMALL_LOG, logBytesMax: 64_000, dirtyBytesMax: 1_000, leaseReads: true },
};

const TTL_MS = READ_LEASE_MS / 3;

const readsAtOnce = (server: SimServer): boolean =>
  typeof server.open?.replica.readAtOnce({ clientName: '', user: '' }) === 'number';

/** Keeps the leader from committing, but not from renewing its lease. */
const holdEntries = (stage: Stage): ReturnType<Stage['hold']> =>
  stage.hold(({ type }) => type === 'AppendEntries');

function duringWrite(stage: Stage): void {
  const leader = stage.leader();
  const reader = new Connection(stage, leader);
  const writer = new Connection(stage, leader).send('set k old').gets('+OK');
  const release = holdEntries(stage);
  writer.send('set k new');
  reader.send('get k').gets('old');
  stage.expect(readsAtOnce(leader), 'a write in flight does not delay a read under a lease');
  reader.send('get k').gets('old');
  release('deliver');
  writer.gets('+OK');
  reader.send('get k').gets('new');
}

function afterExpiry(stage: Stage): void {
  const leader = stage.leader();
  const client = new Connection(stage, leader).send(`set k v px ${TTL_MS}`).gets('+OK');
  const release = holdEntries(stage);
  client.send('get other').gets(null);
  stage.run(TTL_MS);
  client.send('get k');
  stage.run(READ_LEASE_MS);
  release('deliver');
  client.gets(null);
}

/** A large value makes the leader wait for its slow disk before it applies the next entry, which a follower acknowledges meanwhile. */
function behindCommit(stage: Stage): void {
  const leader = stage.leader();
  const [follower] = stage.others(leader) as [SimServer];
  const [large, small] = [new Connection(stage, follower), new Connection(stage, follower)];
  const reader = new Connection(stage, leader);
  small.send('set k old').gets('+OK');
  stage.run(50);
  const { syncMsMin, syncMsMax } = leader.disk.faults;
  Object.assign(leader.disk.faults, { syncMsMin: 100, syncMsMax: 100 });
  const release = stage.hold(({ type }) => type === 'AppendEntriesResponse');
  large.send(`mset ${['a', 'b', 'c'].map((key) => `${key} ${'x'.repeat(500)}`).join(' ')}`);
  stage.run(10);
  small.send('set k new');
  stage.run(10);
  reader.send('get k').gets('old');
  release('deliver');
  small.gets('+OK');
  reader.send('get k').gets('new');
  Object.assign(leader.disk.faults, { syncMsMin, syncMsMax });
}

function deposed(stage: Stage): void {
  const old = stage.leader();
  const others = stage.others(old);
  const reader = new Connection(stage, old).send('set k old').gets('+OK').send('get k').gets('old');
  stage.partition([old], others);
  for (const server of others) suspect(server, old);
  new Connection(stage, stage.leader(others)).send('set k new').gets('+OK');
  stage.expect(old.open?.replica.isLeader === true, 'the old leader has not noticed');
  reader.send('get k').gets(CLOSED);
}

function soleVoter(stage: Stage): void {
  const server = stage.leader();
  new Connection(stage, server).send('set k v').gets('+OK');
  stage.until('a sole voter reads at once', () => readsAtOnce(server));
  withClients(stage, (progress) => {
    for (let round = 0; round < 3; round++) {
      server.losePower();
      server.start();
      progress(40);
    }
  });
}

export const loneReadScenarios: readonly Scenario[] = [
  {
    name: 'LoneReadDuringWrite',
    about: 'a read under a lease neither waits for a write in flight nor sees it',
    options,
    play: duringWrite,
  },
  {
    name: 'LoneReadAfterExpiry',
    about: 'a read under a lease waits for the entry that expires its key',
    options,
    play: afterExpiry,
  },
  {
    name: 'LoneReadBehindCommit',
    about: 'a read under a lease waits for the entries that are committed but not applied',
    options: slowStore,
    play: behindCommit,
  },
  {
    name: 'LoneReadOnDeposedLeader',
    about: 'a leader does not read at once after its lease has ended',
    options: { ...options, replica: { ...SMALL_LOG, electionTimeoutMs: 400, leaseReads: true } },
    play: deposed,
  },
  {
    name: 'LoneReadSoleVoter',
    about: 'a sole voter reads at once, but not before it has replayed its log',
    options: { ...slowStore, servers: 1 },
    play: soleVoter,
  },
];
