import type { KvStateMachine } from '../kv/machine.ts';

type History = Pick<KvStateMachine, 'changes' | 'version' | 'oldestVersion'>;

/** The last version that was made together with this one; null: it is not known any more. */
function lastOfTransaction(reads: History, version: number): number | null {
  const events = reads.changes(version, 1, Infinity, { withPrevious: true });
  return events === 'compacted' ? null : (events[0]?.transaction ?? null);
}

/** The first version that was made together with this one, as far as that is known. */
export function firstOfTransaction(reads: History, version: number): number {
  const last = lastOfTransaction(reads, version);
  if (last === null || lastOfTransaction(reads, version - 1) !== last) return version;
  let low = reads.oldestVersion;
  let high = version - 1;
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (lastOfTransaction(reads, middle) === last) high = middle;
    else low = middle + 1;
  }
  return high;
}

/**
 * The version at which the keys show what they were at a revision. Clients count down from one to see what was before: that may be in the
 * middle of a transaction, which nobody sees a part of.
 */
export function wholeVersion(reads: History, version: number): number {
  if (version === 0 || version === reads.version) return version;
  const last = lastOfTransaction(reads, version);
  return last === null || last === version ? version : firstOfTransaction(reads, version) - 1;
}
