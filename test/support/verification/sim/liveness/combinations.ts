import { createPrng } from '#dist/base/prng.js';
import { quarantine } from '#dist/verification/sim/damaged-state.js';
import { startClone } from './clones.ts';
import { NORMAL, withSyncsOf, WRONG_MTU } from './faults.ts';
import { cut, limitLinks, restartAll, restartLeader, settle, slowDisks, throttle } from './injections.ts';
import type { LastingFault, Scene, Server } from './lasting-fault.ts';

type Step = readonly [name: string, inject: (scene: Scene, victim: Server) => void];

const FAULTS: readonly Step[] = [
  ['its syncs take 10 s', (_, victim) => slowDisks([victim], 10_000)],
  ['it is throttled', (scene, victim) => throttle(scene, [victim], 500)],
  [
    'large packets from it are lost',
    (scene, victim) => limitLinks(scene, [victim], scene.machines, WRONG_MTU),
  ],
  ['large packets to it are lost', (scene, victim) => limitLinks(scene, scene.machines, [victim], WRONG_MTU)],
  ['it cannot send', (scene, victim) => cut(scene, [victim], scene.machines)],
  ['it cannot receive', (scene, victim) => cut(scene, scene.machines, [victim])],
  ['it is quarantined', (_, victim) => quarantine(victim)],
  ['it is cloned', startClone],
];

const RESTARTS: readonly Step[] = [
  ['all machines restart', restartAll],
  ['the current leader restarts', restartLeader],
  [
    'it restarts',
    (_, victim) => {
      victim.losePower();
      victim.start();
    },
  ],
];

/**
 * Draws a speed for all disks, and two lasting faults of one server, each followed by a restart. The other two servers can
 * always work. Each step waits for a backup, because no primary/backup cluster survives the loss of its only copy.
 */
export function drawCombination(seed: number): LastingFault {
  const prng = createPrng(seed);
  const pick = <Item>(items: readonly Item[]): Item => items[prng.below(items.length)] as Item;
  const role = pick(['leader', 'follower', 'third'] as const);
  const syncMs = pick([0, 0, 100, 300]);
  const first = pick(FAULTS);
  const steps = [first, pick(RESTARTS), pick(FAULTS.filter((each) => each !== first)), pick(RESTARTS)];
  const disks = syncMs === 0 ? '' : `all syncs take ${syncMs} ms, and `;
  return {
    name: `${disks}the ${role} is faulty: ${steps.map(([name]) => name).join(', ')}`,
    inject(scene) {
      if (syncMs > 0) slowDisks(scene.machines, syncMs);
      for (const [name, inject] of steps) {
        settle(scene);
        scene.stage.say(name);
        inject(scene, scene[role]);
      }
    },
    excused: role,
    recoveryMs: NORMAL.recoveryMs + withSyncsOf(syncMs).recoveryMs,
    latencyMs: NORMAL.latencyMs + withSyncsOf(syncMs).latencyMs,
  };
}
