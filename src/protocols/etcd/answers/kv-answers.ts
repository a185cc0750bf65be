import { KvraftError } from '../../../base/errors.ts';
import { limits } from '../../../base/limits.ts';
import { encodeCommand } from '../../../kv/commands.ts';
import type { OpStatus } from '../../../kv/replies.ts';
import {
  onlyKeyOf,
  type FoundKey,
  type Selection,
  type Transaction,
  type TransactionResult,
} from '../../../kv/transactions/transaction.ts';
import type { WriteOp, WriteResult } from '../../../service/kv-service.ts';
import { RangeCounts } from '../../../service/range-counts.ts';
import type { Answers, Call } from '../calls.ts';
import { revisionOf, versionOf, type EtcdBackend } from '../etcd-backend.ts';
import { EtcdError, refusal } from '../etcd-error.ts';
import { checkKeys, checkSize } from '../kv/check-transaction.ts';
import { bytesOf, earlierRangesIn, kept, type EarlierRanges } from '../kv/earlier-ranges.ts';
import { keyValueOf, wholeVersion } from '../kv/key-values.ts';
import { leaseOf } from '../kv/lease-ids.ts';
import { RangeReader, type Found } from '../kv/range-reader.ts';
import { deleteOf, leasesIn, putOf, selectionOf, transactionOf, txnResponse } from '../kv/transactions.ts';
import type { ValueOf } from '../wire/message.ts';
import type { RangeRequest, RangeResponse, TxnRequest } from '../wire/messages/kv.ts';
import { write, type Asked } from './calling.ts';

/** What etcd says where an operation could not be done. */
const refusals: Partial<Record<OpStatus, Parameters<typeof refusal>[0]>> = {
  'lease-not-found': 'leaseNotFound',
  'too-large': 'requestTooLarge',
  'quota-exceeded': 'noSpace',
};

