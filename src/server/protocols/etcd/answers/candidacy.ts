import { bytesOf, textOf } from '../../../../base/byte-strings.ts';
import { KvraftError } from '../../../../common/errors.ts';
import { prefixEnd, oneKey, rangeOf, type KeyRange } from '../../../../api/transaction.ts';
import type { Answers, Call } from '../calls.ts';
import type { EtcdBackend } from '../etcd-backend.ts';
import { EtcdError } from '../etcd-error.ts';
import type { Draft, ValueOf } from '../wire/message.ts';
import type { KeyValue } from '../wire/messages/header.ts';
import {
  Compare,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  type RequestOp,
  type TxnResponse,
} from '../wire/messages/kv.ts';
import { type Asked, failure, filled, ifAllowed, within, write } from './calling.ts';

export type Kv = Draft<ValueOf<typeof KeyValue>>;
type RangeOptions = Partial<ValueOf<typeof RangeRequest>>;

/** A client that wants a lock or campaigns in an election. */
export interface Candidate {
  /** The name of the lock or election. */
  readonly name: string;
  /** If 0, the candidate gets a new one-minute lease. */
  readonly lease: bigint;
  /** Null for a lock, which leaves the value of an existing key alone. */
  readonly value: Uint8Array | null;
}

/** The key that represents a candidate under the name. */
export interface CandidateKey {
  readonly key: string;
  readonly lease: bigint;
  /** The revision that created the key. */
  readonly revision: number;
}

/** A candidate's key as one call has written it. */
interface Entry extends CandidateKey {
  readonly name: string;
  /** The revision of this call's write. It is above `revision` if the key existed before. */
  readonly writtenAt: number;
}

/** A call that can wait indefinitely for other holders. */
type Waiting = Asked & Pick<Call<never>, 'onAbandoned'>;

type Entered = (candidateKey: CandidateKey, revision: number) => void;
type TxnDone = (response: Draft<TxnResponse>) => void;
/** Receives the first key of a range, if there is one, and the revision at which it was read. */
type RangeDone = (first: Kv | undefined, revision: number | undefined) => void;

const OWN_LEASE_MS = 60_000;
/** Clients often give up during an outage, so a withdrawal is repeated for at least a minute. */
const WITHDRAWAL_PAUSE_MS = 500;
const WITHDRAWALS_MAX = 120;

/** The range of keys under a name. */
const below = (name: string): { key: Uint8Array; range_end: Uint8Array } => ({
  key: bytesOf(`${name}/`),
  range_end: bytesOf(prefixEnd(`${name}/`) ?? '\0'),
});

/**
 * Locks and elections, built from the same keys as in etcd's client library so that the two
 * interoperate. A candidate writes a key under the name, named after its lease, and wins once no other key
 * there is older. Each candidate watches only its predecessor's key, so a release wakes no others.
 */
export class Candidacy {
  readonly #kv: Required<Answers<'etcdserverpb.KV'>>;
  readonly #backend: EtcdBackend;

  constructor(kv: Required<Answers<'etcdserverpb.KV'>>, backend: EtcdBackend) {
    this.#kv = kv;
    this.#backend = backend;
  }

  /**
   * Calls back when the candidate is first in line, also with the revision at which it entered. If the call is abandoned before that,
   * the candidate is withdrawn.
   */
  enter(candidate: Candidate, call: Waiting, done: Entered): void {
    let isAbandoned = false;
    call.onAbandoned = () => (isAbandoned = true);
    const entered = (entry: Entry): void => {
      if (isAbandoned) this.#withdraw(entry, call.principal);
      else this.#wait(entry, call, () => done(entry, entry.writtenAt));
    };
    // A candidate that cannot read the others is denied before it writes its key.
    const others = { type: 'range', range: rangeOf(`${candidate.name}/`), isStep: true } as const;
    ifAllowed(this.#backend, others, call, () =>
      this.#withLease(candidate.lease, call, (lease) => this.#enter({ ...candidate, lease }, call, entered)),
    );
  }

