import type { SimServer } from '../sim-server.ts';
import { repartition } from './partition-scenarios.ts';
import type { Scenario } from './scenario.ts';
import { SMALL_LOG, UNRELIABLE_NETWORK, type Stage } from './stage.ts';

/** A follower that is down while the log is compacted needs a snapshot, and gets it over an unreliable network. */
function snapshots(stage: Stage): void {
  const work = stage.clients.append({ clients: 4, thinkMs: 10, padding: 60 });
  for (let round = 0; round < 2; round++) {
    const away = stage.others(stage.leader())[0] as SimServer;
    const appliedIndex = away.open?.store.position.index ?? 0;
    away.crash();
    stage.until("the log is compacted past the follower's position", () => {
      const first = stage.cluster.leader()?.open?.replica.node.firstIndex ?? 0;
      return first > appliedIndex + 1;
    });
    away.start();
    work.progress(10);
  }
}

/** Clients pinned to an isolated leader get errors, never a value, and nothing that the other servers do not see. */
function isolatedLeader(stage: Stage): void {
  const { clients } = stage;
  const old = stage.leader();
  clients.mustCall('c', old, { kind: 'append', key: 'k', value: 'old;' });
  const others = stage.others(old);
  stage.partition([old], others);
  let answers = 0;
  let values = 0;
  const read = (left: number): void =>
    clients.send('pinned', old, { kind: 'get', key: 'k' }, ({ ok }) => {
      answers++;
      if (ok) values++;
      if (left > 1) read(left - 1);
    });
  read(2);
  const next = stage.leader(others);
  clients.mustCall('c', next, { kind: 'append', key: 'k', value: 'new;' });
  stage.until('the isolated leader answers its clients', () => answers === 2);
  stage.expect(values === 0, 'an isolated leader returns no value');
  stage.expect(!old.leads, 'an isolated leader steps down');
  stage.heal();
  const { value } = clients.mustCall('pinned', old, { kind: 'get', key: 'k' });
  stage.expect(value === 'old;new;', 'the healed server reads what the others wrote');
}

/** One-way partitions of the leader and then of a follower must not stall the cluster for long. */
function asymmetric(stage: Stage): void {
  const work = stage.clients.append({ clients: 3, thinkMs: 10 });
  const deaf = stage.leader();
  stage.say(`server ${deaf.id} receives no messages`);
  for (const other of stage.others(deaf)) stage.network.cut(other.id, deaf.id);
  stage.until('a leader that receives no messages is replaced', () => {
    const leader = stage.cluster.leader();
    return leader !== null && leader !== deaf && !deaf.leads;
  });
  const healthy = stage.clients.append({ clients: 2, servers: stage.others(deaf), thinkMs: 10 });
  healthy.progress(20, 5_000);
  stage.heal();
  const mute = stage.others(stage.leader())[0] as SimServer;
  const { term } = stage.leader().open?.replica.node ?? { term: 0 };
  stage.say(`server ${mute.id} can receive but not send`);
  for (const other of stage.others(mute)) stage.network.cut(mute.id, other.id);
  stage.run(1_000);
  stage.expect(
    stage.leader().open?.replica.node.term === term,
    'a follower that hears from the leader starts no election',
  );
  healthy.progress(10);
  stage.heal();
  work.progress(10);
}

/** Restarts every server in turn. Progress must not stall for longer than a request timeout. */
function rollingRestart(stage: Stage): void {
  const work = stage.clients.append({ clients: 3, thinkMs: 10 });
  work.progress(10);
  for (const server of stage.servers) {
    server.stop();
    stage.until(`server ${server.id} stops`, () => !server.isUp);
    work.progress(5, 5_000);
    server.start();
    stage.until(`server ${server.id} is back`, () => {
      const commit = stage.cluster.commitIndex;
      return (server.open?.store.position.index ?? 0) >= commit;
    });
  }
}

/**
 * A leader with a slow disk keeps leading, since the quorum need not include it. One with a stalled disk hands over.
 */
