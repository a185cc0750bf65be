/** The `transaction` operation: evaluates the conditions, then runs the chosen steps and commits all of them or none. */
import type { TransactionOp } from '../../api/ops.ts';
import { historyOf, isCollection, recordLease, recordValue, recordVersion } from '../format/records.ts';
import { failed, type OpResult, type OpStatus } from '../../api/replies.ts';
import { put } from './run-op.ts';
import type { Txn } from './txn.ts';
import { satisfies, selectKeys } from './select-keys.ts';
import {
  comparedBy,
  isInRange,
  onlyKeyOf,
  type Comparison,
  type FoundKey,
  type KeyRange,
  type Selection,
  type StepResult,
  type TransactionRequest,
  type TransactionResult,
  type TransactionStep,
} from '../../api/transaction.ts';
import { encodeResult, OWN_VERSION } from '../../api/transaction-codec.ts';

const NOTHING = new Uint8Array(0);
/** With `omitsLarge`, the share of the reply limit that a transaction's keys and values can use. */
const INLINE_SHARE = 1 / 4;

/** The result's version is the store's version after the transaction. */
export function runTransaction(txn: Txn, { transaction }: TransactionOp): OpResult {
  if (transaction === null) return failed('not-applied');
  txn.hideExpired();
  const branch = choose(txn, transaction);
  const isTooLarge = txn.isScanExhausted;
  const steps = stepsOf(branch);
  const putKeys = steps.flatMap((step) => (step.step === 'put' ? [step.key] : []));
  const { omitsLarge = false } = transaction;
  const isGrouped = putKeys.length !== 1 || steps.some(({ step }) => step === 'delete');
  txn.begin(omitsLarge ? 'large' : 'whole', putKeys, isGrouped);
  if (isTooLarge) return txn.abort(failed('too-large'));
  try {
    const runner = new StepRunner(txn, omitsLarge, putKeys);
    const outcome = runner.run(branch);
    const value = encodeResult(outcome);
    // The reply size is checked here because its error takes precedence over an exceeded quota.
    if (!txn.fitsReply(value.length)) return txn.abort(txn.unfitReply);
    runner.resolveOwnVersions();
    return txn.commit({ status: 'ok', version: txn.version, value, flags: 0, outcome });
  } catch (error) {
    if (error instanceof Abort) return txn.abort(failed(error.status));
    throw error;
  }
}

class Abort extends Error {
  readonly status: OpStatus;

  constructor(status: OpStatus) {
    super(status);
    this.status = status;
  }
}

type Step = Exclude<TransactionStep, { step: 'transaction' }>;

/** The steps that a transaction's conditions select. */
interface Branch {
  readonly held: boolean;
  readonly steps: readonly (Step | Branch)[];
}

/** All conditions, including nested ones, see the keys as they are before the first step. */
function choose(txn: Txn, { conditions, ifHeld, otherwise }: TransactionRequest): Branch {
  const held = conditions.every((condition) => holds(txn, condition));
  const steps = held ? ifHeld : otherwise;
  return {
    held,
    steps: steps.map((step) => (step.step === 'transaction' ? choose(txn, step.transaction) : step)),
  };
}

const stepsOf = ({ steps }: Branch): Step[] =>
  steps.flatMap((step) => ('held' in step ? stepsOf(step) : step));

function holds(txn: Txn, condition: Comparison): boolean {
  let count = 0;
  const holdsForAll = txn.scan(condition.range, (key, record) => {
    count++;
    // The decoder accepts any property of the list (such as `length`) as a choice, so logs may contain such a value.
    const found = foundKey(key, record, condition.by === 'value');
    return comparedBy.includes(condition.by) && satisfies(found, condition, txn);
  });
  return holdsForAll && (count > 0 || satisfies(null, condition, txn));
}

const foundKey = (key: string, record: Uint8Array, withValue: boolean): FoundKey => ({
  key,
  value: withValue ? recordValue(record) : NOTHING,
  ...historyOf(record),
  lease: recordLease(record),
});

/** Runs steps and builds their results. Throws `Abort`. */
class StepRunner {
  readonly #txn: Txn;
  readonly #omitsLarge: boolean;
  /** The keys of all put steps in order, and how many of these steps have run. */
  readonly #putKeys: readonly string[];
  #puts = 0;
  /** Bytes of the keys and values in the results. */
  #resultBytes = 0;
  /** The keys in the results that this transaction wrote. */
  readonly #own: { created: number; modified: number }[] = [];

  constructor(txn: Txn, omitsLarge: boolean, putKeys: readonly string[]) {
    this.#txn = txn;
    this.#omitsLarge = omitsLarge;
    this.#putKeys = putKeys;
  }

