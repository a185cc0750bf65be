import type { Operation } from './history.ts';
import type { Candidate } from './models/model.ts';
import type { Text } from './text.ts';
import { keysOf, mayChange } from './transactions.ts';

/** The operations on one key, or on several that transactions tie together. */
export interface Partition {
  /** The first of them. */
  readonly key: Text;
  readonly keys: readonly Text[];
  readonly candidates: readonly Candidate[];
}

/**
 * The operations that an order has to be found for. One that failed did not happen; a read without an answer
 * tells nothing; a write without an answer may be left out.
 */
export function candidatesOf(operations: readonly Operation[]): Candidate[] {
  const candidates: Candidate[] = [];
  for (const [index, operation] of operations.entries()) {
    const { outcome, callMs, returnMs } = operation;
    if (outcome === 'ok') candidates.push({ operation, index, callMs, returnMs: returnMs ?? Infinity });
    else if (outcome === 'unknown' && mayChange(operation)) {
      candidates.push({ operation, index, callMs, returnMs: Infinity });
    }
  }
  return candidates;
}

/** Of each key one that stands for it, and for all that transactions tie to it. */
export function joinKeys(candidates: readonly Candidate[]): (key: Text) => Text {
  const tiedTo = new Map<Text, Text>();
  const find = (key: Text): Text => {
    let found = key;
    for (let next = tiedTo.get(found); next !== undefined; next = tiedTo.get(found)) {
      // Whoever comes next has a shorter way.
      const further = tiedTo.get(next);
      if (further !== undefined) tiedTo.set(found, further);
      found = next;
    }
    return found;
  };
  for (const { operation } of candidates) {
    if (operation.kind !== 'transaction') continue;
    for (const key of keysOf(operation)) {
      const [own, other] = [find(operation.key), find(key)];
      if (own !== other) tiedTo.set(other, own);
    }
  }
  return find;
}

/**
 * Splits by key: a history is linearizable if and only if its part on every key is (P-compositionality; Herlihy
 * and Wing, "Linearizability", 1990, locality). Keys that transactions tie together are one object. In order of first
 * appearance.
 */
export function partitionByKey(candidates: readonly Candidate[]): Partition[] {
  const objectOf = joinKeys(candidates);
  const partitions = new Map<Text, { readonly keys: Set<Text>; readonly candidates: Candidate[] }>();
  for (const candidate of candidates) {
    const object = objectOf(candidate.operation.key);
    let partition = partitions.get(object);
    if (partition === undefined) partitions.set(object, (partition = { keys: new Set(), candidates: [] }));
    partition.candidates.push(candidate);
    for (const key of keysOf(candidate.operation)) partition.keys.add(key);
  }
  return Array.from(partitions.values(), ({ keys, candidates }) => ({
    ...{ key: [...keys][0] as Text, keys: [...keys], candidates },
  }));
}
