import { SimFailure } from '#dist/verification/sim/failure.js';
import type { MachineEvents } from '#dist/verification/sim/machine.js';
import type { Machine, Scene, Server } from './lasting-fault.ts';

const FIRST_MACHINE = 100;

const nothing = (): void => undefined;

/** Starts a copy of a server on another machine. The invariants ignore it, so they fail if the cluster relies on it. */
export function startClone({ stage }: Scene, original: Server): Server {
  const machine = FIRST_MACHINE + stage.network.clones.size;
  const events: MachineEvents<Machine> = {
    ...{ observe: nothing, started: nothing, ended: nothing, sent: nothing, advanced: nothing },
    log: (_, text) => stage.say(`the clone of server ${original.id}: ${text}`),
    fail(message, cause) {
      throw new SimFailure(message, { cause });
    },
  };
  stage.network.clones.add(machine);
  const clone = original.twin({ machine, events });
  clone.disk.load(original.disk.image());
  clone.start();
  return clone;
}

export function expectExcluded({ stage }: Scene, clone: Server): void {
  stage.until('the clone refuses clients', () => clone.open?.replica.requests.isRefusing === true, 2_000);
}

/** Restarts a clone while its original is down, when it looks like the original's restart. */
export function restartCloneAlone(scene: Scene, original: Server): void {
  const clone = startClone(scene, original);
  scene.stage.run(2_000);
  original.losePower();
  clone.losePower();
  clone.start();
  expectExcluded(scene, clone);
  scene.stage.run(2_000);
  original.start();
}

/** Starts a clone while its original is down, so that it is admitted until the original returns. */
export function startCloneFirst(scene: Scene, original: Server): void {
  original.crash();
  const clone = startClone(scene, original);
  scene.stage.run(2_000);
  original.start();
  expectExcluded(scene, clone);
}
