import { RELEASE } from '../../../common/releases.ts';
import type { SimServer } from '../sim-server.ts';
import type { Scenario } from './scenario.ts';
import { SMALL_LOG, type Stage } from './stage.ts';

const LONG_MS = 20_000;

const isFounded = ({ open }: SimServer): boolean => open?.replica.status().clusterId !== '';

/**
 * Leaves one of three servers as the only voter, removes the second and demotes the third to learner. Those
 * two, a majority of the bootstrap configuration, then lose their data directories.
 */
function emptyMajority(stage: Stage): { voter: SimServer; emptied: readonly SimServer[] } {
  stage.clients.append({ clients: 2, thinkMs: 10 }).progress(10);
  const voter = stage.leader();
  const emptied = stage.others(voter);
  const [removed, learner] = emptied as [SimServer, SimServer];
  stage.until('the cluster is complete', () => stage.cluster.isWhole());
  voter.run(() => {
    const node = voter.open?.replica.node;
    const steps = [
      { type: 'remove', member: removed.member },
      { type: 'add-learner', member: learner.member },
    ] as const;
    node?.proposeConfChange({ steps, context: new Uint8Array(0) }, node.lastStampMs);
  });
  stage.until('only one voter is left', () => {
    const conf = voter.open?.replica.node.confState();
    return conf?.voters.length === 1 && conf.votersOutgoing.length === 0;
  });
  for (const server of emptied) server.wipe();
  return { voter, emptied };
}

function expectNothingFounded(stage: Stage, emptied: readonly SimServer[]): void {
  for (let passedMs = 0; passedMs < LONG_MS; passedMs += 100) {
    stage.run(100);
    stage.expect(!emptied.some(isFounded), 'servers that lost their data do not bootstrap a second cluster');
  }
}

/** If bootstrap requires all servers, wiped servers that never hear from the remaining one do not bootstrap. */
function emptiedAndCutOff(stage: Stage): void {
  const { voter, emptied } = emptyMajority(stage);
  stage.partition([voter], emptied);
  for (const server of emptied) server.start();
  expectNothingFounded(stage, emptied);
  stage.heal();
  for (const server of emptied) stage.rebuild(server);
}

/** If a majority may bootstrap, one message from the existing cluster prevents it, even after a restart. */
function emptiedAndTold(stage: Stage): void {
  const { voter, emptied } = emptyMajority(stage);
  for (const server of emptied) server.start();
  stage.run(500);
  voter.crash();
  expectNothingFounded(stage, emptied);
  for (const server of emptied) {
    server.crash();
    server.start();
  }
  expectNothingFounded(stage, emptied);
  voter.start();
  for (const server of emptied) stage.rebuild(server);
}

/** Two of five servers are missing at the first start. The others wait for a while, then bootstrap without them. */
function foundedByMajority(stage: Stage): void {
  const absent = stage.servers.slice(0, 2);
  for (const server of absent) server.crash();
  stage.run(800);
  stage.expect(
    !stage.servers.some((server) => server.isUp && isFounded(server)),
    'the other servers wait before bootstrapping',
  );
  stage.clients.append({ clients: 2, thinkMs: 10 }).progress(10);
  for (const server of absent) server.start();
}

/** Bootstrap requires all five servers and one is missing. The cluster starts as soon as it arrives. */
function foundedByAll(stage: Stage): void {
  const absent = stage.servers[0] as SimServer;
  absent.crash();
  stage.run(LONG_MS);
  stage.expect(
    !stage.servers.some((server) => server.isUp && isFounded(server)),
    'the other servers wait before bootstrapping',
  );
  absent.start();
  stage.clients.append({ clients: 2, thinkMs: 10 }).progress(10);
}

