import type { Operation, VersionScope } from './history.ts';
import { kinds } from './kinds.ts';
import type { Candidate } from './models/model.ts';
import { joinKeys } from './partition.ts';
import { clientName, showText, type Text } from './text.ts';
import { answersOf } from './transactions.ts';

/** Two operations whose versions contradict each other, regardless of the order of the rest. */
export interface VersionFault {
  readonly kind: 'duplicate' | 'order';
  /** The indexes of the two operations in the history. */
  readonly operations: readonly [number, number];
  readonly message: string;
}

/** An operation's evidence that a version existed. */
interface Sighting {
  readonly version: number;
  readonly key: Text;
  /** The operation's index in the list of candidates. */
  readonly i: number;
  readonly isWrite: boolean;
}

/**
 * Versions increase with every write, so they reveal the order of writes across all keys that share a
 * counter. This narrows each operation's interval: a write follows the call of every write with a lower
 * version, and precedes the return of every operation that wrote or saw a higher one. The narrowed intervals
 * carry the cross-key order, so keys can then be checked separately. Returns the narrowed candidates, or
 * faults if some interval becomes empty.
 */
export function narrowByVersion(
  candidates: readonly Candidate[],
  scope: VersionScope,
): Candidate[] | VersionFault[] {
  const groups = new Map<string, Sighting[]>();
  for (const [i, { operation }] of candidates.entries()) {
    for (const { version, key, isWrite } of versionsIn(operation)) {
      const name = scope === 'store' ? '' : key;
      const sighting: Sighting = { version, key, i, isWrite };
      const group = groups.get(name);
      if (group === undefined) groups.set(name, [sighting]);
      else group.push(sighting);
    }
  }
  const narrowed = [...candidates];
  const faults: VersionFault[] = [];
  const objectOf = joinKeys(candidates);
  for (const sightings of groups.values()) {
    // Within one version, sort the write before the reads.
    sightings.sort((a, b) => a.version - b.version || Number(b.isWrite) - Number(a.isWrite) || a.i - b.i);
    faults.push(...duplicates(sightings, candidates, objectOf));
    if (faults.length === 0) faults.push(...narrowGroup(sightings, candidates, narrowed));
  }
  return faults.length > 0 ? faults : narrowed;
}

/** Returns the versions that the operation or its parts wrote or saw. */
function versionsIn(operation: Operation): { version: number; key: Text; isWrite: boolean }[] {
  return [...answersOf(operation, operation.result)].flatMap(({ kind, key, result }) =>
    result?.version === undefined
      ? []
      : [{ version: result.version, key, isWrite: result.status === 'ok' && kinds[kind].effect !== 'none' }],
  );
}

/** Finds versions that were used twice. Keys that `objectOf` links through transactions may share a version. */
function duplicates(
  sightings: readonly Sighting[],
  candidates: readonly Candidate[],
  objectOf: (key: Text) => Text,
): VersionFault[] {
  const faults: VersionFault[] = [];
  for (const [n, sighting] of sightings.entries()) {
    const before = sightings[n - 1];
    if (before === undefined || before.version !== sighting.version) continue;
    const [a, b] = [candidates[before.i] as Candidate, candidates[sighting.i] as Candidate];
    if (!sighting.isWrite && objectOf(before.key) === objectOf(sighting.key)) continue;
    if (a === b && a.operation.kind === 'transaction') continue;
    const message = sighting.isWrite
      ? `version ${sighting.version} was assigned to two writes`
      : `version ${sighting.version} was seen on two keys`;
    faults.push({ kind: 'duplicate', operations: [a.index, b.index], message });
  }
  return faults;
}

/** Narrows the candidates of one version counter in place. Returns a fault for each empty interval. */
function narrowGroup(
  sightings: Sighting[],
  candidates: readonly Candidate[],
  narrowed: Candidate[],
): VersionFault[] {
  // Ascending pass: find the last-called write among those with a version up to this one.
  const lastCalled: Candidate[] = [];
  let last: Candidate | undefined;
  for (const [n, { i, isWrite }] of sightings.entries()) {
    const candidate = candidates[i] as Candidate;
    if (isWrite && (last === undefined || candidate.callMs > last.callMs)) last = candidate;
    lastCalled[n] = last ?? candidate;
  }
  // Descending pass: find the first operation to return among those with this version or a higher one.
  const faults = new Map<string, VersionFault>();
  let first: Candidate | undefined;
  for (const [n, { i, isWrite }] of [...sightings.entries()].toReversed()) {
    const candidate = candidates[i] as Candidate;
    if (first === undefined || candidate.returnMs < first.returnMs) first = candidate;
    const called = lastCalled[n] as Candidate;
    const returned = isWrite ? first : candidate;
    // A batch has several versions, so it may have been narrowed already.
    const known = narrowed[i] as Candidate;
    const callMs = Math.max(known.callMs, called.callMs);
    const returnMs = Math.min(known.returnMs, returned.returnMs);
    if (callMs <= returnMs) narrowed[i] = { ...candidate, callMs, returnMs };
    else faults.set(`${called.index} ${returned.index}`, orderFault(called, returned));
  }
  return [...faults.values()];
}

function orderFault(later: Candidate, earlier: Candidate): VersionFault {
  const show = (operation: Operation): string => {
    const { kind, key, client } = operation;
    const versions = versionsIn(operation).map(({ version }) => version);
    return `the ${kind} of ${showText(key)} by ${clientName(client)} (version ${versions.join(', ')})`;
  };
  return {
    kind: 'order',
    operations: [earlier.index, later.index],
    message:
      `${show(later.operation)} was called after ${show(earlier.operation)} had returned, ` +
      'but its version is not greater',
  };
}