  /** Changes the value of a candidate's key. The transaction fails if the key was deleted or recreated. */
  proclaim({ key, lease, revision }: CandidateKey, value: Uint8Array, call: Asked, done: TxnDone): void {
    this.#withLease(lease, call, (lease) => {
      const put = filled(PutRequest, { key: bytesOf(key), value, lease });
      this.#ifSame(key, revision, { request_put: put }, call, done);
    });
  }

  /** Withdraws a candidate, if it still exists, and calls back. */
  resign({ key, revision }: Omit<CandidateKey, 'lease'>, call: Asked, done: TxnDone): void {
    const removal = filled(DeleteRangeRequest, { key: bytesOf(key) });
    this.#ifSame(key, revision, { request_delete_range: removal }, call, done);
  }

  /** Calls back with the oldest key under the name, if any. With `isLocal`, the read is served from the local state. */
  first(name: string, isLocal: boolean, call: Asked, done: RangeDone): void {
    const order = { sort_target: 'CREATE', sort_order: 'ASCEND', limit: 1 } as const;
    this.#range({ ...below(name), ...order, serializable: isLocal }, call, done);
  }

  /** Calls back once when the range has changed after a version, or fails the call. Returns a function that cancels the wait. */
  onceChanged(range: KeyRange, version: number, call: Asked, changed: () => void): () => void {
    const watch = this.#backend.service.watch.onNextChange(call.principal, range, version + 1, changed);
    if (!(watch instanceof KvraftError)) return () => watch.close();
    call.fail(watch);
    return () => undefined;
  }

  /** Grants a lease in place of 0, so that no key outlives its client indefinitely. */
  #withLease(lease: bigint, call: Asked, done: (lease: bigint) => void): void {
    if (lease !== 0n) return done(lease);
    const op = { op: 'lease-grant', ttlMs: OWN_LEASE_MS } as const;
    write(this.#backend, op, call, (result) => {
      if (result.lease === undefined) call.fail(failure(op, result));
      else done(BigInt(result.lease));
    });
  }

  /** Creates the candidate's key. An existing key keeps its place in line, and is written again so that `#withdraw` notices this call. */
  #enter({ name, lease, value }: Candidate, call: Asked, done: (entry: Entry) => void): void {
    const key = `${name}/${lease.toString(16)}`;
    const own = { key: bytesOf(key) };
    const put = filled(PutRequest, { ...own, lease, ...(value !== null && { value }) });
    const rewrite =
      value === null ? filled(PutRequest, { ...own, ignore_value: true, ignore_lease: true }) : put;
    const request = {
      compare: [filled(Compare, { ...own, target: 'CREATE', result: 'EQUAL' })],
      success: [{ request_put: put }],
      failure: [{ request_range: filled(RangeRequest, own) }, { request_put: rewrite }],
    };
    const take = ({ responses = [], header }: Draft<TxnResponse>): void => {
      const writtenAt = header?.revision ?? 0;
      const [existing] = responses[0]?.response_range?.kvs ?? [];
      done({ name, key, lease, revision: existing?.create_revision ?? writtenAt, writtenAt });
    };
    this.#kv.Txn(request, within<TxnResponse>(this.#backend, call, take));
  }

  /**
   * Deletes the key of a call that has not won, unless another call may have won with it. The client may be retrying with the same
   * lease on another server, and the writes of the two calls can be applied in any order. So the key stays if a later call has
   * written it, or if it is first in line and an earlier call created it.
   */
  #withdraw(entry: Entry, principal: Asked['principal'], attempts = WITHDRAWALS_MAX): void {
    const { name, revision, writtenAt } = entry;
    const key = bytesOf(entry.key);
    const removal = [{ request_delete_range: filled(DeleteRangeRequest, { key }) }];
    const isFirst = filled(Compare, {
      ...below(name),
      ...{ target: 'CREATE', result: 'GREATER', create_revision: revision - 1 },
    });
    const unlessFirst = [{ request_txn: { compare: [isFirst], success: [], failure: removal } }];
    const request = {
      compare: [filled(Compare, { key, target: 'MOD', result: 'EQUAL', mod_revision: writtenAt })],
      success: revision === writtenAt ? removal : unlessFirst,
      failure: [],
    };
    const fail: Asked['fail'] = (error) => {
      if (!(error instanceof KvraftError) || !error.retryable || error.code === 'STOPPED' || attempts === 1)
        return;
      this.#backend.clock.setTimer(WITHDRAWAL_PAUSE_MS, () =>
        principal.guard.run(() => this.#withdraw(entry, principal, attempts - 1)),
      );
    };
    this.#kv.Txn(
      request,
      within<TxnResponse>(this.#backend, { principal, fail }, () => undefined),
    );
  }

  #wait(entry: Entry, call: Waiting, done: () => void): void {
    let isOver = false;
    let stopWaiting = (): void => undefined;
    const { principal, deadlineMs } = call;
    const leave = (): void => {
      if (isOver) return;
      isOver = true;
      stopWaiting();
      this.#withdraw(entry, principal);
    };
    call.onAbandoned = leave;
    const asked: Asked = {
      ...{ principal, deadlineMs, isStep: true },
      fail(error) {
        leave();
        call.fail(error);
      },
    };
    const order = { sort_target: 'CREATE', sort_order: 'DESCEND', limit: 1, serializable: true } as const;
    const before = { ...below(entry.name), ...order, max_create_revision: entry.revision - 1 };
    const own = { key: bytesOf(entry.key), serializable: true };
    const look = (): void => {
      const { version } = this.#backend.service.store;
      this.#range(before, asked, (last) => {
        if (isOver) return;
        if (last?.key === undefined) this.#range(own, asked, enter);
        else {
          const key = typeof last.key === 'string' ? last.key : textOf(last.key);
          stopWaiting = this.onceChanged(oneKey(key), version, asked, look);
        }
      });
    };
    const enter = (own: Kv | undefined): void => {
      if (isOver) return;
      isOver = true;
      if (own?.create_revision === entry.revision) done();
      else call.fail(new EtcdError('unknown', 'mutex: session is expired'));
    };
    look();
  }

  #range(options: RangeOptions, call: Asked, done: RangeDone): void {
    const request = filled(RangeRequest, options);
    this.#kv.Range(
      request,
      within(this.#backend, call, ({ kvs = [], header }) => done(kvs[0], header?.revision)),
    );
  }

  /** Executes `op` if the key is still the one created at `revision`. */
  #ifSame(key: string, revision: number, op: RequestOp, call: Asked, done: TxnDone): void {
    const isSame = { target: 'CREATE', result: 'EQUAL', create_revision: revision } as const;
    const request = {
      compare: [filled(Compare, { ...isSame, key: bytesOf(key) })],
      success: [op],
      failure: [],
    };
    this.#kv.Txn(request, within<TxnResponse>(this.#backend, call, done));
  }
}
