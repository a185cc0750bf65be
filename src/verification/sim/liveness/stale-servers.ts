import { Stage } from '../scenarios/stage.ts';
import type { Scene } from './lasting-fault.ts';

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
