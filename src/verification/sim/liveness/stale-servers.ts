import { Stage } from '../scenarios/stage.ts';
import { limitLinks } from './injections.ts';
import type { Scene } from './lasting-fault.ts';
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

/**
 * Starts the follower from an old copy of its disk, which lacks writes that the third server has missed too. Once the
 * leader has contacted it, it restarts, and the only server with those writes is down for a while.
 */
export function startOldCopy(scene: Scene): void {
  const { stage, leader, follower, third } = scene;
  const copy = follower.disk.image();
  const { durable } = follower;
  third.crash();
  const appenders = stage.clients.append({ clients: 1, servers: [leader] });
  appenders.progress(20);
  appenders.stop();

  follower.crash();
  follower.disk.wipe();
  follower.disk.load(copy);
  follower.promised = durable;
  if (stage instanceof Stage) stage.cluster.rolledBack(stage.server(follower.id));
  follower.start();
  stage.run(1_000);

  leader.crash();
  follower.losePower();
  follower.start();
  third.start();
  stage.run(5_000);
  leader.start();
  stage.leader([leader, third]);

  // The simulator does not run the code with which a real server rebuilds itself.
  if (stage instanceof Stage) {
    follower.crash();
    stage.rebuild(stage.server(follower.id));
  }
}
