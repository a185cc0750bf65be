import type { HistoryHeader } from '../history.ts';
import { isRead, kinds } from '../kinds.ts';
import { BranchingStore } from './branching-store.ts';
import { JointStore } from './joint-store.ts';
import type { Candidate, Guide, Model, PreparedModel } from './model.ts';
import { narrowByReads } from './read-narrowing.ts';
import { VersionedGuide } from './versioned-guide.ts';
import { absentFromStart, type VersionedState } from './versioned-state.ts';
import { VersionedSteps } from './versioned-steps.ts';
import { narrowByValue, type ValueEffect } from './value-narrowing.ts';
import { ValueTable } from './values.ts';

const DEFAULT_CLOCK_TOLERANCE_MS = 50;

/**
 * A store in which every write gives the key a higher version, and in which keys expire.
 *
 * An expiry is an internal event whose time no client sees. The model checks these rules (see
 * docs/internals/history-format.md): a key does not expire until `ttlMs` after the write was called, minus
 * the clock tolerance; it may expire at any later time, or never; once a client has seen it expired, it stays
 * absent until it is written again.
 */
export const versionedModel: Model = {
  name: 'versioned',
  narrow(candidates) {
    if (candidates.some(isTransaction)) return narrowByReads(candidates);
    // A value derived from other values can arise in many ways, so narrowing by value does not apply.
    return candidates.some(isBranching) ? candidates : narrowByValue(candidates, effectOf, false);
  },
  prepare(candidates, header): PreparedModel<unknown> {
    const toleranceMs = toleranceOf(header);
    if (candidates.some(isTransaction)) return new JointStore(candidates, toleranceMs);
    return candidates.some(isBranching)
      ? new BranchingStore(candidates, toleranceMs)
      : new VersionedStore(candidates, toleranceMs);
  },
};

const isTransaction = ({ operation }: Candidate): boolean => operation.kind === 'transaction';

const toleranceOf = ({ clockToleranceMs }: HistoryHeader): number =>
  clockToleranceMs ?? DEFAULT_CLOCK_TOLERANCE_MS;

/** Whether the operation's effect depends on the previous value. */
function isBranching({ operation }: Candidate): boolean {
  const { effect } = kinds[operation.kind];
  return effect === 'batch' || typeof effect === 'function';
}

function effectOf({ operation }: Candidate): ValueEffect {
  const { kind, value, when, result } = operation;
  if (result !== undefined && result.status !== 'ok') return { isOutsider: result.status === 'not-found' };
  if (kind === 'set' || kind === 'cas') return { writes: value as string, isOutsider: true };
  if (isRead(kind)) return { reads: result?.value ?? null, isOutsider: true };
  if (kind === 'touch')
    return result?.value === undefined ? { isOutsider: false } : { reads: result.value, isOutsider: true };
  return { isOutsider: kind === 'delete' || when === 'absent' };
}

/** The versioned model for histories in which no write depends on the previous value. */
class VersionedStore implements PreparedModel<VersionedState> {
  readonly initial = absentFromStart;
  readonly #candidates: readonly Candidate[];
  readonly #values = new ValueTable();
  readonly #steps: VersionedSteps;

  constructor(candidates: readonly Candidate[], toleranceMs: number) {
    this.#candidates = candidates;
    this.#steps = new VersionedSteps(candidates, toleranceMs, this.#values);
  }

  step(state: VersionedState, i: number): VersionedState | undefined {
    return this.#steps.step(state, i);
  }

  isObserver(i: number): boolean {
    const { kind, result } = (this.#candidates[i] as Candidate).operation;
    return isRead(kind) || kind === 'check' || (result !== undefined && result.status !== 'ok');
  }

  effectOf(i: number): string | undefined {
    const { kind, when, version, ttlMs, result } = (this.#candidates[i] as Candidate).operation;
    // Two writes with a TTL are never interchangeable, since a TTL counts from the call. Neither are writes
    // with a result, which has its own version.
    if (result !== undefined || (ttlMs ?? 0) > 0) return undefined;
    return `${kind} ${when} ${version} ${this.#steps.value[i]}`;
  }

  guide(): Guide<VersionedState> {
    return new VersionedGuide(this.#candidates, this.#steps.value, this.#values.size);
  }

  describe(state: VersionedState): string {
    return this.#steps.describe(state);
  }

  whyNot(state: VersionedState, i: number): string {
    return this.#steps.whyNot(state, i);
  }
}