/** A late server hears from the leader but receives no entries, and is then needed for the next election. */
function lateServerVotes(stage: Stage): void {
  const late = stage.servers[0] as SimServer;
  late.crash();
  stage.clients.append({ clients: 1, thinkMs: 10 }).progress(10);
  const leader = stage.leader();
  const [other] = stage.others(leader, late) as [SimServer];
  const release = stage.hold((message, _from, to) => message.type === 'AppendEntries' && to === late.id);
  late.start();
  stage.run(300);
  other.crash();
  leader.crash();
  leader.start();
  stage.until(
    'the late server helps to elect the one that has the log',
    () => stage.cluster.leader() === leader,
  );
  release('drop');
  other.start();
}

/** The first leader fails after only some of its first entries have reached the others. */
function founderFails(stage: Stage, entries: number): void {
  const founder = stage.winner(stage.servers, 0);
  const { network } = stage;
  const send = network.send.bind(network);
  network.send = (from, to, message) => {
    if (message.type !== 'AppendEntries') return send(from, to, message);
    return send(from, to, { ...message, entries: message.entries.filter(({ index }) => index <= entries) });
  };
  stage.until('the others have the entries', () =>
    stage.others(founder).every((other) => other.durable.lastIndex === entries),
  );
  founder.crash();
  network.send = send;
  const leader = stage.leader();
  stage.clients.mustCall('c', leader, { kind: 'append', key: 'k', value: 'x;' });
  stage.expect(leader.open?.machine.release === RELEASE, 'the first write finds the current release');
}

/** The entries after the first are held back, so the leader could confirm a read before the cluster has its version. */
function readWhileFounding(stage: Stage): void {
  const founder = stage.winner(stage.servers, 0);
  const { network } = stage;
  const send = network.send.bind(network);
  network.send = (from, to, message) =>
    send(
      from,
      to,
      message.type === 'AppendEntries'
        ? { ...message, entries: message.entries.filter(({ index }) => index === 1) }
        : message,
    );
  let release = null as number | null;
  founder.run(() =>
    founder.open?.replica.readBarrier(Infinity, () => (release = founder.open?.machine.release ?? 1)),
  );
  stage.run(100);
  network.send = send;
  stage.until('the read is answered', () => release !== null);
  stage.expect(release === RELEASE, 'the first read finds the current release');
}

const waiting = (foundingWaitMs: number): typeof SMALL_LOG => ({ ...SMALL_LOG, foundingWaitMs });

const CURRENT_BUILDS = {
  servers: 3,
  mixesReleases: false,
  replica: { ...SMALL_LOG, finishUpgradeMs: Infinity },
};

/** Scenarios that bootstrap a cluster and check that no second cluster forms beside it. */
export const foundingScenarios: readonly Scenario[] = [
  {
    name: 'EmptiedServersCutOff',
    about: 'if bootstrap requires all servers, a majority that lost its data does not form a second cluster',
    options: { servers: 3, replica: waiting(Infinity) },
    play: emptiedAndCutOff,
  },
  {
    name: 'EmptiedServersTold',
    about: 'servers that lost their data but have heard from their cluster never form a second one',
    options: { servers: 3, replica: waiting(1_000) },
    play: emptiedAndTold,
  },
  {
    name: 'FoundedByMajority',
    about: 'a majority bootstraps without the servers that are missing at the first start',
    options: { replica: waiting(1_000) },
    play: foundedByMajority,
  },
  {
    name: 'FoundedByAll',
    about: 'if bootstrap requires all servers, the cluster waits for the last one',
    options: { replica: waiting(Infinity) },
    play: foundedByAll,
  },
  ...[1, 2, 3].map((entries) => ({
    name: `FounderFailsAfter${entries}`,
    about:
      'a cluster starts at the current release, however little of its bootstrap the first leader completes',
    options: CURRENT_BUILDS,
    play: (stage: Stage) => founderFails(stage, entries),
  })),
  {
    name: 'ReadWhileFounding',
    about: 'no read is answered below the release at which the cluster is founded',
    options: CURRENT_BUILDS,
    play: readWhileFounding,
  },
  {
    name: 'LateServerVotes',
    about: 'a server with an empty log notices that its leader is gone, and votes in the next election',
    options: { servers: 3, replica: waiting(1_000) },
    play: lateServerVotes,
  },
];
