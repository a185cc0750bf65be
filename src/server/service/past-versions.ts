import type { Past } from '../../api/rpc/rpc-requests.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { timeBase } from '../../state/format/records.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';

/** A client's clock can be this far ahead of the cluster's before its current time counts as the future. */
const AHEAD_MS_MAX = 5_000;

/** Resolves `past` to a version, at log time `stampMs`. Throws `COMPACTED` for a time before the start of the history. */
export function versionOf(past: Past, machine: KvStateMachine, stampMs: number): number {
  if ('version' in past)
    return past.beforeDeletion ? machine.revisions.beforeDeletion(past.version) : past.version;
  const version =
    'agoMs' in past
      ? machine.past.versionAt(stampMs + machine.downtimeMs - past.agoMs, timeBase.elapsed)
      : versionAtClockTime(past.timeMs, machine, stampMs);
  if (version !== null) return version;
  const oldestVersion = machine.oldestVersionIn('main');
  const message = `the history does not reach back that far: it begins at version ${oldestVersion}`;
  throw new KvraftError('COMPACTED', message, { version: oldestVersion });
}

function versionAtClockTime(timeMs: number, machine: KvStateMachine, stampMs: number): number | null {
  const aheadMs = timeMs - stampMs - (machine.epochMs ?? Infinity);
  if (aheadMs <= AHEAD_MS_MAX) return machine.past.versionAt(timeMs, timeBase.wall);
  const message = `that time is ${Math.round(aheadMs / 1_000)} s in the future by the cluster's clock: check its date and time zone`;
  throw invalid(message);
}
