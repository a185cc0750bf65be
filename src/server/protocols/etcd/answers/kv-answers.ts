import { atOnce, type Steps } from '../../../../base/steps.ts';
import type { KvraftError } from '../../../../common/errors.ts';
import { onlyKeyOf, type TransactionRequest, type TransactionResult } from '../../../../api/transaction.ts';
import type { ReadView, WriteOp, WriteResult } from '../../../service/kv-service.ts';
import type { Answers, Call } from '../calls.ts';
import { revisionOf, versionOf, type EtcdBackend, type Header } from '../etcd-backend.ts';
import { EtcdError, refusal } from '../etcd-error.ts';
import { checkKeys, fitsOpsLimit } from '../kv/check-transaction.ts';
import { keyValuesOf, leaseOf } from '../kv/key-values.ts';
import { RangeReader, readKey, type Found } from '../kv/range-reader.ts';
import { earlierRangesIn, isComplete, readModeOf, ResultReader, stateAt } from '../kv/transaction-results.ts';
import { deleteOf, leasesIn, putOf, selectionOf, transactionOf, TxnResponder } from '../kv/transactions.ts';
import type { Draft, ValueOf } from '../wire/message.ts';
import type {
  DeleteRangeResponse,
  PutResponse,
  RangeResponse,
  RequestOp,
  TxnRequest,
  TxnResponse,
} from '../wire/messages/kv.ts';
import { failOverQuota } from './alarms.ts';
import { attempt, failing, failure, ifAllowed, read, write, type Asked } from './calling.ts';
import { RangeStream } from './range-stream.ts';
import { PacedWork } from '../../../listeners/paced-work.ts';

