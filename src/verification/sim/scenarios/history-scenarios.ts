import type { ConfChangeStep } from '../../../replication/raft/types.ts';
import { TERM_STEP_MAX } from '../../../replication/replica/options.ts';
import { lastOf, termOf, type SimServer } from '../sim-server.ts';
import type { Scenario } from './scenario.ts';
import { SMALL_LOG, type Stage, type StageOptions } from './stage.ts';

const WATCH_MS = 3_000;

function write(stage: Stage, server: SimServer, key: string, count: number): void {
  for (let i = 0; i < count; i++)
    stage.clients.mustCall(`${key}-${i}`, server, { kind: 'append', key, value: 'x'.repeat(200) });
}

/** Gives the other servers a vote, or takes it from them. Returns the leader. */
function changeOthers(stage: Stage, type: ConfChangeStep['type']): SimServer {
  stage.until('the cluster is complete', () => stage.cluster.isWhole());
  const leader = stage.leader();
  const steps = stage.others(leader).map(({ member }) => ({ type, member }));
  leader.run(() => {
    const node = leader.open?.replica.node;
    node?.proposeConfChange({ steps, context: new Uint8Array(0) }, node.lastStampMs);
  });
  stage.run(500);
  stage.until('the change is complete', () => stage.cluster.isWhole());
  return leader;
}

/** Copies the disks of servers. The returned function puts the copies back, without starting the servers. */
function copyDisks(servers: readonly SimServer[]): () => void {
  const copies = servers.map((server) => ({ server, image: server.disk.image(), promised: server.durable }));
  return () => {
    for (const { server, image, promised } of copies) {
      server.crash();
      server.disk.wipe();
      server.disk.load(image);
      server.promised = promised;
    }
  };
}

/** Starts a server. Without `compares`, its handshakes are those of release 6, so only the leader's messages show the conflict. */
function start(server: SimServer, compares: boolean): void {
  server.start();
  if (!compares && server.open !== null) server.open.replica.peers.history = () => null;
}

/** The server must get its verdict with an unchanged log, and refuse clients, while the others keep serving. */
function expectDiverged(stage: Stage, server: SimServer, electionsMax: number): void {
  const leader = stage.leader(stage.others(server));
  const logOf = (): string => `${server.open?.replica.node.lastTerm}/${lastOf(server)}`;
  const log = logOf();
  const termCount = (): number => leader.open?.replica.termCount ?? Infinity;
  const before = termCount();
  stage.run(WATCH_MS);
  stage.expect(server.open?.verdicts.exclusion?.kind === 'diverged', `server ${server.id} has diverged`);
  stage.expect(logOf() === log, 'its log is unchanged');
  stage.expect(!server.leads, 'it does not lead');
  stage.expect(!stage.clients.call('reader', server, { kind: 'get', key: 'k' }).ok, 'it refuses clients');
  // A leader that is deposed sees the other server's term, and then that of the election.
  stage.expect(termCount() - before <= 2 * electionsMax, 'the others keep their leader');
  write(stage, stage.leader(stage.others(server)), 'later', 1);
  stage.rebuild(server);
}

interface Fork {
  /** How often the quorum restarts between the copy and its return. After one restart, consecutive terms would be equal. */
  readonly restarts: number;
  /** The number of writes in the history that is lost, and in the new one. Many of them compact the log. */
  readonly lost: number;
  readonly added: number;
}

/** All servers but one return from older copies, and take writes before they meet the last one. */
function restoreQuorum(stage: Stage, { restarts, lost, added }: Fork, compares: boolean): void {
  write(stage, stage.leader(), 'first', 3);
  const leader = stage.servers.length === 2 ? changeOthers(stage, 'add-learner') : stage.leader();
  const [last] = stage.others(leader) as [SimServer];
  const quorum = stage.others(last);
  const restore = copyDisks(quorum);
  for (let restart = 0; restart < restarts; restart++) {
    for (const server of stage.servers) server.crash();
    stage.startAll();
    stage.leader();
  }
  write(stage, stage.leader(), 'lost', lost);
  stage.until('the last server has all writes', () => last.durable.lastIndex === lastOf(stage.leader()));
  // A voter learns of the last commit later, and stores it with the next entry. A learner of a sole voter needs neither.
  if (quorum.length > 1) write(stage, stage.leader(), 'lost', 2);
  last.losePower();
  restore();
  stage.cluster.fork([last]);
  for (const server of quorum) server.start();
  write(stage, stage.leader(), 'added', added);
  start(last, compares);
  expectDiverged(stage, last, compares ? 0 : 1);
}

