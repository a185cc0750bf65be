/**
 * The parts of a transaction that the responding server reads outside the state machine: a transaction without writes, ranges at
 * earlier revisions, and results that were too large for the log. A version's state never changes, so they can take their time.
 */
import type { Steps } from '../../../../base/steps.ts';
import { textOf } from '../../../../base/byte-strings.ts';
import {
  oneKey,
  type KeyRange,
  type Selection,
  type StepResult,
  type TransactionRequest,
  type TransactionResult,
} from '../../../../api/transaction.ts';
import { scopeOf, type KvService, type ReadView } from '../../../service/kv-service.ts';
import { versionOf } from '../etcd-backend.ts';
import { refusal } from '../etcd-error.ts';
import type { ValueOf } from '../wire/message.ts';
import type { RangeRequest, RequestOp, TxnRequest } from '../wire/messages/kv.ts';
import { rangeOf } from './key-ranges.ts';
import type { Found, RangeReader } from './range-reader.ts';
import { selectionOf } from './transactions.ts';

type Range = ValueOf<typeof RangeRequest>;
type Store = KvService['store'];

/** The version that a read of these ranges at a revision refers to. Throws if it cannot be read. */
export function stateAt({ revisions }: Store, revision: number, ranges: readonly KeyRange[]): number {
  const at = revisions.stateAt(versionOf(revision), scopeOf(ranges));
  if (typeof at === 'number') return at;
  throw refusal(at === 'future' ? 'futureRevision' : 'compacted');
}

/** Yields the operations of a branch and of the transactions nested in it. */
function* opsIn(ops: readonly RequestOp[]): Generator<RequestOp, undefined> {
  for (const op of ops) {
    if (op.request_txn === undefined) yield op;
    else yield* opsIn([...op.request_txn.success, ...op.request_txn.failure]);
  }
  return undefined;
}

/** The ranges of a branch that name a revision. */
export const earlierRangesIn = (ops: readonly RequestOp[]): Range[] =>
  [...opsIn(ops)].flatMap(({ request_range: range }) =>
    range === undefined || range.revision <= 0 ? [] : [range],
  );

/** Returns how a transaction without writes is read, or null if it has writes. */
export function readModeOf({ success, failure }: TxnRequest): 'linearizable' | 'serializable' | null {
  const ranges = [...opsIn([...success, ...failure])].map(({ request_range: range }) => range);
  if (ranges.includes(undefined)) return null;
  return ranges.length > 0 && ranges.every((range) => range?.serializable) ? 'serializable' : 'linearizable';
}

/** True if the state machine has left nothing out of a result. */
export const isComplete = ({ results }: TransactionResult): boolean =>
  results.every((result) => (result.step === 'transaction' ? isComplete(result) : result.step !== 'omitted'));

const ALL = {
  limit: 0,
  sortedBy: 'key',
  isDescending: false,
  modifiedMin: 0,
  modifiedMax: 0,
  createdMin: 0,
  createdMax: 0,
} as const;

/** Reads the results of a transaction that the policy has admitted. */
export class ResultReader {
  readonly #reader: RangeReader;
  readonly #view: ReadView;
  readonly #store: Store;

  constructor(reader: RangeReader, view: ReadView, store: Store) {
    this.#reader = reader;
    this.#view = view;
    this.#store = store;
  }

  /** Runs a transaction without writes on the state at a version. */
  *evaluate(request: TxnRequest, transaction: TransactionRequest, at: number): Steps<TransactionResult> {
    return yield* this.complete(request, yield* this.#choose(transaction, at));
  }

  /** Fills in the omitted results and the ranges at earlier revisions. */
  *complete(request: TxnRequest, result: TransactionResult): Steps<TransactionResult> {
    this.#keep(result);
    return yield* this.#complete(request, result);
  }

  *#choose({ conditions, ifHeld, otherwise }: TransactionRequest, at: number): Steps<TransactionResult> {
    let held = true;
    for (const condition of conditions) {
      const scan = this.#view.scan(condition.range, { isStep: true }, at);
      held = yield* this.#reader.holds(scan, condition, at, this.#store);
      if (!held) break;
    }
    const results: StepResult[] = [];
    for (const step of held ? ifHeld : otherwise) {
      if (step.step !== 'transaction') results.push({ step: 'omitted', at });
      else results.push({ step: 'transaction', ...(yield* this.#choose(step.transaction, at)) });
    }
    return { held, results };
  }

  #keep({ results }: TransactionResult): void {
    for (const result of results) {
      if (result.step === 'transaction') this.#keep(result);
      else if (result.step === 'get') this.#reader.keep(result.found);
      else if (result.step !== 'omitted') this.#reader.keep([result.previous ?? []].flat());
    }
  }

  *#complete(
    { success, failure }: TxnRequest,
    { held, results }: TransactionResult,
  ): Steps<TransactionResult> {
    const completed: StepResult[] = [];
    for (const [i, result] of results.entries())
      completed.push(yield* this.#completeStep((held ? success : failure)[i] as RequestOp, result));
    return { held, results: completed };
  }

  *#completeStep(op: RequestOp, result: StepResult): Steps<StepResult> {
    const { request_range: get, request_put: put, request_delete_range: remove } = op;
    if (result.step === 'transaction')
      return { step: 'transaction', ...(yield* this.#complete(op.request_txn as TxnRequest, result)) };
    if (get !== undefined && get.revision > 0) {
      const at = stateAt(this.#store, get.revision, [rangeOf(get)]);
      const scan = this.#view.scan(rangeOf(get), { isStep: true });
      return { step: 'get', ...(yield* this.#reader.select(scan, selectionOf(get), at)) };
    }
    if (result.step !== 'omitted') return result;
    if (get !== undefined) return { step: 'get', ...(yield* this.#select(selectionOf(get), result.at)) };
    const range: KeyRange = remove === undefined ? oneKey(textOf(put?.key as Uint8Array)) : rangeOf(remove);
    // Counting the deleted keys needs no more permission than deleting them.
    const isCounted = remove?.prev_kv === false;
    const selection = { ...ALL, range, what: isCounted ? 'count' : 'all' } as const;
    const { found, count } = yield* this.#select(selection, result.at, isCounted ? 'write' : 'read');
    return remove === undefined
      ? { step: 'put', previous: found[0] ?? null }
      : { step: 'delete', deleted: count, previous: found };
  }

  /** Reads the state that the transaction itself has seen. */
  #select(selection: Selection, at: number, right: 'read' | 'write' = 'read'): Steps<Found> {
    return this.#reader.select(this.#view.scan(selection.range, { isStep: true, right }, at), selection, at);
  }
}
