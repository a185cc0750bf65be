import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { StateMachine } from '../../common/state-machine.ts';
import type { Store } from '../store/store.ts';
import type { LogTime } from './log-time.ts';
import { BACKPRESSURE_FROM } from './proposal-router.ts';
import { isFull, type StoreParts } from './unapplied.ts';

/** Long enough for the command that removes the state to be resent after a failover. */
export const TRANSIENT_WAIT_MS_MAX = 10_000;
/** State whose owner has been silent for this long counts as abandoned. The rest of the wait is for discarding it. */
export const ABANDONED_AFTER_MS = 3_000;
const CHECK_INTERVAL_MS = 1_000;
/** A checkpoint writes the state twice, and other changes with it. */
const FREE_SHARE_MAX = 1 / 4;

interface TransientParts extends StoreParts {
  readonly machine: Pick<StateMachine, 'hasTransientState' | 'discardCommands'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Logger;
  readonly logTime: Pick<LogTime, 'nowMs'>;
  readonly propose: (command: Uint8Array, deadlineMs: number) => void;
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
  let wait: { readonly untilMs: number; checkAtMs: number } | null = null;
  const waits = (): boolean => {
    if (machine.hasTransientState !== true) return false;
    const nowMs = clock.monotonicMs();
    wait ??= { untilMs: nowMs + TRANSIENT_WAIT_MS_MAX, checkAtMs: nowMs + ABANDONED_AFTER_MS };
    if (nowMs >= wait.untilMs || isFull(parts, BACKPRESSURE_FROM)) return false;
    if (nowMs >= wait.checkAtMs) {
      wait.checkAtMs = nowMs + CHECK_INTERVAL_MS;
      discardAbandoned(parts, wait.untilMs);
    }
    return true;
  };
  return (bytesMax) => {
    if (bytesMax !== Infinity && waits()) return false;
    const isSaved = save(bytesMax);
    if (isSaved) wait = null;
    return isSaved;
  };
}

/** Proposes to discard abandoned state if it may not fit on this server's disk. */
function discardAbandoned(parts: TransientParts, deadlineMs: number): void {
  const { machine, store, logTime, logger } = parts;
  const freeBytes = store.files.freeBytes?.() ?? Infinity;
  const commands = machine.discardCommands?.(
    FREE_SHARE_MAX * freeBytes,
    logTime.nowMs() - ABANDONED_AFTER_MS,
  );
  for (const command of commands ?? []) {
    logger.warn(
      { freeBytes },
      'ending a session, because its unacknowledged replies may not fit on the disk',
    );
    parts.propose(command, deadlineMs);
  }
}
