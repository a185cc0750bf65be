import { isQuarantined, quarantine, removeVerdict } from '#dist/verification/sim/damaged-state.js';
import { restartAll } from './injections.ts';
import type { Scene, Server } from './lasting-fault.ts';

/** Quarantines a server and cuts its power at once. Then all machines restart. */
export function quarantineAndRestart(scene: Scene, damaged: Server): void {
  const { stage } = scene;
  quarantine(damaged);
  damaged.losePower();
  damaged.start();
  restartAll(scene);
  stage.run(5_000);
  const { ok } = stage.clients.call('reader', damaged, { kind: 'get', key: 'k' });
  stage.expect(!ok, 'the damaged server answers no read after its restarts');
}

/** Stands in for the repairs, so that all servers can converge. */
export function endQuarantines({ stage }: Scene): void {
  for (const server of stage.servers.filter(isQuarantined)) {
    removeVerdict(server);
    server.crash();
  }
}
