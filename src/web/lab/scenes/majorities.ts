import { lastOf, type SimServer } from '../../../verification/sim/sim-server.ts';
import type { LabStage } from '../engine/lab-stage.ts';
import type { Scene } from './scene.ts';

const commitOf = ({ open }: SimServer): number => open?.replica.node.commitIndex ?? 0;

/** How a write is committed, and why three of five servers are enough. */
function write(stage: LabStage): void {
  const leader = stage.leader();
  const [follower] = stage.others(leader) as [SimServer];
  stage.narrate(
    `Five servers hold the same data. Server ${leader.id} is the leader: every write goes through it.`,
    leader,
  );
  stage.run(60);
  const index = lastOf(leader) + 1;
  const first = stage.put('client A', leader, 'x', '1');
  stage.until('the leader has the entry', () => lastOf(leader) >= index);
  stage.narrate(
    'A client writes x = 1. The leader appends an entry to its log and sends it to the followers.',
    leader,
  );
  stage.until('the entry is committed', () => commitOf(leader) >= index);
  stage.narrate(
    'Three of five servers have the entry on disk. That is a majority, so the entry is committed and cannot be lost.',
    ...stage.servers.filter((server) => server.open?.wal.durableIndex === index),
  );
  stage.until('the write completes', () => first.ended);
  stage.narrate('Only now does the leader acknowledge the write to the client.', leader);
  stage.until('all servers have committed the first write', () =>
    stage.servers.every((server) => commitOf(server) >= index),
  );
  const second = stage.put('client B', follower, 'x', '2');
  stage.run(9);
  stage.narrate(
    `A client can connect to any server. Server ${follower.id} forwards this write to the leader.`,
    follower,
  );
  stage.until('the forwarded write completes', () => second.ended);
  stage.until('all servers have committed the second write', () =>
    stage.servers.every((server) => commitOf(server) > index),
  );
  stage.narrate('All five servers now have x = 2.', ...stage.servers);
}

/** An isolated leader can serve neither writes nor reads. A viewer should grasp this scene within a minute. */
function cutOff(stage: LabStage): void {
  const old = stage.leader();
  const others = stage.others(old);
  stage.narrate(
    `Server ${old.id} is the leader. A write is committed once three of the five servers have it.`,
    old,
  );
  stage.run(60);
  stage.partition([old], others);
  stage.run(5);
  const lost = stage.put('client A', old, 'x', '1');
  const index = lastOf(old) + 1;
  stage.until('the leader has the entry', () => lastOf(old) >= index);
  stage.run(10);
  stage.narrate(
    `Now the leader is cut off. A client writes x = 1 to it, but the entry reaches no other server.`,
    old,
  );
  stage.until('a server becomes a candidate', () =>
    others.some(({ open }) => open?.replica.node.role === 'candidate'),
  );
  stage.narrate(
    'The other four servers stop receiving heartbeats. One of them starts an election.',
    ...others,
  );
  const next = stage.leader(others);
  stage.narrate(
    `Three votes are a majority, so server ${next.id} is the new leader. Server ${old.id} does not know this.`,
    next,
    old,
  );
  const won = stage.put('client B', next, 'x', '2');
  stage.until('the majority commits a write', () => won.ended);
  stage.narrate('Three servers have stored x = 2, so that write is committed.', next);
  const read = stage.get('client C', old, 'x');
  stage.run(14);
  stage.narrate(
    `A client reads x from server ${old.id}, which still has the stale value 0. Before responding, a leader must confirm its leadership with a majority.`,
    old,
  );
  stage.until('the old leader steps down', () => !old.leads);
  stage.narrate(
    `No follower responds, so server ${old.id} cannot serve the read. An error is better than a wrong result.`,
    old,
  );
  stage.until('both requests to the old leader have ended', () => lost.ended && read.ended);
  stage.heal();
  stage.until('all servers converge', () => stage.cluster.isConverged(stage.servers));
  stage.narrate(
    `The partition heals. Server ${old.id} discards x = 1, which was never acknowledged, and receives x = 2.`,
    ...stage.servers,
  );
}

