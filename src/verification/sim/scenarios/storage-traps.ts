import { lastOf, type SimServer } from '../sim-server.ts';
import type { Scenario } from './scenario.ts';
import { SMALL_LOG, type Stage } from './stage.ts';

/** Power fails just as a client gets its response. A single server has no replica to recover from. */
function killedAfterReply(stage: Stage): void {
  const server = stage.leader();
  for (let round = 0; round < 8; round++) {
    stage.leader();
    stage.clients.mustCall('c', server, { kind: 'append', key: 'k', value: `${round};` });
    server.losePower();
    server.start();
  }
  stage.leader();
  const { value } = stage.clients.mustCall('c', server, { kind: 'get', key: 'k' });
  stage.expect(value === '0;1;2;3;4;5;6;7;', 'every acknowledged append is present once');
}

/** A follower that installs a snapshot loses power at its first disk operation, then at its second, and so on. */
function crashAtEveryStep(stage: Stage): void {
  const work = stage.clients.append({ clients: 2, thinkMs: 20, padding: 600 });
  for (let step = 1, crashed = true; crashed; step++) {
    const away = stage.others(stage.leader())[0] as SimServer;
    const lastIndex = away.open?.replica.node.lastIndex ?? 0;
    away.crash();
    stage.until("the log is compacted past the follower's position", () => {
      return (stage.cluster.leader()?.open?.replica.node.firstIndex ?? 0) > lastIndex + 1;
    });
    away.start();
    crashed = false;
    let left = step;
    away.disk.onBlockingChange = () => {
      if (--left !== 0) return;
      crashed = true;
      away.losePower();
      throw new Error('the power fails here');
    };
    const target = stage.cluster.commitIndex;
    stage.until(
      'the follower has crashed or caught up',
      () => !away.isUp || (away.open?.store.position.index ?? 0) >= target,
    );
    away.disk.onBlockingChange = () => undefined;
    away.start();
    stage.until('the follower catches up', () => (away.open?.store.position.index ?? 0) >= target);
    // The leader keeps a longer log until it has seen the follower catch up.
    stage.run(200);
  }
  work.progress(5);
}

/** An older state is put next to a compacted log. The server reports the gap and starts only after a rebuild. */
function gapBehindSnapshot(stage: Stage): void {
  const work = stage.clients.append({ clients: 2, thinkMs: 10, padding: 300 });
  const server = stage.others(stage.leader())[0] as SimServer;
  const isState = (path: string): boolean => path.startsWith('data/state/');
  work.progress(5);
  server.stop();
  stage.until('the server stops', () => !server.isUp);
  const old = new Map([...server.disk.image()].filter(([path]) => isState(path)));
  server.start();
  const cutBehind = work.ok + 20;
  stage.until("the server's log is compacted", () => (server.open?.replica.node.firstIndex ?? 0) > cutBehind);
  server.stop();
  stage.until('the server stops', () => !server.isUp);
  const vfs = server.disk.mount();
  for (const name of vfs.list('data/state')) vfs.remove(`data/state/${name}`);
  vfs.syncDirectory('data/state');
  server.disk.load(old);
  server.isDamaged = true;
  server.start();
  stage.expect(server.refusal?.includes('the entries in between are lost') === true, 'a gap is a hard error');
  stage.rebuild(server);
  work.progress(5);
}

/** An old leader with hundreds of uncommitted entries is repaired within a few messages. */
function fastBackup(stage: Stage): void {
  const { clients } = stage;
  const old = stage.leader();
  clients.mustCall('c', old, { kind: 'append', key: 'k', value: 'x' });
  stage.partition([old], stage.others(old));
  old.process?.after(0, () => {
    const node = old.open?.replica.node;
    for (let i = 0; i < 300; i++) node?.propose(new Uint8Array(0), node.lastStampMs);
  });
  stage.run(100);
  stage.expect(lastOf(old) > 300, 'the old leader has a long uncommitted log');
  const next = stage.leader(stage.others(old));
  for (let i = 0; i < 5; i++) clients.mustCall('c', next, { kind: 'append', key: 'k', value: 'y' });
  let refusals = 0;
  const { network } = stage;
  const onDelivery = network.onDelivery;
  network.onDelivery = (from, to, message, checksum) => {
    if (message.type === 'AppendEntriesResponse' && !message.success && from === old.id) refusals++;
    onDelivery(from, to, message, checksum);
  };
  stage.heal();
  stage.until("the old leader has the new leader's log", () => lastOf(old) === lastOf(next) && !old.leads);
  stage.run(100);
  stage.expect(refusals <= 4, `a long diverged log needs few rejections, not ${refusals}`);
}

/** Checks, by counting bytes, that each command is sent to each peer once. */
function sentOnce(stage: Stage): void {
  const { clients, network } = stage;
  const leader = stage.leader();
  clients.mustCall('c', leader, { kind: 'append', key: 'k', value: 'x' });
  stage.run(100);
  const before = network.counts.bytes;
  const bytes = 20_000;
  for (let i = 0; i < 10; i++)
    clients.mustCall('c', leader, { kind: 'set', key: 'big', value: 'v'.repeat(bytes) }, 'versioned');
  const sent = network.counts.bytes - before;
  const least = 10 * bytes * (stage.servers.length - 1);
  stage.expect(
    sent >= least && sent < 1.1 * least,
    `commands are sent to each peer once: ${sent} of ${least} bytes`,
  );
}

/** Bugs in storage and replication that other systems have had. */
export const storageTraps: readonly Scenario[] = [
  {
    name: 'SingleServerKilledAfterReply',
    about: 'a single server that loses power right after replying keeps the acknowledged write',
    options: { servers: 1 },
    play: killedAfterReply,
  },
  {
    name: 'CrashAtEveryStepOfSnapshot',
    about: 'power fails at every step of receiving a snapshot: save, rename, log truncation and install',
    options: { servers: 3, replica: SMALL_LOG, checkpointBytes: 500 },
    play: crashAtEveryStep,
  },
  {
    name: 'GapBehindSnapshot',
    about: 'a state that is older than the start of the log is a hard error',
    options: { servers: 3, replica: SMALL_LOG, checkpointBytes: 500 },
    play: gapBehindSnapshot,
  },
  {
    name: 'FastBackup',
    about: 'a long diverged log is replaced after a handful of messages',
    options: { servers: 3 },
    play: fastBackup,
  },
  {
    name: 'CommandsSentOnce',
    about: 'each command is sent to each peer once',
    options: { segmentBytes: 2 ** 20, replica: { ...SMALL_LOG, logBytesMax: 1_000_000 } },
    play: sentOnce,
  },
];