  run({ held, steps }: Branch): TransactionResult {
    return { held, results: steps.map((step) => this.#runStep(step)) };
  }

  /** Replaces `OWN_VERSION` in the results. The version is known only after the last step. */
  resolveOwnVersions(): void {
    const { version } = this.#txn;
    for (const found of this.#own) {
      found.modified = version;
      if (found.created === OWN_VERSION) found.created = version;
    }
  }

  #runStep(step: Step | Branch): StepResult {
    if ('held' in step) return { step: 'transaction', ...this.run(step) };
    const at = this.#txn.version;
    const result =
      step.step === 'get'
        ? this.#get(step.selection)
        : step.step === 'put'
          ? this.#put(step)
          : this.#delete(step);
    return result ?? { step: 'omitted', at };
  }

  // These return null if the step's result is omitted.

  #get(selection: Selection): StepResult | null {
    const { range, what, sortedBy } = selection;
    const all = this.#keysIn(range, what !== 'count' && (what !== 'keys' || sortedBy === 'value'));
    if (all === null) return null;
    const count = all.length;
    if (what === 'count') return { step: 'get', found: [], isMore: false, count };
    const { found, isMore } = selectKeys(all, selection);
    const shown = what === 'keys' ? found.map((each) => ({ ...each, value: NOTHING })) : found;
    return this.#report(shown) ? { step: 'get', found: shown, isMore, count } : null;
  }

  #delete({ range, withPrevious }: Extract<Step, { step: 'delete' }>): StepResult | null {
    const found = this.#keysIn(range, withPrevious);
    if (found === null) {
      // A later put would replace the hidden record, and watches that report removals would miss its deletion.
      for (const key of this.#putKeys.slice(this.#puts))
        if (isInRange(range, key) && this.#txn.get(key) !== undefined) this.#txn.delete(key);
      this.#txn.hideRange(range);
      return null;
    }
    const previous = withPrevious ? found : [];
    const isReported = this.#report(previous);
    for (const { key } of found) this.#txn.delete(key);
    return isReported ? { step: 'delete', deleted: found.length, previous } : null;
  }

  #put({ key, value, lease, withPrevious }: Extract<Step, { step: 'put' }>): StepResult | null {
    this.#puts++;
    const old = this.#txn.get(key);
    if (old === undefined && (value === null || lease === null)) throw new Abort('not-found');
    if (value === null && isCollection(old as Uint8Array)) throw new Abort('wrong-type');
    const { status } = put(this.#txn, key, {
      value: value ?? recordValue(old ?? NOTHING),
      lease: lease ?? recordLease(old ?? NOTHING),
      flags: 0,
      ttlMs: 0,
    });
    if (status !== 'ok') throw new Abort(status);
    const previous = withPrevious && old !== undefined ? this.#found(key, old, true) : null;
    return previous === null || this.#report([previous]) ? { step: 'put', previous } : null;
  }

  /** Returns null if the range is too large, and the result can be omitted. */
  #keysIn(range: KeyRange, withValues: boolean): FoundKey[] | null {
    const onlyKey = onlyKeyOf(range);
    if (onlyKey !== null) {
      const record = this.#txn.get(onlyKey);
      return record === undefined ? [] : [this.#found(onlyKey, record, withValues)];
    }
    const found: FoundKey[] = [];
    const visit = (key: string, record: Uint8Array): boolean =>
      found.push(this.#found(key, record, withValues)) > 0;
    if (this.#omitsLarge) return this.#txn.scanIfSmall(range, visit) ? found : null;
    if (!this.#txn.scan(range, visit)) throw new Abort('too-large');
    return found;
  }

  #found(key: string, record: Uint8Array, withValue: boolean): FoundKey {
    const found = foundKey(key, record, withValue);
    const { baseVersion } = this.#txn;
    if (recordVersion(record) <= baseVersion) return found;
    return {
      ...found,
      modified: OWN_VERSION,
      created: found.created > baseVersion ? OWN_VERSION : found.created,
    };
  }

  /** Accounts for keys that go into the results. Returns false if they must be omitted. */
  #report(keys: readonly FoundKey[]): boolean {
    const { sessionReplyBytesMax } = this.#txn.options;
    const bytes = keys.reduce((sum, { key, value }) => sum + key.length + value.length, this.#resultBytes);
    if (this.#omitsLarge && bytes > INLINE_SHARE * sessionReplyBytesMax) return false;
    if (bytes > sessionReplyBytesMax) throw new Abort('too-large');
    this.#resultBytes = bytes;
    for (const found of keys) if (found.modified === OWN_VERSION) this.#own.push(found);
    return true;
  }
}
