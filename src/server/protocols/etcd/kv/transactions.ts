/** Converts etcd requests to store transactions, and their results to etcd responses. */
import type { Steps } from '../../../../base/steps.ts';
import { KvraftError } from '../../../../common/errors.ts';
import type {
  Comparison,
  Selection,
  StepResult,
  TransactionRequest,
  TransactionResult,
  TransactionStep,
} from '../../../../api/transaction.ts';
import type { KvService } from '../../../service/kv-service.ts';
import { refusal } from '../etcd-error.ts';
import { revisionOf, versionOf } from '../etcd-backend.ts';
import type { Draft, ValueOf } from '../wire/message.ts';
import type {
  Compare,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from '../wire/messages/kv.ts';
import { keyToPut, rangeOf } from './key-ranges.ts';
import { keyValueOf, keyValuesOf, leaseOf, type LeaseNames } from './key-values.ts';

const sortedBy = {
  KEY: 'key',
  VERSION: 'changes',
  CREATE: 'created',
  MOD: 'modified',
  VALUE: 'value',
} as const;

/** Converts a revision bound to a version bound. 0 means unbounded. */
const bound = (revision: number): number => (revision <= 0 ? 0 : versionOf(revision));

export function selectionOf(request: ValueOf<typeof RangeRequest>): Selection {
  if (request.key.length === 0) throw refusal('emptyKey');
  // The first key of a store has revision 2, so a lower maximum matches nothing.
  const isNone = [request.max_mod_revision, request.max_create_revision].some((max) => max !== 0 && max < 2);
  return {
    range: rangeOf(request),
    limit: Math.max(0, request.limit),
    sortedBy: sortedBy[request.sort_target],
    isDescending: request.sort_order === 'DESCEND',
    modifiedMin: isNone ? Number.MAX_SAFE_INTEGER : bound(request.min_mod_revision),
    // Within a transaction, a key that it has written passes any minimum.
    modifiedMax: isNone ? 1 : bound(request.max_mod_revision),
    createdMin: bound(request.min_create_revision),
    createdMax: bound(request.max_create_revision),
    what: request.count_only ? 'count' : request.keys_only ? 'keys' : 'all',
  };
}

export function putOf(
  request: ValueOf<typeof PutRequest>,
  store: LeaseNames,
): Extract<TransactionStep, { step: 'put' }> {
  const key = keyToPut(request.key);
  if (request.ignore_value && request.value.length > 0) throw refusal('valueProvided');
  if (request.ignore_lease && request.lease !== 0n) throw refusal('leaseProvided');
  return {
    step: 'put',
    key,
    withPrevious: request.prev_kv,
    value: request.ignore_value ? null : request.value,
    lease: request.ignore_lease ? null : leaseIn(store, request.lease),
  };
}

export function deleteOf(
  request: ValueOf<typeof DeleteRangeRequest>,
): Extract<TransactionStep, { step: 'delete' }> {
  if (request.key.length === 0) throw refusal('emptyKey');
  return { step: 'delete', range: rangeOf(request), withPrevious: request.prev_kv };
}

export const transactionOf = (
  { compare, success, failure }: TxnRequest,
  store: LeaseNames,
): TransactionRequest => ({
  conditions: compare.map(comparisonOf),
  ifHeld: success.map((op) => stepOf(op, store)),
  otherwise: failure.map((op) => stepOf(op, store)),
});

/** The leases that a request names. */
export function* leasesIn({ compare, success, failure }: TxnRequest): Generator<bigint, undefined> {
  for (const { lease } of compare) yield lease;
  for (const { request_put: put, request_txn: inner } of [...success, ...failure]) {
    if (put !== undefined) yield put.lease;
    if (inner !== undefined) yield* leasesIn(inner);
  }
  return undefined;
}

const relation = { EQUAL: 'equal', GREATER: 'greater', LESS: 'less', NOT_EQUAL: 'not-equal' } as const;

function comparisonOf(compare: ValueOf<typeof Compare>): Comparison {
  if (compare.key.length === 0) throw refusal('emptyKey');
  const range = rangeOf(compare);
  const holds = relation[compare.result];
  switch (compare.target) {
    case 'VERSION':
      return { range, by: 'changes', ...compareTo(holds, compare.version) };
    case 'CREATE':
      return { range, by: 'created', ...compareTo(holds, compare.create_revision, versionOf) };
    case 'MOD':
      return { range, by: 'modified', ...compareTo(holds, compare.mod_revision, versionOf) };
    case 'VALUE':
      return { range, by: 'value', relation: holds, operand: compare.value };
    case 'LEASE':
      return { range, by: 'lease', relation: holds, operand: compare.lease };
  }
}

/** A number that no version or lease id ever has. */
const NEVER = Number.MAX_SAFE_INTEGER;

/** A lease that does not exist is an error only for a put that runs, so the state machine decides. */
const leaseIn = (store: LeaseNames, id: bigint): number => (id === 0n ? 0 : leaseOf(store, id) || NEVER);

/** Converts a numeric comparison. Both etcd and kvraft use 0 for a missing key; other numbers go through `convert`. */
function compareTo(
  holds: Comparison['relation'],
  number: number,
  convert = (given: number): number => given,
): Pick<Comparison, 'relation' | 'operand'> {
  if (number === 0) return { relation: holds, operand: 0 };
  const operand = convert(number);
  if (operand > 0) return { relation: holds, operand };
  // The operand lies between a missing key and the first version, or below both.
  if (operand === 0 && holds === 'greater') return { relation: holds, operand: 0 };
  if (operand === 0 && holds === 'less') return { relation: holds, operand: 1 };
  const isTrue = holds === 'not-equal' || holds === 'greater';
  return { relation: isTrue ? 'not-equal' : 'equal', operand: NEVER };
}

function stepOf(op: RequestOp, store: LeaseNames): TransactionStep {
  if (op.request_range !== undefined) {
    const selection = selectionOf(op.request_range);
    if (op.request_range.revision <= 0) return { step: 'get', selection };
    // No command reads the history, so an empty range stands in for one at an earlier revision.
    const { start } = selection.range;
    return { step: 'get', selection: { ...selection, range: { start, end: start }, what: 'count' } };
  }
  if (op.request_put !== undefined) return putOf(op.request_put, store);
  if (op.request_delete_range !== undefined) return deleteOf(op.request_delete_range);
  if (op.request_txn !== undefined)
    return { step: 'transaction', transaction: transactionOf(op.request_txn, store) };
  throw refusal('keyNotFound');
}

/** Builds the response to a transaction from its complete result. */
export class TxnResponder {
  readonly #store: Pick<KvService['store'], 'leaseName' | 'revisions'>;
  /** The version of the store right after the transaction. */
  readonly #version: number;
  /** True if the transaction changes a key, but not in the steps so far. */
  #isBeforeChange: boolean;
  readonly #result: TransactionResult;

  constructor(store: KvService['store'], result: TransactionResult, version: number) {
    this.#store = store;
    this.#result = result;
    this.#version = version;
    this.#isBeforeChange = result.results.some(changesKeys);
  }

  *response({ held, results } = this.#result): Steps<Draft<TxnResponse>> {
    const responses: Draft<ResponseOp>[] = [];
    for (const result of results) responses.push(yield* this.#responseOf(result));
    return { succeeded: held, responses };
  }

  *#responseOf(result: StepResult): Steps<Draft<ResponseOp>> {
    if (result.step === 'transaction')
      return { response_txn: { header: {}, ...(yield* this.response(result)) } };
    this.#isBeforeChange &&= !changesKeys(result);
    const before = this.#isBeforeChange ? this.#store.revisions.stateAt(this.#version - 1) : null;
    const header = { revision: revisionOf(typeof before === 'number' ? before : this.#version) };
    switch (result.step) {
      case 'get':
        return {
          response_range: {
            header,
            kvs: yield* keyValuesOf(result.found, this.#store),
            more: result.isMore,
            count: result.count,
          },
        };
      case 'put':
        return {
          response_put: {
            header,
            ...(result.previous && { prev_kv: keyValueOf(result.previous, this.#store) }),
          },
        };
      case 'delete':
        return {
          response_delete_range: {
            header,
            deleted: result.deleted,
            prev_kvs: yield* keyValuesOf(result.previous, this.#store),
          },
        };
      case 'omitted':
        throw new KvraftError('INTERNAL', 'the result of a transaction is incomplete');
    }
  }
}

function changesKeys(result: StepResult): boolean {
  if (result.step === 'transaction') return result.results.some(changesKeys);
  return result.step === 'put' || (result.step === 'delete' && result.deleted > 0);
}
