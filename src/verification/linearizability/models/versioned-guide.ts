import type { Candidate, Guide } from './model.ts';
import { ValueCounts } from './values.ts';
import { VersionOrder } from './version-order.ts';
import { stateKey, type VersionedState } from './versioned-state.ts';

/** What an operation implies about the key's presence at the moment it takes effect. */
type Presence = 'present' | 'absent' | 'either';

/**
 * Prunes the search with two rules. Versions only increase, so no remaining operation may need a version
 * below the current one. A value that has yet to be read must be the current one or have a write left.
 */
export class VersionedGuide implements Guide<VersionedState> {
  readonly #candidates: readonly Candidate[];
  readonly #value: Int32Array;
  readonly #counts: ValueCounts;
  readonly #order: VersionOrder;
  readonly #presence: readonly Presence[];
  /** The number of remaining operations that need the key to be present, absent, or either. */
  readonly #left = { present: 0, absent: 0, either: 0 };

  constructor(candidates: readonly Candidate[], value: Int32Array, valueCount: number) {
    this.#candidates = candidates;
    this.#value = value;
    this.#counts = new ValueCounts(valueCount);
    this.#order = new VersionOrder(candidates);
    this.#presence = candidates.map(presenceOf);
    for (const i of candidates.keys()) this.#count(i, 1);
  }

  take(i: number): void {
    this.#order.take(i);
    this.#count(i, -1);
  }

  untake(i: number): void {
    this.#order.untake(i);
    this.#count(i, 1);
  }

  keyOf(state: VersionedState): string {
    return stateKey(state);
  }

  isHopeless(state: VersionedState): boolean {
    if (this.#order.isPassed(state.floor)) return true;
    return this.#counts.isHopeless(state.value);
  }

  /**
   * A write is useful if its value is read, if an operation needs the key to be present, or if it can expire
   * and an operation needs the key to be absent. A delete is useful if an operation needs the key to be
   * absent. A touch of an existing key is always useful.
   */
  isUseful(i: number, state: VersionedState): boolean {
    const { kind, ttlMs } = (this.#candidates[i] as Candidate).operation;
    if (kind === 'touch') return state.value !== 0;
    if (kind === 'delete') return state.value !== 0 && this.#left.absent > 0;
    if (this.#counts.readsOf(this.#value[i] as number) > 0) return true;
    const others = this.#left.present - (this.#presence[i] === 'present' ? 1 : 0);
    return others > 0 || ((ttlMs ?? 0) > 0 && this.#left.absent > 0);
  }

  #count(i: number, sign: 1 | -1): void {
    this.#left[this.#presence[i] as Presence] += sign;
    const value = this.#value[i] as number;
    if (value === 0) return;
    const { operation } = this.#candidates[i] as Candidate;
    const isRead = ['get', 'getm', 'touch'].includes(operation.kind);
    // A rejected write writes nothing.
    if (!isRead && operation.result !== undefined && operation.result.status !== 'ok') return;
    if (isRead && sign > 0) this.#counts.addRead(value);
    else if (isRead) this.#counts.removeRead(value);
    else if (sign > 0) this.#counts.addWrite(value);
    else this.#counts.removeWrite(value);
  }
}

function presenceOf({ operation }: Candidate): Presence {
  const { kind, when, version, result } = operation;
  switch (result?.status) {
    case 'not-found':
      return 'absent';
    case 'exists':
    case 'version-mismatch':
    case 'not-a-number':
      return 'present';
    case undefined:
    case 'ok':
    case 'not-applied':
      if (when === 'absent') return 'absent';
      if (kind === 'touch' || when === 'present' || version !== undefined) return 'present';
      // A delete with an unknown outcome does not require the key to exist.
      return kind === 'delete' && result !== undefined ? 'present' : 'either';
  }
}
