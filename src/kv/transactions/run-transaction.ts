/** The `transaction` operation: evaluates the conditions, then runs the chosen steps and commits all of them or none. */
import type { TransactionOp } from '../ops.ts';
import { historyOf, recordLease, recordValue, recordVersion } from '../records.ts';
import { failed, type OpResult, type OpStatus } from '../replies.ts';
import { put } from '../run-op.ts';
import type { Txn } from '../txn.ts';
import { selectKeys } from './select-keys.ts';
import {
  comparedBy,
  onlyKeyOf,
  type Comparison,
  type FoundKey,
  type KeyRange,
  type Selection,
  type StepResult,
  type Transaction,
  type TransactionResult,
  type TransactionStep,
} from './transaction.ts';
import { encodeResult, OWN_VERSION } from './transaction-codec.ts';

const NOTHING = new Uint8Array(0);

/** The result's version is the store's version after the transaction. */
export function runTransaction(txn: Txn, { transaction }: TransactionOp): OpResult {
  if (transaction === null) return failed('not-applied');
  txn.hideExpired();
  const branch = choose(txn, transaction);
  const isTooLarge = txn.isScanExhausted;
  const steps = stepsOf(branch);
  const putKeys = steps.flatMap((step) => (step.step === 'put' ? [step.key] : []));
  txn.begin('whole', putKeys, putKeys.length !== 1 || steps.some(({ step }) => step === 'delete'));
  if (isTooLarge) return txn.abort(failed('too-large'));
  try {
    const runner = new StepRunner(txn);
    const outcome = runner.run(branch);
    const value = encodeResult(outcome);
    // The reply size is checked here because its error takes precedence over an exceeded quota.
    if (!txn.fitsReply(value.length)) return txn.abort(failed('reply-too-large'));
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
function choose(txn: Txn, { conditions, ifHeld, otherwise }: Transaction): Branch {
  const held = conditions.every((condition) => holds(txn, condition));
  const steps = held ? ifHeld : otherwise;
  return {
    held,
    steps: steps.map((step) => (step.step === 'transaction' ? choose(txn, step.transaction) : step)),
  };
}

const stepsOf = ({ steps }: Branch): Step[] =>
  steps.flatMap((step) => ('held' in step ? stepsOf(step) : step));

function holds(txn: Txn, { range, by, relation, operand }: Comparison): boolean {
  let count = 0;
  const holdsForAll = txn.scan(range, (key, record) => {
    count++;
    // Release 2 accepts any property of the list (such as `length`) as a choice, so logs may contain such a value.
    return comparedBy.includes(by) && isRelated(foundKey(key, record)[by], relation, operand);
  });
  return holdsForAll && (count > 0 || (by !== 'value' && isRelated(0, relation, operand)));
}

function isRelated(
  value: number | Uint8Array,
  relation: Comparison['relation'],
  operand: number | Uint8Array,
): boolean {
  const order =
    typeof value === 'number' ? value - (operand as number) : Buffer.compare(value, operand as Uint8Array);
  switch (relation) {
    case 'equal':
      return order === 0;
    case 'greater':
      return order > 0;
    case 'less':
      return order < 0;
    case 'not-equal':
      return order !== 0;
  }
}

const foundKey = (key: string, record: Uint8Array): FoundKey => ({
  key,
  value: recordValue(record),
  ...historyOf(record),
  lease: recordLease(record),
});

/** Runs steps and builds their results. Throws `Abort`. */
class StepRunner {
  readonly #txn: Txn;
  /** Bytes of the keys and values in the results. */
  #resultBytes = 0;
  /** The keys in the results that this transaction wrote. */
  readonly #own: { created: number; modified: number }[] = [];

  constructor(txn: Txn) {
    this.#txn = txn;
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
    switch (step.step) {
      case 'get':
        return this.#get(step.selection);
      case 'put':
        return this.#put(step);
      case 'delete': {
        const found = this.#keysIn(step.range);
        const previous = step.withPrevious ? found.map((each) => this.#report(each)) : [];
        for (const { key } of found) this.#txn.delete(key);
        return { step: 'delete', deleted: found.length, previous };
      }
    }
  }

  #get(selection: Selection): StepResult {
    const all = this.#keysIn(selection.range);
    const count = all.length;
    if (selection.what === 'count') return { step: 'get', found: [], isMore: false, count };
    const { found, isMore } = selectKeys(all, selection);
    const shown = selection.what === 'keys' ? found.map((each) => ({ ...each, value: NOTHING })) : found;
    return { step: 'get', found: shown.map((each) => this.#report(each)), isMore, count };
  }

  #put({ key, value, lease, withPrevious }: Extract<Step, { step: 'put' }>): StepResult {
    const old = this.#txn.get(key);
    if (old === undefined && (value === null || lease === null)) throw new Abort('not-found');
    const { status } = put(this.#txn, key, {
      value: value ?? recordValue(old ?? NOTHING),
      lease: lease ?? recordLease(old ?? NOTHING),
      flags: 0,
      ttlMs: 0,
    });
    if (status !== 'ok') throw new Abort(status);
    const previous = withPrevious && old !== undefined ? this.#report(this.#found(key, old)) : null;
    return { step: 'put', previous };
  }

  #keysIn(range: KeyRange): FoundKey[] {
    const onlyKey = onlyKeyOf(range);
    if (onlyKey !== null) {
      const record = this.#txn.get(onlyKey);
      return record === undefined ? [] : [this.#found(onlyKey, record)];
    }
    const found: FoundKey[] = [];
    const isComplete = this.#txn.scan(range, (key, record) => {
      found.push(this.#found(key, record));
      return true;
    });
    if (!isComplete) throw new Abort('too-large');
    return found;
  }

  #found(key: string, record: Uint8Array): FoundKey {
    const found = foundKey(key, record);
    const { baseVersion } = this.#txn;
    if (recordVersion(record) <= baseVersion) return found;
    return {
      ...found,
      modified: OWN_VERSION,
      created: found.created > baseVersion ? OWN_VERSION : found.created,
    };
  }

  /** Accounts for a key that goes into the results. */
  #report(found: FoundKey): FoundKey {
    this.#resultBytes += found.key.length + found.value.length;
    if (this.#resultBytes > this.#txn.options.sessionReplyBytesMax) throw new Abort('too-large');
    if (found.modified === OWN_VERSION) this.#own.push(found);
    return found;
  }
}
