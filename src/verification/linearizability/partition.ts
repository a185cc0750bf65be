import type { Operation } from './history.ts';
import type { Candidate } from './models/model.ts';
import type { Text } from './text.ts';
import { keysOf, mayChange } from './transactions.ts';

/** The operations on one key, or on several keys linked by transactions. */
export interface Partition {
  /** The first of `keys`. */
  readonly key: Text;
  readonly keys: readonly Text[];
  readonly candidates: readonly Candidate[];
}

/**
 * Selects the operations to linearize. Failed operations and reads without a response are dropped. Writes
 * without a response are optional.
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

/** Returns a function that maps each key to a representative of all keys linked to it by transactions (union-find). */
export function joinKeys(candidates: readonly Candidate[]): (key: Text) => Text {
  const tiedTo = new Map<Text, Text>();
  const find = (key: Text): Text => {
    let found = key;
    for (let next = tiedTo.get(found); next !== undefined; next = tiedTo.get(found)) {
      // Shorten the path for later lookups.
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
 * Splits a history by key, in order of first appearance. A history is linearizable if and only if each key's
 * subhistory is (P-compositionality; Herlihy and Wing, "Linearizability", 1990, locality). Keys linked by
 * transactions count as one object.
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