/** A follower that lacks the latest entry waits for it before serving a read. */
function staleRead(stage: LabStage): void {
  const leader = stage.leader();
  const [late] = stage.others(leader) as [SimServer];
  stage.narrate('A client can read from any server, not only from the leader.', ...stage.servers);
  stage.run(60);
  const release = stage.hold((message, _from, to) => message.type === 'AppendEntries' && to === late.id);
  const index = lastOf(leader) + 1;
  const written = stage.put('client A', leader, 'x', '1');
  stage.until('the write is acknowledged', () => written.ended);
  stage.narrate(
    `The write x = 1 is acknowledged. Only server ${late.id} lacks it, because a message is delayed.`,
    late,
  );
  const read = stage.get('client B', late, 'x');
  stage.run(10);
  stage.narrate(
    `A client now reads x from server ${late.id}. Returning x = 0 would be a stale read, because x = 1 has already been acknowledged.`,
    late,
  );
  stage.run(12);
  stage.narrate(
    'So the follower asks the leader for the commit index. The leader confirms that it is still the leader, then responds.',
    late,
    leader,
  );
  stage.run(60);
  stage.expect(!read.ended, 'the read waits for the entry');
  stage.narrate(
    `The commit index is ${index}. Server ${late.id} does not have that entry yet, so the read waits.`,
    late,
  );
  release('deliver');
  stage.until('the read completes', () => read.ended);
  stage.narrate(
    'The delayed message arrives, and the client reads x = 1. A read always sees every write acknowledged before it began.',
    late,
  );
}

/** A paused leader does not know that it has been replaced. */
function frozenLeader(stage: LabStage): void {
  const old = stage.leader();
  const others = stage.others(old);
  stage.narrate(`Server ${old.id} is the leader, and x is 0 on every server.`, old);
  stage.run(60);
  const wakesMs = stage.scheduler.nowMs + 900;
  old.process?.pause(900);
  stage.recorder.look(old);
  stage.run(20);
  stage.narrate(
    'The leader’s process freezes, as in a long garbage collection pause. The leader cannot detect this.',
    old,
  );
  const next = stage.leader(others);
  stage.narrate(`The followers receive no heartbeats, and elect server ${next.id}.`, next);
  const written = stage.put('client A', next, 'x', '1');
  stage.until('the new value is written', () => written.ended);
  stage.narrate('The write x = 1 is acknowledged. Every read from now on must see it.', next);
  const read = stage.get('client B', old, 'x');
  stage.run(wakesMs - 5 - stage.scheduler.nowMs);
  stage.narrate(
    `Server ${old.id} is about to resume. It still considers itself the leader, has x = 0, and has a read of x waiting.`,
    old,
  );
  stage.until('the old leader steps down', () => !old.leads);
  stage.narrate(
    'A leader never serves a read without checking with a majority. The first message from another server reveals the new term.',
    old,
  );
  stage.until('the read completes', () => read.ended);
  stage.narrate('The old leader steps down and checks with the new leader, and the client reads x = 1.', old);
}

/** Scenes about quorums. */
export const majorities: readonly Scene[] = [
  {
    name: 'write',
    title: 'A write is committed',
    about: 'Why a write is acknowledged only after three of five servers have stored it.',
    options: {},
    play: write,
  },
  {
    name: 'cut-off',
    title: 'A leader is cut off',
    about: 'Why an isolated leader cannot serve its clients.',
    options: { requestTimeoutMs: 500 },
    play: cutOff,
  },
  {
    name: 'stale-read',
    title: 'Avoiding a stale read',
    about: 'How any server can serve a read without returning stale data.',
    options: {},
    play: staleRead,
  },
  {
    name: 'frozen-leader',
    title: 'A frozen leader',
    about: 'Why a leader that missed its own replacement never returns stale data.',
    options: { requestTimeoutMs: 3_000, clientTimeoutMs: 4_000 },
    play: frozenLeader,
  },
];
