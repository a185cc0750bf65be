import { limits } from '../../../base/limits.ts';
import {
  onlyKeyOf,
  type FoundKey,
  type Selection,
  type Transaction,
  type TransactionResult,
} from '../../../kv/transactions/transaction.ts';
import type { ReadView, WriteOp, WriteResult } from '../../../service/kv-service.ts';
import type { Answers } from '../calls.ts';
import { revisionOf, versionOf, type EtcdBackend } from '../etcd-backend.ts';
import { EtcdError, refusal } from '../etcd-error.ts';
import { checkKeys, checkSize } from '../kv/check-transaction.ts';
import { bytesOf, earlierRangesIn, kept, type EarlierRanges } from '../kv/earlier-ranges.ts';
import { keyValueOf, leaseOf } from '../kv/key-values.ts';
import { RangeReader, type Found } from '../kv/range-reader.ts';
import { deleteOf, leasesIn, putOf, selectionOf, transactionOf, txnResponse } from '../kv/transactions.ts';
import type { ValueOf } from '../wire/message.ts';
import type { RangeRequest, TxnRequest } from '../wire/messages/kv.ts';
import { attempt, failure, ifAllowed, read, write, type Asked } from './calling.ts';

/** Implements etcd's KV service. */
export function kvAnswers(backend: EtcdBackend): Required<Answers<'etcdserverpb.KV'>> {
  const { service, header, clock } = backend;
  const { store } = service;
  const toKeyValue = (found: FoundKey): ReturnType<typeof keyValueOf> => keyValueOf(found, store);

  const carryOut = (op: WriteOp, call: Asked, done: (result: WriteResult) => void): void =>
    write(backend, op, call, (result) => {
      const { status } = result;
      // Other operations in the batch used up the reply size limit, so retry.
      if (status === 'reply-too-large') return carryOut(op, call, done);
      const isRejected = op.op === 'transaction' && status === 'not-applied';
      const isAbsent = op.op !== 'set' && status === 'not-found';
      if (status === 'ok' || status === 'deleted' || isAbsent || isRejected) done(result);
      else call.fail(failure(op, result));
    });

  const transact = (
    transaction: Transaction,
    call: Asked,
    done: (result: TransactionResult, version: number) => void,
  ): void => {
    carryOut({ op: 'transaction', transaction }, call, ({ status, version, outcome }) => {
      if (outcome !== undefined) done(outcome, version);
      else if (status === 'not-found') call.fail(refusal('keyNotFound'));
      else call.fail(new EtcdError('invalidArgument', `the cluster rejected the transaction: ${status}`));
    });
  };

  const versionAt = (revision: number, view: ReadView): number => {
    const { version, oldestVersion } = store;
    if (revision <= 0) return version;
    const wanted = versionOf(revision);
    if (wanted > version) throw refusal('futureRevision');
    const at = view.wholeVersion(wanted);
    if (at < oldestVersion && at !== version) throw refusal('compacted');
    return at;
  };

  const readRange = (
    view: ReadView,
    selection: Selection,
    revision: number,
    call: Asked,
    done: (found: Found) => void,
  ): void => {
    const scan = view.scan(selection.range, call.isStep === true ? { isStep: true } : undefined);
    new RangeReader(scan, clock, selection, versionAt(revision, view)).read(
      call.principal.guard,
      done,
      (error) =>
        attempt(call, () => {
          throw error;
        }),
    );
  };

  /**
   * Reads the ranges that a transaction requests at earlier revisions. If one is unavailable, the whole
   * transaction fails.
   */
  const readEarlier = (request: TxnRequest, call: Asked, done: (earlier: EarlierRanges) => void): void => {
    const ranges = [...earlierRangesIn(request)];
    const earlier = new Map<ValueOf<typeof RangeRequest>, Found>();
    let bytesLeft: number = limits.sessionReplyBytesMax;
    const next = (view: ReadView): void => {
      const range = ranges.pop();
      if (range === undefined) return done(earlier);
      readRange(view, selectionOf(range), range.revision, call, (found) =>
        attempt(call, () => {
          bytesLeft -= bytesOf(found);
          if (bytesLeft < 0) throw refusal('requestTooLarge');
          earlier.set(range, kept(found));
          next(view);
        }),
      );
    };
    if (ranges.length === 0) done(earlier);
    else read(backend, call, next);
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
        readRange(view, selection, revision, call, ({ found, isMore, count }) =>
          call.answer({ header: own, kvs: found.map(toKeyValue), more: isMore, count }),
        );
      };
      read(backend, call, (view) => call.whenCapacity(() => attempt(call, () => answer(view))), serializable);
    }),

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
        transact({ conditions: [], ifHeld: [put], otherwise: [] }, call, ({ results: [result] }, version) => {
          const previous = result?.step === 'put' ? result.previous : null;
          const own = header(revisionOf(version));
          call.answer(previous === null ? { header: own } : { header: own, prev_kv: toKeyValue(previous) });
        });
      },
    ),

    DeleteRange: guarded((request, call) => {
      const step = deleteOf(request, store);
      const key = onlyKeyOf(step.range);
      if (key !== null && !step.withPrevious) {
        return carryOut({ op: 'delete', key, version: 0 }, call, ({ status, version }) =>
          call.answer(
            status === 'deleted'
              ? { header: header(revisionOf(version)), deleted: 1 }
              : { header: header(), deleted: 0 },
          ),
        );
      }
      transact({ conditions: [], ifHeld: [step], otherwise: [] }, call, ({ results: [result] }, version) => {
        if (result?.step !== 'delete') return;
        const { deleted, previous } = result;
        call.answer({ header: header(revisionOf(version)), deleted, prev_kvs: previous.map(toKeyValue) });
      });
    }),

    Txn: withLeases(leasesIn, (request, call) => {
      checkSize(request);
      const transaction = transactionOf(request, store);
      checkKeys(transaction);
      readEarlier(request, call, (earlier) =>
        transact(transaction, call, (result, version) =>
          call.answer({
            header: header(revisionOf(version)),
            ...txnResponse(request, result, { version, names: store, earlier }),
          }),
        ),
      );
    }),

    Compact({ revision }, call) {
      const compact = (): void => {
        const version = versionOf(revision);
        const { oldestVersion } = store;
        if (version > store.version) throw refusal('futureRevision');
        // A new store has its full history, so compacting at its first revision is allowed and has no effect.
        if (version < oldestVersion || (version === oldestVersion && version > 1)) throw refusal('compacted');
        if (!backend.compacts) return call.answer({ header: header() });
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

const guarded =
  <Request, C extends Asked>(answer: (request: Request, call: C) => void) =>
  (request: Request, call: C): void =>
    attempt(call, () => answer(request, call));
