import { KvraftError } from '../../../base/errors.ts';
import { prefixEnd } from '../../../kv/range.ts';
import { oneKey, type KeyRange } from '../../../kv/transactions/transaction.ts';
import type { Answers, Call } from '../calls.ts';
import type { EtcdBackend } from '../etcd-backend.ts';
import { EtcdError } from '../etcd-error.ts';
import { bytesOf, textOf } from '../kv/key-ranges.ts';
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
import { type Asked, failure, filled, within, write } from './calling.ts';

export type Kv = Draft<ValueOf<typeof KeyValue>>;
type RangeOptions = Partial<ValueOf<typeof RangeRequest>>;

/** A client that wants a lock or campaigns in an election. */
export interface Candidate {
  /** The name of the lock or election. */
  readonly name: string;
  /** If 0, the candidate gets a new one-minute lease. */
  readonly lease: bigint;
  readonly value: Uint8Array;
}

/** The key that represents a candidate under the name. */
export interface CandidateKey {
  readonly key: string;
  readonly lease: bigint;
  /** The revision that created the key. */
  readonly revision: number;
}

/** A call that can wait indefinitely for other holders. */
type Waiting = Asked & Pick<Call<never>, 'onAbandoned'>;

const OWN_LEASE_MS = 60_000;

/** The range of keys under a name. */
const below = (name: string): RangeOptions => ({
  key: bytesOf(`${name}/`),
  range_end: bytesOf(prefixEnd(`${name}/`) ?? '\0'),
});

/**
 * Locks and elections, built from the same transactions as in etcd's client library so that the two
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
   * Calls back when the candidate is first in line. If the call is abandoned before that, the candidate is withdrawn.
   */
  enter(candidate: Candidate, call: Waiting, done: (candidateKey: CandidateKey) => void): void {
    if (candidate.lease !== 0n) return this.#enter(candidate, call, done);
    const op = { op: 'lease-grant', ttlMs: OWN_LEASE_MS } as const;
    write(this.#backend, op, call, (result) => {
      if (result.lease === undefined) call.fail(failure(op, result));
      else this.#enter({ ...candidate, lease: BigInt(result.lease) }, call, done);
    });
  }

  /** Changes the value of a candidate's key. Calls back with false if the key was deleted or recreated. */
  proclaim(
    { key, lease, revision }: CandidateKey,
    value: Uint8Array,
    call: Asked,
    done: (isDone: boolean) => void,
  ): void {
    const put = filled(PutRequest, { key: bytesOf(key), value, lease });
    this.#ifSame(key, revision, { request_put: put }, call, done);
  }

  /** Withdraws a candidate, if it still exists, and calls back. */
  resign({ key, revision }: Omit<CandidateKey, 'lease'>, call: Asked, done: () => void): void {
    const removal = filled(DeleteRangeRequest, { key: bytesOf(key) });
    this.#ifSame(key, revision, { request_delete_range: removal }, call, done);
  }

  /** Calls back with the oldest key under the name, if any. With `isLocal`, the read is served from the local state. */
  first(name: string, isLocal: boolean, call: Asked, done: (first: Kv | undefined) => void): void {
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

  #enter({ name, lease, value }: Candidate, call: Waiting, done: (candidateKey: CandidateKey) => void): void {
    const key = `${name}/${lease.toString(16)}`;
    const own = { key: bytesOf(key) };
    const request = {
      compare: [filled(Compare, { ...own, target: 'CREATE', result: 'EQUAL' })],
      success: [{ request_put: filled(PutRequest, { ...own, value, lease }) }],
      failure: [{ request_range: filled(RangeRequest, own) }],
    };
    const take = ({ succeeded, responses = [], header }: Draft<TxnResponse>): void => {
      if (succeeded === true)
        return this.#wait(name, { key, lease, revision: header?.revision ?? 0 }, call, done);
      // The candidate's key exists from an earlier call.
      const [known] = responses[0]?.response_range?.kvs ?? [];
      const candidateKey = { key, lease, revision: known?.create_revision ?? 0 };
      if (textOf(known?.value ?? value) === textOf(value)) this.#wait(name, candidateKey, call, done);
      else this.proclaim(candidateKey, value, call, () => this.#wait(name, candidateKey, call, done));
    };
    this.#kv.Txn(request, within<TxnResponse>(this.#backend, call, take));
  }

  #wait(
    name: string,
    candidateKey: CandidateKey,
    call: Waiting,
    done: (candidateKey: CandidateKey) => void,
  ): void {
    let isOver = false;
    let stopWaiting = (): void => undefined;
    const { principal, deadlineMs } = call;
    const leave = (): void => {
      isOver = true;
      stopWaiting();
      this.resign(candidateKey, { principal, deadlineMs, fail: () => undefined }, () => undefined);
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
    const before = { ...below(name), ...order, max_create_revision: candidateKey.revision - 1 };
    const own = { key: bytesOf(candidateKey.key), serializable: true };
    const look = (): void => {
      const { version } = this.#backend.service.store;
      this.#range(before, asked, (last) => {
        if (isOver) return;
        if (last?.key === undefined) this.#range(own, asked, enter);
        else stopWaiting = this.onceChanged(oneKey(textOf(last.key)), version, asked, look);
      });
    };
    const enter = (own: Kv | undefined): void => {
      if (isOver) return;
      isOver = true;
      call.onAbandoned = () => undefined;
      if (own?.create_revision === candidateKey.revision) done(candidateKey);
      else call.fail(new EtcdError('unknown', 'mutex: session is expired'));
    };
    look();
  }

  /** Calls back with the first key, if there is one. */
  #range(options: RangeOptions, call: Asked, done: (first: Kv | undefined) => void): void {
    const request = filled(RangeRequest, options);
    this.#kv.Range(
      request,
      within(this.#backend, call, ({ kvs = [] }) => done(kvs[0])),
    );
  }

  /** Executes `op` if the key is still the one created at `revision`. */
  #ifSame(key: string, revision: number, op: RequestOp, call: Asked, done: (isDone: boolean) => void): void {
    const isSame = { target: 'CREATE', result: 'EQUAL', create_revision: revision } as const;
    const request = {
      compare: [filled(Compare, { ...isSame, key: bytesOf(key) })],
      success: [op],
      failure: [],
    };
    this.#kv.Txn(
      request,
      within(this.#backend, call, ({ succeeded = false }) => done(succeeded)),
    );
  }
}
