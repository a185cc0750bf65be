import type { RawNode } from '../../../replication/raft/raw-node.ts';
import type { SimServer } from '../../../verification/sim/sim-server.ts';
import type { LabStage } from '../engine/lab-stage.ts';
import type { Scene } from './scene.ts';

const nodeOf = ({ open }: SimServer): RawNode | undefined => open?.replica.node;

/** The leader crashes, and the other servers elect a new one. */
function leaderDies(stage: LabStage): void {
  const old = stage.leader();
  const others = stage.others(old);
  stage.narrate(`Server ${old.id} is the leader. Its heartbeats show the followers that it is alive.`, old);
  stage.run(110);
  old.crash();
  stage.run(2);
  stage.narrate(`The leader’s process is killed. The followers see their connections close.`, old);
  stage.until('a server becomes a candidate', () =>
    others.some((server) => nodeOf(server)?.role === 'candidate'),
  );
  const candidate = others.find((server) => nodeOf(server)?.role === 'candidate') as SimServer;
  stage.narrate(
    `Server ${candidate.id} starts a new term and requests votes. Each server can vote once per term.`,
    candidate,
  );
  const next = stage.leader(others);
  stage.narrate(
    `Three of five votes are a majority, even with a server down. Server ${next.id} is the new leader.`,
    next,
  );
  const done = stage.put('client A', next, 'x', '1');
  stage.until('the write completes', () => done.ended);
  stage.narrate('Clients can write again. The failover took less than a second.', next);
  stage.run(60);
  old.start();
  stage.until('the old leader has caught up', () => stage.cluster.isConverged(stage.servers));
  stage.narrate(`Server ${old.id} restarts as a follower and receives the entries that it missed.`, old);
}

/** Two simultaneous candidates get two votes each. */
function splitVote(stage: LabStage): void {
  const old = stage.leader();
  const others = stage.others(old);
  stage.narrate(
    `Server ${old.id} is the leader. Each follower’s ring is its election timer, which every heartbeat resets.`,
    ...others,
  );
  stage.run(60);
  stage.partition([old], others);
  stage.run(40);
  stage.narrate('The leader is cut off. When a follower’s timer expires, it starts an election.', old);
  stage.until('an election timer expires', () =>
    others.some((server) => nodeOf(server)?.role === 'pre-candidate'),
  );
  const a = others.find((server) => nodeOf(server)?.role === 'pre-candidate') as SimServer;
  const [b, c, d] = stage.others(old, a) as [SimServer, SimServer, SimServer];
  // Force a split vote, which otherwise happens only occasionally: each candidate reaches a different voter first.
  stage.network.slowDown(a.id, d.id, 8);
  stage.network.slowDown(b.id, c.id, 8);
  b.run(() => nodeOf(b)?.campaign());
  const asks = (server: SimServer): boolean => nodeOf(server)?.role === 'candidate';
  stage.until('both servers are candidates', () => asks(a) && asks(b));
  stage.narrate(
    `Servers ${a.id} and ${b.id} become candidates at the same moment. Each votes for itself.`,
    a,
    b,
  );
  const term = nodeOf(a)?.term ?? 0;
  const votes = (server: SimServer): number =>
    others.filter((voter) => nodeOf(voter)?.votedFor === server.member && nodeOf(voter)?.term === term)
      .length;
  stage.until('the votes are split', () => votes(a) === 2 && votes(b) === 2);
  stage.run(12);
  stage.narrate(
    'Each has two votes but needs three. Votes cannot be changed, so this term has no leader.',
    a,
    b,
  );
  for (const { id } of others) for (const other of others) stage.network.slowDown(id, other.id, 0);
  stage.run(60);
  stage.narrate('Every server restarts its timer with a new random timeout.', ...others);
  const next = stage.leader(others);
  stage.narrate(
    `Server ${next.id} collects its votes before another candidate appears, and becomes the leader. Random timeouts broke the tie.`,
    next,
  );
}

/** Scenes about leader election. */
export const elections: readonly Scene[] = [
  {
    name: 'leader-dies',
    title: 'The leader crashes',
    about: 'How the followers elect a new leader, with one vote each per term.',
    options: {},
    play: leaderDies,
  },
  {
    name: 'split-vote',
    title: 'A split vote',
    about: 'Why election timeouts are random.',
    options: {},
    play: splitVote,
  },
];
