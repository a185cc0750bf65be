import { NO_MEMBER } from '#dist/replication/raft/types.js';
import { Stage } from '#dist/verification/sim/scenarios/stage.js';
import { limitLinks, settle } from './injections.ts';
import type { Scene, Server } from './lasting-fault.ts';
import { Writer } from './writer.ts';

/** Starts a server that needs a snapshot, behind a link of twice the write rate, and waits until it has caught up. */
export function catchUpOnSlowLink(scene: Scene, bytesPerSecond: number): void {
  const { stage, leader, third } = scene;
  const valueBytes = 20_000;
  const intervalMs = (2_000 * valueBytes) / bytesPerSecond;
  const load = { name: 'load', servers: [leader], intervalMs, valueBytes, keys: 100 };
  const fillMs = load.keys * load.intervalMs;
  third.crash();
  const writer = new Writer(stage, load);
  stage.run(fillMs);
  limitLinks(scene, stage.servers, [third], { bytesPerSecond });
  const snapshots = new Set<number>();
  stage.network.onDeparture = (_from, _to, message) => {
    if (message.type === 'SnapshotChunk') snapshots.add(message.transfer);
  };
  third.start();
  const isCurrent = (): boolean => third.open?.store.position.index === stage.cluster.commitIndex;
  stage.until('the server has caught up', () => isCurrent() || snapshots.size > 1, 4 * fillMs);
  stage.expect(snapshots.size === 1, 'the server catches up with one snapshot');
  writer.stop();
}

/** Copies a server's disk. The returned function restarts the server from that copy. */
function snapshot({ stage }: Scene, server: Server): () => void {
  const copy = server.disk.image();
  const { durable } = server;
  return () => {
    server.crash();
    server.disk.wipe();
    server.disk.load(copy);
    server.promised = durable;
    if (stage instanceof Stage) stage.cluster.rolledBack(stage.server(server.id));
    server.start();
  };
}

function write({ stage }: Scene): void {
  const appenders = stage.clients.append({ clients: 1, servers: [stage.leader()] });
  appenders.progress(20);
  appenders.stop();
}

/** The simulator does not run the code with which a real server rebuilds itself. */
function rebuildIfStale({ stage }: Scene, server: Server): void {
  if (server.open?.verdicts.get('stale') === undefined) return;
  stage.leader(stage.others(server));
  server.crash();
  if (stage instanceof Stage) return stage.rebuild(stage.server(server.id));
  server.disk.wipe();
  server.promised = { term: 0, votedFor: NO_MEMBER, lastIndex: 0 };
  server.start();
}

/**
 * Starts the follower from an old copy of its disk, which lacks writes that the third server has missed too. Once the
 * leader has contacted it, it restarts, and the only server with those writes is down for a while.
 */
export function startOldCopy(scene: Scene): void {
  const { stage, leader, follower, third } = scene;
  const startCopy = snapshot(scene, follower);
  third.crash();
  write(scene);
  startCopy();
  stage.run(1_000);

  leader.crash();
  follower.losePower();
  follower.start();
  third.start();
  stage.run(5_000);
  leader.start();
  rebuildIfStale(scene, follower);
}

/** Restarts a server, and waits until it is in sync again. */
function restart(scene: Scene, server: Server): void {
  server.crash();
  scene.stage.run(1_000);
  server.start();
  settle(scene);
}

/**
 * The primary and the backup lose power, and one of them returns first, as a copy from an earlier view. `starts` is how often
 * it has started since. After one start, the copy has the very incarnation that the view names.
 */
export function returnAsOldCopy(scene: Scene, role: 'primary' | 'backup', starts: number): void {
  const { stage, leader: copied, follower: other, third } = scene;
  third.crash();
  const startCopy = snapshot(scene, copied);
  for (let start = 0; start < starts; start++) restart(scene, copied);
  if (role === 'primary') restart(scene, other);
  write(scene);
  copied.losePower();
  other.losePower();
  startCopy();
  stage.run(5_000);
  stage.startAll();
  rebuildIfStale(scene, copied);
}

/** A server that the view no longer names returns as a copy from several starts ago, and must take over. */
export function needOldSpare(scene: Scene): void {
  const { stage, leader, follower, third } = scene;
  const startCopy = snapshot(scene, third);
  restart(scene, third);
  restart(scene, third);
  startCopy();
  stage.run(1_000);
  follower.crash();
  stage.run(5_000);
  leader.crash();
  follower.start();
}
