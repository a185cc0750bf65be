import type { BulkLimits } from '#dist/verification/sim/bulk-link.js';
import { PrimaryBackupStage } from '#dist/verification/sim/primary-backup/stage.js';
import type { Machine, Scene } from './lasting-fault.ts';

const PAUSED_SHARE = 0.8;

/** Makes every sync take about `syncMs`. */
export function slowDisks(machines: readonly Machine[], syncMs: number): void {
  for (const { disk } of machines)
    Object.assign(disk.faults, { syncMsMin: 0.98 * syncMs, syncMsMax: syncMs });
}

/** Pauses the machines for most of every period, as a CPU quota does. Their periods start at different times. */
export function throttle({ stage }: Scene, machines: readonly Machine[], periodMs: number): void {
  const pause = (machine: Machine): void => {
    machine.process?.pause(PAUSED_SHARE * periodMs);
    stage.scheduler.schedule(periodMs, () => pause(machine));
  };
  for (const machine of machines)
    stage.scheduler.schedule(stage.prng.float() * periodMs, () => pause(machine));
}

/** Limits the bulk channel from each sender to each receiver. */
export function limitLinks(
  { stage }: Scene,
  senders: readonly Machine[],
  receivers: readonly Machine[],
  limits: BulkLimits,
): void {
  for (const from of senders) for (const to of receivers) stage.network.limitBulk(from.id, to.id, limits);
}

/** Blocks the messages from each sender to each receiver. */
export function cut({ stage }: Scene, senders: readonly Machine[], receivers: readonly Machine[]): void {
  for (const from of senders) for (const to of receivers) stage.network.cut(from.id, to.id);
}

/** Lets the faults so far take effect, then kills the current leader and starts it again. */
export function restartLeader({ stage }: Scene): void {
  stage.run(1_000 + stage.prng.below(5_000));
  const leader = stage.leader();
  leader.crash();
  stage.cluster.startAfter(leader, stage.prng.below(1_000));
}

/** Lets the faults so far take effect, then cuts the power of all machines and starts them again. */
export function restartAll({ stage, machines }: Scene): void {
  stage.run(1_000 + stage.prng.below(5_000));
  for (const machine of machines) machine.losePower();
  stage.startAll();
}

/** Waits until the cluster has noticed the last restart, and tolerates the failure of any server again. */
export function settle({ stage }: Scene): void {
  stage.run(1_000);
  stage.leader();
  if (stage instanceof PrimaryBackupStage) stage.pair();
}
