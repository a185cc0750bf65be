import type { RawNode } from '../../../raft/raw-node.ts';
import type { SimServer } from '../../../verification/sim/sim-server.ts';
import type { LabStage } from '../engine/lab-stage.ts';
import type { Scene } from './scene.ts';

const nodeOf = ({ open }: SimServer): RawNode | undefined => open?.replica.node;

/** One server dies, and the others go on. */
function leaderDies(stage: LabStage): void {
  const old = stage.leader();
  const others = stage.others(old);
  stage.tell(`Server ${old.id} leads. Its heartbeats tell the others that it is there.`, old);
  stage.run(110);
  old.crash();
  stage.run(2);
  stage.tell(`Its process is killed. The others see their connections break.`, old);
  stage.until('somebody asks for votes', () => others.some((server) => nodeOf(server)?.role === 'candidate'));
  const candidate = others.find((server) => nodeOf(server)?.role === 'candidate') as SimServer;
  stage.tell(
    `Server ${candidate.id} begins a new term and asks for votes. Every server has one vote in a term.`,
    candidate,
  );
  const next = stage.leader(others);
  stage.tell(`Three of five is a majority, whoever is down. Server ${next.id} leads now.`, next);
  const done = stage.put('client A', next, 'x', '1');
  stage.until('a write is answered', () => done.ended);
  stage.tell('Clients can write again: all of that took less than a second.', next);
  stage.run(60);
  old.start();
  stage.until('the old leader has caught up', () => stage.cluster.isConverged(stage.servers));
  stage.tell(`Server ${old.id} is started again. It follows, and is sent what it has missed.`, old);
}

/** Two candidates at the same moment get two votes each. */
function splitVote(stage: LabStage): void {
  const old = stage.leader();
  const others = stage.others(old);
  stage.tell(
    `Server ${old.id} leads. Each ring shows how long a server still waits for a sign of it.`,
    ...others,
  );
  stage.run(60);
  stage.partition([old], others);
  stage.run(40);
  stage.tell('The leader is cut off. A server whose ring is empty asks the others for votes.', old);
  stage.until('a ring is empty', () => others.some((server) => nodeOf(server)?.role === 'pre-candidate'));
  const a = others.find((server) => nodeOf(server)?.role === 'pre-candidate') as SimServer;
  const [b, c, d] = stage.others(old, a) as [SimServer, SimServer, SimServer];
  // Chance brings this about now and then; here it is helped. Each of the two is heard by one of the others first.
  stage.network.slowDown(a.id, d.id, 8);
  stage.network.slowDown(b.id, c.id, 8);
  b.run(() => nodeOf(b)?.campaign());
  const asks = (server: SimServer): boolean => nodeOf(server)?.role === 'candidate';
  stage.until('both ask for votes', () => asks(a) && asks(b));
  stage.tell(`Servers ${a.id} and ${b.id} do so in the same moment. Each votes for itself.`, a, b);
  const term = nodeOf(a)?.term ?? 0;
  const votes = (server: SimServer): number =>
    others.filter((voter) => nodeOf(voter)?.votedFor === server.member && nodeOf(voter)?.term === term)
      .length;
  stage.until('the votes are split', () => votes(a) === 2 && votes(b) === 2);
  stage.run(12);
  stage.tell(
    'Two votes each, and three are needed: nobody wins this term, as no vote is ever taken back.',
    a,
    b,
  );
  for (const { id } of others) for (const other of others) stage.network.slowDown(id, other.id, 0);
  stage.run(60);
  stage.tell('All wait again, each for another time, which is drawn at random.', ...others);
  const next = stage.leader(others);
  stage.tell(
    `Server ${next.id} has its votes before anybody else asks in this term, and leads. Chance has settled it.`,
    next,
  );
}

/** Leadership changes hands. */
export const elections: readonly Scene[] = [
  {
    name: 'leader-dies',
    title: 'The leader dies',
    about: 'How the others elect a new one, and why a vote counts once.',
    options: {},
    play: leaderDies,
  },
  {
    name: 'split-vote',
    title: 'A vote is split',
    about: 'Why servers wait for a random time before they ask for votes.',
    options: {},
    play: splitVote,
  },
];