/** Reads and writes of keys. */
export function kvAnswers(backend: EtcdBackend): Required<Answers<'etcdserverpb.KV'>> {
  const { reads, service, header, machine, clock } = backend;
  const counts = new RangeCounts(reads);
  const tell = (found: FoundKey): ReturnType<typeof keyValueOf> => keyValueOf(found, machine);

  const carryOut = (op: WriteOp, call: Asked, done: (result: WriteResult) => void): void =>
    write(backend, op, call, (result) => {
      const { status } = result;
      // Others of its batch were answered with so much that there was no room.
      if (status === 'reply-too-large') return carryOut(op, call, done);
      const name = refusals[status];
      if (name === undefined) done(result);
      else call.fail(refusal(name));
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

  const versionAt = (revision: number): number => {
    const { version, oldestVersion } = reads;
    if (revision <= 0) return version;
    const wanted = versionOf(revision);
    if (wanted > version) throw refusal('futureRevision');
    const at = wholeVersion(reads, wanted);
    if (at < oldestVersion && at !== version) throw refusal('compacted');
    return at;
  };

  const readRange = (
    selection: Selection,
    revision: number,
    call: Call<ValueOf<typeof RangeResponse>>,
  ): void => {
    const refused = call.principal.refusalOfRange('read', selection.range);
    if (refused !== null) return call.fail(refused);
    const own = header();
    new RangeReader({ reads, clock, counts }, selection, versionAt(revision)).read(
      ({ found, isMore, count }) => call.answer({ header: own, kvs: found.map(tell), more: isMore, count }),
      (error) =>
        attempt(call, () => {
          throw error;
        }),
    );
  };

  /** Reads what a transaction wants of earlier revisions; what it cannot have refuses all of it. */
  const readEarlier = (request: TxnRequest, call: Asked, done: (earlier: EarlierRanges) => void): void => {
    const ranges = [...earlierRangesIn(request)];
    const earlier = new Map<ValueOf<typeof RangeRequest>, Found>();
    let bytesLeft: number = limits.sessionReplyBytesMax;
    const next = (): void => {
      const range = ranges.pop();
      if (range === undefined) return done(earlier);
      const selection = selectionOf(range);
      const refused = call.principal.refusalOfRange('read', selection.range);
      if (refused !== null) throw refused;
      new RangeReader({ reads, clock, counts }, selection, versionAt(range.revision)).read(
        (found) =>
          attempt(call, () => {
            bytesLeft -= bytesOf(found);
            if (bytesLeft < 0) throw refusal('requestTooLarge');
            earlier.set(range, kept(found));
            next();
          }),
        (error) =>
          attempt(call, () => {
            throw error;
          }),
      );
    };
    if (ranges.length === 0) return done(earlier);
    service.readBarrier(call.deadlineMs, (outcome) => {
      if (outcome.ok) attempt(call, next);
      else call.fail(outcome.error);
    });
  };

  /** Another server may have granted a lease that this one has not heard of. */
  const withLeases = <Request, C extends Asked>(
    named: (request: Request) => Iterable<bigint>,
    answer: (request: Request, call: C) => void,
  ): ((request: Request, call: C) => void) =>
    guarded((request, call) => {
      const isKnown = [...named(request)].every((lease) => lease === 0n || leaseOf(machine, lease) !== 0);
      if (isKnown) return answer(request, call);
      service.readBarrier(call.deadlineMs, (outcome) => {
        if (outcome.ok) attempt(call, () => answer(request, call));
        else call.fail(outcome.error);
      });
    });

  return {
    Range: guarded((request, call) => {
      // What is wrong in itself is refused without the others.
      const selection = selectionOf(request);
      const { revision, serializable } = request;
      const read = (): void =>
        call.whenCapacity(() => attempt(call, () => readRange(selection, revision, call)));
      if (serializable) return read();
      service.readBarrier(call.deadlineMs, (outcome) => {
        if (outcome.ok) read();
        else call.fail(outcome.error);
      });
    }),

    Put: withLeases(
      ({ lease }) => [lease],
      (request, call) => {
        const put = putOf(request, machine);
        const { key, value, lease, withPrevious } = put;
        if (value !== null && lease !== null && !withPrevious) {
          // Most of them: the same as a write by any other protocol.
          const op = { op: 'set', key, value, flags: 0, ttlMs: 0, when: 'always' } as const;
          return carryOut(lease === 0 ? op : { ...op, lease }, call, ({ version }) =>
            call.answer({ header: header(revisionOf(version)) }),
          );
        }
        transact({ conditions: [], ifHeld: [put], otherwise: [] }, call, ({ results: [result] }, version) => {
          const previous = result?.step === 'put' ? result.previous : null;
          const own = header(revisionOf(version));
          call.answer(previous === null ? { header: own } : { header: own, prev_kv: tell(previous) });
        });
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
              : { header: header(), deleted: 0 },
          ),
        );
      }
      transact({ conditions: [], ifHeld: [step], otherwise: [] }, call, ({ results: [result] }, version) => {
        if (result?.step !== 'delete') return;
        const { deleted, previous } = result;
        call.answer({ header: header(revisionOf(version)), deleted, prev_kvs: previous.map(tell) });
      });
    }),

    Txn: withLeases(leasesIn, (request, call) => {
      checkSize(request);
      const transaction = transactionOf(request, machine);
      checkKeys(transaction);
      readEarlier(request, call, (earlier) =>
        transact(transaction, call, (result, version) =>
          call.answer({
            header: header(revisionOf(version)),
            ...txnResponse(request, result, { version, names: machine, earlier }),
          }),
        ),
      );
    }),

    Compact: guarded(({ revision }, call) => {
      const compact = (): void => {
        const refused = call.principal.refusalOfAny('write');
        if (refused !== null) throw refused;
        const version = versionOf(revision);
        const { oldestVersion } = reads;
        if (version > reads.version) throw refusal('futureRevision');
        // All of a new store is known: to ask for its first revision is to ask for nothing.
        if (version < oldestVersion || (version === oldestVersion && version > 1)) throw refusal('compacted');
        if (!backend.compacts) return call.answer({ header: header() });
        const access = machine.access.version;
        const command = encodeCommand({ command: 'compact', version, ...(access > 0 && { access }) });
        backend.propose(command, call.deadlineMs, (outcome) => {
          if (!outcome.ok) call.fail(outcome.error);
          else if (outcome.result.status === 'access-changed') attempt(call, compact);
          else call.answer({ header: header() });
        });
      };
      service.readBarrier(call.deadlineMs, (outcome) => {
        if (outcome.ok) attempt(call, compact);
        else call.fail(outcome.error);
      });
    }),
  };
}

/** What cannot be done is thrown, and is the answer. */
function attempt(call: Asked, action: () => void): void {
  try {
    action();
  } catch (error) {
    if (!(error instanceof EtcdError || error instanceof KvraftError)) throw error;
    call.fail(error);
  }
}

const guarded =
  <Request, C extends Asked>(answer: (request: Request, call: C) => void) =>
  (request: Request, call: C): void =>
    attempt(call, () => answer(request, call));