function slowDisk(stage: Stage): void {
  const work = stage.clients.append({ clients: 3, thinkMs: 15 });
  work.progress(10);
  const slow = stage.leader();
  Object.assign(slow.disk.faults, { syncMsMin: 100, syncMsMax: 120 });
  stage.say(`the disk of server ${slow.id} is slow`);
  stage.run(300);
  const before = work.ok;
  stage.run(200);
  stage.expect(work.ok - before > 5, "a quorum commits without waiting for the leader's disk");
  Object.assign(slow.disk.faults, { syncMsMin: 5_000, syncMsMax: 5_000 });
  stage.say(`the disk of server ${slow.id} has stalled`);
  stage.until('a leader whose disk has stalled is replaced', () => {
    const leader = stage.cluster.leader();
    return leader !== null && leader !== slow;
  });
  work.progress(10);
  Object.assign(slow.disk.faults, { syncMsMin: 0.1, syncMsMax: 0.5 });
}

/** A rebuilt server joins as a learner under load, and votes only once it has caught up. */
function learner(stage: Stage): void {
  const work = stage.clients.append({ clients: 3, thinkMs: 10, padding: 100 });
  work.progress(60);
  const lost = stage.others(stage.leader())[0] as SimServer;
  stage.rebuild(lost);
  let learned = false;
  stage.until('the rebuilt server votes again', () => {
    const { learners, voters } = stage.cluster.leader()?.open?.replica.status() ?? {};
    learned ||= learners?.includes(lost.id) === true;
    const own = lost.open?.replica.node;
    const votes = own !== undefined && own.confState().voters.includes(own.id);
    return votes && voters?.includes(lost.id) === true && learners?.length === 0;
  });
  stage.expect(learned, 'the rebuilt server was a learner first');
  work.progress(20);
}

/** Rebuilds every server in turn under load, until no original incarnation is left. */
function replaceAll(stage: Stage): void {
  const work = stage.clients.append({ clients: 3, thinkMs: 10, padding: 60 });
  for (const server of stage.servers) {
    work.progress(10);
    stage.rebuild(server);
    stage.until(`the new incarnation of server ${server.id} votes`, () => {
      const node = server.open?.replica.node;
      const leader = stage.cluster.leader()?.open?.replica.node;
      const conf = leader?.confState();
      const isVoter = node !== undefined && conf?.voters.includes(node.id) === true;
      const isSettled = conf?.votersOutgoing.length === 0 && conf.learners.length === 0;
      return isVoter && isSettled && leader?.confState() === leader?.confStateAt(leader.commitIndex);
    });
  }
  work.progress(10);
}

/** Scenarios with snapshots, partitions, restarts, slow disks and rebuilds. */
export const faultScenarios: readonly Scenario[] = [
  {
    name: 'SnapshotsUnreliable',
    about: 'servers that were down receive snapshots over an unreliable network',
    options: { network: UNRELIABLE_NETWORK, replica: SMALL_LOG, checkpointBytes: 500, servers: 3 },
    play: snapshots,
  },
  {
    name: 'SnapshotsPartitions',
    about: 'the log is compacted and snapshots are sent during repeated partitions',
    options: { replica: SMALL_LOG, checkpointBytes: 500 },
    play: (stage) => {
      const work = stage.clients.append({ clients: 4, thinkMs: 10, padding: 60 });
      repartition(stage, 4);
      work.progress(10);
    },
  },
  {
    name: 'IsolatedLeader',
    about: 'clients pinned to an isolated leader get an error, never a value',
    options: {},
    play: isolatedLeader,
  },
  {
    name: 'AsymmetricPartition',
    about: 'a leader that cannot receive is replaced, and a follower that cannot send causes no election',
    options: {},
    play: asymmetric,
  },
  {
    name: 'RollingRestart',
    about: 'all servers are restarted one after the other under load',
    options: {},
    play: rollingRestart,
  },
  {
    name: 'SlowLeaderDisk',
    about: "commits do not wait for the leader's slow disk, and a stalled disk ends its leadership",
    options: {},
    play: slowDisk,
  },
  {
    name: 'LearnerCatchesUp',
    about: 'a rebuilt server joins as a learner and votes once it has caught up',
    options: { replica: SMALL_LOG, checkpointBytes: 500, servers: 3 },
    play: learner,
  },
  {
    name: 'ReplaceEveryServer',
    about: 'every server is rebuilt, one after the other, under load',
    options: { replica: SMALL_LOG, checkpointBytes: 500, servers: 3 },
    play: replaceAll,
  },
];