/** Implements etcd's KV service. */
export function kvAnswers(backend: EtcdBackend): Required<Answers<'etcdserverpb.KV'>> {
  const { service, header, clock } = backend;
  const { store } = service;
  const paced = new PacedWork(clock);

  const carryOut = (op: WriteOp, call: Asked, done: (result: WriteResult) => void): void =>
    write(backend, op, call, (result) => {
      const { status } = result;
      // Other operations in the batch used up the reply size limit, so retry.
      if (status === 'reply-too-large') return carryOut(op, call, done);
      if (status === 'quota-exceeded') return failOverQuota(backend, result, call);
      const isRejected = op.op === 'transaction' && status === 'not-applied';
      const isAbsent = op.op !== 'set' && status === 'not-found';
      if (status === 'ok' || status === 'deleted' || isAbsent || isRejected) done(result);
      else call.fail(failure(op, result));
    });

  /**
   * Writes a transaction through the log, reads what its result lacks, and answers the call. `earlierError` is given if it has ranges at
   * earlier revisions, and returns the error of the branch that was taken.
   */
  const transact = <Response>(
    request: TxnRequest,
    steps: TransactionRequest,
    call: Call<Response>,
    respond: (result: TransactionResult, version: number) => Steps<NoInfer<Draft<Response>>>,
    earlierError?: (held: boolean) => EtcdError | KvraftError | null | undefined,
  ): void => {
    const transaction: TransactionRequest = { ...steps, omitsLarge: true };
    carryOut({ op: 'transaction', transaction }, call, ({ status, version, outcome }) => {
      if (status === 'not-found') return call.fail(refusal('keyNotFound'));
      if (outcome === undefined)
        return call.fail(new EtcdError('invalidArgument', `the cluster rejected the transaction: ${status}`));
      if (earlierError === undefined && isComplete(outcome))
        return call.answer(atOnce(respond(outcome, version)));
      const error = earlierError?.(outcome.held);
      if (error) return call.fail(error);
      // The usual errors would report that nothing was written.
      const fail = ({ message }: Error): void =>
        call.fail(
          new EtcdError('unknown', `kvraft: the request was applied, but its response failed: ${message}`),
        );
      const complete = (view: ReadView): void => {
        const reader = new RangeReader(clock, paced, backend.service.memory);
        const reading = new ResultReader(reader, view, store).complete(request, outcome);
        reader.answer(call, reading, (result) => respond(result, version), failing({ fail }));
      };
      read(backend, { principal: call.principal, deadlineMs: call.deadlineMs, fail }, complete, true);
    });
  };

  /** Admits the ranges of a branch at earlier revisions. Returns the error for the first one that cannot be read. */
  const checkEarlier = (
    ops: readonly RequestOp[],
    view: ReadView,
    call: Asked,
  ): EtcdError | KvraftError | null => {
    let first: EtcdError | KvraftError | null = null;
    for (const range of earlierRangesIn(ops)) {
      view.scan(selectionOf(range).range, { isStep: call.isStep ?? false });
      attempt({ fail: (error) => (first ??= error) }, () =>
        stateAt(store, range.revision, [selectionOf(range).range]),
      );
    }
    return first;
  };

  const checked = (request: TxnRequest): TransactionRequest => {
    const transaction = transactionOf(request, store);
    checkKeys(transaction);
    return transaction;
  };

  function* rangeResponse(
    own: Header,
    { found, isMore, count }: Found,
  ): Steps<Draft<ValueOf<typeof RangeResponse>>> {
    return { header: own, kvs: yield* keyValuesOf(found, store), more: isMore, count };
  }

  function* txnResponse(result: TransactionResult, version: number): Steps<Draft<TxnResponse>> {
    return {
      header: header(revisionOf(version)),
      ...(yield* new TxnResponder(store, result, version).response()),
    };
  }

  function* putResponse(
    result: TransactionResult,
    version: number,
  ): Steps<Draft<ValueOf<typeof PutResponse>>> {
    const { header, responses } = yield* txnResponse(result, version);
    return { header, prev_kv: responses?.[0]?.response_put?.prev_kv };
  }

  function* deleteResponse(
    result: TransactionResult,
    version: number,
  ): Steps<Draft<ValueOf<typeof DeleteRangeResponse>>> {
    const { header, responses } = yield* txnResponse(result, version);
    const { deleted, prev_kvs } = responses?.[0]?.response_delete_range ?? {};
    return { header, deleted, prev_kvs };
  }

  /** A transaction without writes is a read, but the policy treats it like any other transaction. */
  const readTxn = (request: TxnRequest, call: Call<TxnResponse>, isStale: boolean): void => {
    // Reject an invalid request without contacting other servers.
    checked(request);
    const evaluate = (view: ReadView, transaction: TransactionRequest): void => {
      checkEarlier([...request.success, ...request.failure], view, call);
      const { version } = store;
      const reader = new RangeReader(clock, paced, backend.service.memory);
      const reading = new ResultReader(reader, view, store).evaluate(request, transaction, version);
      reader.answer(call, reading, (result) => txnResponse(result, version), failing(call));
    };
    const admit = (view: ReadView): void => {
      // The read barrier may have revealed more leases.
      const transaction = transactionOf(request, store);
      const ops = [{ op: 'transaction', transaction } as const];
      ifAllowed(backend, { type: 'write', ops, isStep: call.isStep ?? false }, call, () =>
        call.whenCapacity(() => attempt(call, () => evaluate(view, transaction))),
      );
    };
    read(backend, call, admit, isStale);
  };

  const writeTxn = (request: TxnRequest, call: Call<TxnResponse>): void => {
    const transaction = checked(request);
    if (earlierRangesIn([...request.success, ...request.failure]).length === 0)
      return transact(request, transaction, call, txnResponse);
    read(backend, call, (view) => {
      // A branch with a revision that cannot be read does nothing, and is an error only if it is taken.
      const [ifHeld, otherwise] = [request.success, request.failure].map((ops) =>
        checkEarlier(ops, view, call),
      );
      const safe = { ...transaction, ...(ifHeld && { ifHeld: [] }), ...(otherwise && { otherwise: [] }) };
      // Permissions and alarms apply to both branches as they were sent.
      const ops = [{ op: 'transaction', transaction } as const];
      ifAllowed(backend, { type: 'write', ops, isStep: true }, call, () => {
        if (ops.some((op) => store.alarms.refuses(op)))
          throw refusal(store.alarms.isCorrupt ? 'corrupt' : 'noSpace');
        transact(request, safe, call, txnResponse, (held) => (held ? ifHeld : otherwise));
      });
    });
  };

  /** Uses a read barrier if a request names an unknown lease, which another server may have just granted. */
  const withLeases = <Request, C extends Asked>(
    named: (request: Request) => Iterable<bigint>,
    answer: (request: Request, call: C) => void,
  ): ((request: Request, call: C) => void) =>
    guarded((request, call) => {
      const isKnown = [...named(request)].every((lease) => lease === 0n || leaseOf(store, lease) !== 0);
      if (isKnown) answer(request, call);
      // Only a user who is allowed to write learns that a lease does not exist.
      else
        read(backend, call, () =>
          ifAllowed(backend, { type: 'any', right: 'write' }, call, () => answer(request, call)),
        );
    });

  return {
    Range: guarded((request, call) => {
      // Reject an invalid request without contacting other servers.
      const selection = selectionOf(request);
      const { revision, serializable } = request;
      const answer = (view: ReadView): void => {
        const own = header();
        const scan = view.scan(selection.range, call.isStep === true ? { isStep: true } : undefined);
        const at = revision <= 0 ? store.version : stateAt(store, revision, [selection.range]);
        const key = onlyKeyOf(selection.range);
        if (key !== null) return call.answer(atOnce(rangeResponse(own, readKey(scan, key, selection, at))));
        const reader = new RangeReader(clock, paced, backend.service.memory);
        reader.answer(
          call,
          reader.select(scan, selection, at),
          (found) => rangeResponse(own, found),
          failing(call),
        );
      };
      const planned = (): string[] => {
        const key = onlyKeyOf(selection.range);
        return key === null || selection.what !== 'all' ? [] : [key];
      };
      read(
        backend,
        call,
        (view) => call.whenCapacity(() => attempt(call, () => answer(view))),
        serializable,
        planned,
      );
    }),

    RangeStream: (stream) =>
      new RangeStream(backend, stream, paced, new RangeReader(clock, paced, backend.service.memory)),

    Put: withLeases(
      ({ lease }) => [lease],
      (request, call) => {
        const put = putOf(request, store);
        const { key, value, lease, withPrevious } = put;
        if (value !== null && lease !== null && !withPrevious) {
          // The common case is the same write as in the other protocols.
          const op = { op: 'set', key, value, flags: 0, ttlMs: 0, when: 'always' } as const;
          return carryOut(lease === 0 ? op : { ...op, lease }, call, ({ version }) =>
            call.answer({ header: header(revisionOf(version)) }),
          );
        }
        transact(
          alone({ request_put: request }),
          { conditions: [], ifHeld: [put], otherwise: [] },
          call,
          putResponse,
        );
      },
    ),

    DeleteRange: guarded((request, call) => {
      const step = deleteOf(request);
      const key = onlyKeyOf(step.range);
      if (key !== null && !step.withPrevious) {
        return carryOut({ op: 'delete', key, version: 0 }, call, ({ status, version }) =>
          call.answer(
            status === 'deleted'
              ? { header: header(revisionOf(version)), deleted: 1 }
              : // A later write in the same log entry may have created the key.
                { header: header(revisionOf(store.revisions.lastWithout(key) ?? store.version)), deleted: 0 },
          ),
        );
      }
      transact(
        alone({ request_delete_range: request }),
        { conditions: [], ifHeld: [step], otherwise: [] },
        call,
        deleteResponse,
      );
    }),

    Txn: guarded((request, call) => {
      if (!fitsOpsLimit(request, store.settings.etcdTransactionOpsMax)) {
        call.principal.refused('etcdTransactionOpsMax', { command: 'transaction' });
        throw refusal('tooManyOps');
      }
      const mode = readModeOf(request);
      if (mode === null) withLeases(leasesIn, writeTxn)(request, call);
      else readTxn(request, call, mode === 'serializable');
    }),

    Compact({ revision }, call) {
      const compact = (): void => {
        if (store.alarms.isCorrupt) throw refusal('corrupt');
        const { oldest } = store.revisions;
        // A new store has its full history, so compacting at revision 0 or 1 is allowed and has no effect.
        if (oldest === 0 && (revision === 0 || revision === 1)) return call.answer({ header: header() });
        const version = stateAt(store, revision, []);
        if (versionOf(revision) === oldest) throw refusal('compacted');
        if (!backend.settings.etcdCompacts) return call.answer({ header: header() });
        service.submit(call.principal, { command: 'compact', version }, call.deadlineMs, (outcome) => {
          if (!outcome.ok) call.fail(outcome.error);
          else if (outcome.result.status === 'compacted') call.answer({ header: header() });
          else call.fail(refusal('notCapable'));
        });
      };
      const request = { type: 'admin', action: 'compact', isStep: true } as const;
      read(backend, call, () => ifAllowed(backend, request, call, compact));
    },
  };
}

/** A transaction with one operation. */
const alone = (op: RequestOp): TxnRequest => ({
  compare: [],
  success: [op],
  failure: [],
});

const guarded =
  <Request, C extends Asked>(answer: (request: Request, call: C) => void) =>
  (request: Request, call: C): void =>
    attempt(call, () => answer(request, call));