/** The only difference between the histories is an entry that the replica has stored just before it lost its power. */
function lastEntryOnly(stage: Stage): void {
  const voter = changeOthers(stage, 'add-learner');
  const [replica] = stage.others(voter) as [SimServer];
  const restore = copyDisks([voter]);
  const { durable } = voter;
  stage.clients.send('lost', voter, { kind: 'append', key: 'lost', value: 'x' }, () => undefined);
  stage.until('the replica has the entry', () => replica.durable.lastIndex > durable.lastIndex);
  replica.losePower();
  stage.until('the write is acknowledged', () => stage.clients.idle);
  restore();
  stage.cluster.fork([replica]);
  voter.start();
  stage.leader();
  replica.start();
  expectDiverged(stage, replica, 0);
}

/** The copy is from a time when its server was the only voter, so it elects itself beside the cluster's leader. */
function copyOfFormerSoleVoter(stage: Stage): void {
  const voter = changeOthers(stage, 'add-learner');
  const restore = copyDisks([voter]);
  write(stage, stage.leader(), 'first', 1);
  changeOthers(stage, 'add-voter');
  restore();
  const leader = stage.leader(stage.others(voter));
  write(stage, leader, 'kept', 3);
  const term = termOf(leader);
  stage.cluster.ignore(voter);
  // The handshakes then come before the copy has committed anything of its own.
  Object.assign(voter.disk.faults, { syncMsMin: 30, syncMsMax: 30 });
  voter.start();
  stage.until('the copy has diverged', () => voter.open?.verdicts.exclusion !== undefined);
  expectDiverged(stage, voter, 0);
  stage.expect(termOf(leader) === term, 'the cluster has kept its term');
}

/** The voter has slow syncs, so a power loss often takes entries that it could already have sent. */
function soleVoterLosesPower(stage: Stage): void {
  const voter = changeOthers(stage, 'add-learner');
  const [replica] = stage.others(voter) as [SimServer];
  Object.assign(voter.disk.faults, { syncMsMin: 10, syncMsMax: 20, lostSectorChance: 1 });
  const work = stage.clients.append({ clients: 3, thinkMs: 2, servers: [voter] });
  for (let round = 0; round < 12; round++) {
    work.progress(5);
    stage.run(stage.prng.below(20));
    if (round % 3 === 0) replica.losePower();
    voter.losePower();
    stage.expect(replica.durable.lastIndex <= voter.durable.lastIndex, 'the replica is not ahead');
    stage.startAll();
  }
}

const cluster = (servers: number): StageOptions => ({
  servers,
  mixesReleases: false,
  replica: { ...SMALL_LOG, termStepMax: TERM_STEP_MAX },
});

const FORKS: Readonly<Record<string, Fork>> = {
  Shorter: { restarts: 1, lost: 6, added: 1 },
  Longer: { restarts: 1, lost: 2, added: 7 },
  HigherTerm: { restarts: 0, lost: 6, added: 1 },
  Compacted: { restarts: 0, lost: 2, added: 100 },
  BothCompacted: { restarts: 1, lost: 100, added: 30 },
  LowerTerm: { restarts: 6, lost: 2, added: 7 },
};

function forkScenarios(name: string, who: string, servers: number, compares: boolean): Scenario[] {
  // Without the handshake, a voter with a higher term would force an election, which either side can win.
  const keepsLowerTerm = servers > 2 && !compares;
  return Object.entries(FORKS)
    .filter(([, { restarts }]) => restarts === 0 || !keepsLowerTerm)
    .map(([kind, fork]) => ({
      name: `${name}${kind}${compares ? '' : 'ByMessages'}`,
      about: `a server keeps its log and refuses clients after ${who} has returned from an older copy`,
      options: cluster(servers),
      play: (stage) => restoreQuorum(stage, fork, compares),
    }));
}

/** Scenarios in which older copies of disks start a second history of one cluster. */
export const historyScenarios: readonly Scenario[] = [
  ...forkScenarios('RestoredVoter', 'the sole voter', 2, true),
  ...forkScenarios('RestoredVoter', 'the sole voter', 2, false),
  ...forkScenarios('RestoredMajority', 'a majority', 3, true),
  ...forkScenarios('RestoredMajority', 'a majority', 3, false),
  {
    name: 'RestoredVoterLastEntry',
    about: 'a replica keeps the last entry that it has stored when the sole voter returns without it',
    options: cluster(2),
    play: lastEntryOnly,
  },
  {
    name: 'RestoredFormerSoleVoter',
    about: 'a copy from before the cluster has grown is excluded, and does not disturb the other voters',
    options: cluster(3),
    play: copyOfFormerSoleVoter,
  },
  {
    name: 'SoleVoterLosesPower',
    about: 'a power loss of the sole voter never looks like an older copy to its replica',
    options: cluster(2),
    play: soleVoterLosesPower,
  },
];
