import type { Clock } from '../../base/clock.ts';
import type { StateMachine } from '../../base/state-machine.ts';
import type { Store } from '../store/store.ts';
import { BACKPRESSURE_FROM } from './proposal-router.ts';
import { isFull, type StoreParts } from './unapplied.ts';

/** Long enough for the command that removes the state to be resent after a failover. */
export const TRANSIENT_WAIT_MS_MAX = 10_000;

interface TransientParts extends StoreParts {
  readonly machine: Pick<StateMachine, 'hasTransientState'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

/**
 * Makes a checkpoint wait until the state machine has dropped its transient state, which may not fit on a nearly full disk
 * (docs/adr/0042-space-reserve.md). The wait is limited, and ends before the unwritten changes or the log would slow down writes.
 */
export function afterTransientState(
  parts: TransientParts,
  save: Store['beforeFreeze'],
): Store['beforeFreeze'] {
  const { machine, clock } = parts;
  let untilMs: number | null = null;
  const waits = (): boolean => {
    if (machine.hasTransientState !== true) return false;
    untilMs ??= clock.monotonicMs() + TRANSIENT_WAIT_MS_MAX;
    return clock.monotonicMs() < untilMs && !isFull(parts, BACKPRESSURE_FROM);
  };
  return (bytesMax) => {
    if (bytesMax !== Infinity && waits()) return false;
    const isSaved = save(bytesMax);
    if (isSaved) untilMs = null;
    return isSaved;
  };
}
