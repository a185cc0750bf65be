import type { SimServer } from '../../../verification/sim/sim-server.ts';
import type { LabStage } from '../engine/lab-stage.ts';
import type { Scene } from './scene.ts';

const lastOf = ({ open }: SimServer): number => open?.replica.node.lastIndex ?? 0;
const commitOf = ({ open }: SimServer): number => open?.replica.node.commitIndex ?? 0;

/** What a write takes, and why three of five are enough. */
function write(stage: LabStage): void {
  const leader = stage.leader();
  const [follower] = stage.others(leader) as [SimServer];
  stage.tell(
    `Five servers hold the same data. Server ${leader.id} leads: every change goes through it.`,
    leader,
  );
  stage.run(60);
  const index = lastOf(leader) + 1;
  const first = stage.put('client A', leader, 'x', '1');
  stage.until('the leader has the entry', () => lastOf(leader) >= index);
  stage.tell(
    'A client asks for x = 1. The leader adds an entry to its log and sends it to all others.',
    leader,
  );
  stage.until('it is committed', () => commitOf(leader) >= index);
  stage.tell(
    'Three of five have it on disk. That is a majority, so the entry can never be lost: it is committed.',
    ...stage.servers.filter((server) => server.open?.wal.durableIndex === index),
  );
  stage.until('the client is answered', () => first.ended);
  stage.tell('Only now does the client hear “done”.', leader);
  stage.until('all know it', () => stage.servers.every((server) => commitOf(server) >= index));
  const second = stage.put('client B', follower, 'x', '2');
  stage.run(9);
  stage.tell(
    `A client may ask any server. Server ${follower.id} passes the write on to the leader.`,
    follower,
  );
  stage.until('it is answered', () => second.ended);
  stage.until('all know it', () => stage.servers.every((server) => commitOf(server) > index));
  stage.tell('All five hold x = 2.', ...stage.servers);
}

/** The scene that must be understood within a minute. */
function cutOff(stage: LabStage): void {
  const old = stage.leader();
  const others = stage.others(old);
  stage.tell(`Server ${old.id} leads. A write counts once three of the five servers have it.`, old);
  stage.run(60);
  stage.partition([old], others);
  stage.run(5);
  const lost = stage.put('client A', old, 'x', '1');
  const index = lastOf(old) + 1;
  stage.until('the leader has the entry', () => lastOf(old) >= index);
  stage.run(10);
  stage.tell(`Now it is cut off. A client asks it for x = 1, and nobody else hears of that.`, old);
  stage.until('somebody asks for votes', () =>
    others.some(({ open }) => open?.replica.node.role === 'candidate'),
  );
  stage.tell('The other four miss their leader. One of them asks for votes.', ...others);
  const next = stage.leader(others);
  stage.tell(
    `Three votes are a majority: server ${next.id} leads now. Server ${old.id} cannot know that.`,
    next,
    old,
  );
  const won = stage.put('client B', next, 'x', '2');
  stage.until('the majority answers', () => won.ended);
  stage.tell('Three servers have x = 2, so that is true from now on.', next);
  const read = stage.get('client C', old, 'x');
  stage.run(14);
  stage.tell(
    `Somebody asks server ${old.id} for x. It still has x = 0, which is wrong by now. So it must ask a majority first.`,
    old,
  );
  stage.until('the old leader steps down', () => !old.leads);
  stage.tell(
    `Nobody answers. So server ${old.id} cannot answer either: no answer is better than a wrong one.`,
    old,
  );
  stage.until('its clients are told', () => lost.ended && read.ended);
  stage.heal();
  stage.until('all agree', () => stage.cluster.isConverged(stage.servers));
  stage.tell(
    `The cut is mended. Server ${old.id} drops x = 1, which nobody was promised, and takes over x = 2.`,
    ...stage.servers,
  );
}

/** A follower that lacks the last entry waits for it before it answers. */
function staleRead(stage: LabStage): void {
  const leader = stage.leader();
  const [late] = stage.others(leader) as [SimServer];
  stage.tell('A client may read from any server, not only from the leader.', ...stage.servers);
  stage.run(60);
  const release = stage.hold((message, _from, to) => message.type === 'AppendEntries' && to === late.id);
  const index = lastOf(leader) + 1;
  const written = stage.put('client A', leader, 'x', '1');
  stage.until('the write is confirmed', () => written.ended);
  stage.tell(
    `x = 1 is written and confirmed. Only server ${late.id} has not heard of it: its message is late.`,
    late,
  );
  const read = stage.get('client B', late, 'x');
  stage.run(10);
  stage.tell(
    `Now somebody reads x there. Server ${late.id} could answer x = 0 at once. That would be stale: x = 1 was confirmed before.`,
    late,
  );
  stage.run(12);
  stage.tell(
    'So it asks the leader how far the log is committed. The leader makes sure that it still leads, and tells it.',
    late,
    leader,
  );
  stage.run(60);
  stage.expect(!read.ended, 'the read waits for the entry');
  stage.tell(
    `The answer is: up to entry ${index}. Server ${late.id} lacks that one, and lets its client wait.`,
    late,
  );
  release('deliver');
  stage.until('the read is answered', () => read.ended);
  stage.tell(
    'The late message is there, and the client reads x = 1. No answer is older than its question.',
    late,
  );
}

/** A leader that slept does not know that others went on without it. */
function frozenLeader(stage: LabStage): void {
  const old = stage.leader();
  const others = stage.others(old);
  stage.tell(`Server ${old.id} leads, and x is 0 everywhere.`, old);
  stage.run(60);
  const wakesMs = stage.scheduler.nowMs + 900;
  old.process?.pause(900);
  stage.recorder.look(old);
  stage.run(20);
  stage.tell(
    'Its process stands still for a while, as in a long garbage collection. It notices nothing of that.',
    old,
  );
  const next = stage.leader(others);
  stage.tell(`The others hear nothing from it, and elect server ${next.id}.`, next);
  const written = stage.put('client A', next, 'x', '1');
  stage.until('the new value is written', () => written.ended);
  stage.tell('x = 1 is written and confirmed. Every read from now on must see it.', next);
  const read = stage.get('client B', old, 'x');
  stage.run(wakesMs - 5 - stage.scheduler.nowMs);
  stage.tell(
    `Server ${old.id} is about to wake up: still as the leader, with x = 0, and with a client that wants to read x.`,
    old,
  );
  stage.until('it steps down', () => !old.leads);
  stage.tell(
    'It never answers by itself alone. The first word from the others tells it of their new term.',
    old,
  );
  stage.until('the read is answered', () => read.ended);
  stage.tell('So it asks the new leader, and its client reads x = 1.', old);
}

/** What a majority is good for. */
export const majorities: readonly Scene[] = [
  {
    name: 'write',
    title: 'A write becomes safe',
    about: 'Why a client hears “done” only when three of five servers have its write.',
    options: {},
    play: write,
  },
  {
    name: 'cut-off',
    title: 'A leader is cut off',
    about: 'Why a leader that reaches nobody cannot answer its clients.',
    options: { requestTimeoutMs: 500 },
    play: cutOff,
  },
  {
    name: 'stale-read',
    title: 'A stale read is avoided',
    about: 'Why every server can be asked, and no answer is older than its question.',
    options: {},
    play: staleRead,
  },
  {
    name: 'frozen-leader',
    title: 'A leader sleeps',
    about: 'Why a leader that missed its own replacement tells nobody anything wrong.',
    options: { requestTimeoutMs: 3_000, clientTimeoutMs: 4_000 },
    play: frozenLeader,
  },
];
