import { assert } from '../../../base/assert.ts';
import type { Timer } from '../../../base/clock.ts';
import { invalid, KvraftError } from '../../../common/errors.ts';
import type { WriteOp, WriteResult, WriteTerms } from '../../service/kv-service.ts';
import { failureOf } from '../../../api/wire/op-failures.ts';
import type { HttpExchange } from './http-exchange.ts';
import { deadlineOf, errorOf, read, write, type HttpStore } from './http-store.ts';

export interface LockQuery {
  readonly key: string;
  readonly ttlMs: number;
  /** How long to wait for the lock. 0 fails at once if it is held. */
  readonly waitMs: number;
  /** A description of the holder, for people to read. */
  readonly value: Uint8Array;
}

/** The options for reading a lock before a write. Only the write is counted and audited. */
const BEFORE_WRITE = { right: 'write', action: 'lock', isStep: true } as const;

/** Responses give TTLs in seconds. */
const seconds = (ms: number): number => ms / 1_000;

/**
 * Leases, and locks compatible with the typed client: a lock is a key attached to a lease, and the key's
 * version is the fencing token (docs/adr/0005).
 */
export class HttpLocks {
  readonly #options: HttpStore;

  constructor(options: HttpStore) {
    this.#options = options;
  }

  grant(ttlMs: number, exchange: HttpExchange): void {
    this.grantLease(ttlMs, exchange, (lease) => exchange.answerJson({ lease, ttl: seconds(ttlMs) }));
  }

  /** Calls back with a new lease, or fails the request. */
  grantLease(ttlMs: number, exchange: HttpExchange, done: (lease: number) => void): void {
    const op = { op: 'lease-grant', ttlMs } as const;
    write(this.#options, exchange, [op], ([result]) => {
      const failure = failureOf(op, result);
      if (failure !== null) return exchange.fail(failure);
      assert(result.lease !== undefined, 'a granted lease has an id');
      done(result.lease);
    });
  }

  /** Renews or revokes a lease. */
  changeLease(op: 'lease-keep-alive' | 'lease-revoke', lease: number, exchange: HttpExchange): void {
    write(this.#options, exchange, [{ op, lease }], ([result]) => {
      if (result.status === 'ok') exchange.answer(204, {}, null);
      else exchange.fail(new KvraftError('LEASE_LOST', 'lease not found or expired'), 404);
    });
  }

  acquire(query: LockQuery, exchange: HttpExchange): void {
    const { keyBytesMax, valueBytesMax } = this.#options.settings;
    if (query.value.length > valueBytesMax)
      throw new KvraftError(
        'TOO_LARGE',
        `the value of the lock is too large: the limit is ${valueBytesMax} bytes`,
      );
    if (query.key === '' || query.key.length > keyBytesMax)
      throw invalid(`a lock name must have 1 to ${keyBytesMax} bytes`);
    new Acquiring(this, this.#options, query, exchange).begin();
  }

  keep(lock: string, token: number, exchange: HttpExchange): void {
    this.#ifHeld(lock, token, exchange, (lease) =>
      this.#change([{ op: 'lease-keep-alive', lease }], { fence: { lock, token } }, exchange),
    );
  }

  release(lock: string, token: number, exchange: HttpExchange): void {
    this.#ifHeld(lock, token, exchange, (lease) =>
      this.#change(
        [
          { op: 'delete', key: lock, version: token },
          { op: 'lease-revoke', lease },
        ],
        { fence: { lock, token } },
        exchange,
      ),
    );
  }

  #change(ops: readonly WriteOp[], terms: WriteTerms, exchange: HttpExchange): void {
    const answer = ([result]: readonly WriteResult[]): void =>
      result?.status === 'ok' || result?.status === 'deleted'
        ? exchange.answer(204, {}, null)
        : exchange.fail(lost());
    write(this.#options, exchange, ops, answer, terms);
  }

  /** Calls back with the lock's lease if the lock is held with this token, and fails the request otherwise. */
  #ifHeld(lock: string, token: number, exchange: HttpExchange, done: (lease: number) => void): void {
    read(this.#options, exchange, false, (view) => {
      const record = view.get(lock, BEFORE_WRITE);
      if (record?.version === token && record.lease !== 0) done(record.lease);
      else exchange.fail(lost());
    });
  }
}

const lost = (): KvraftError =>
  new KvraftError('LOCK_LOST', 'the lock is not held with this token: it has expired or was released');

/** One request to acquire a lock. It lasts until the client gets the lock, times out or disconnects. */
class Acquiring {
  readonly #locks: HttpLocks;
  readonly #options: HttpStore;
  readonly #query: LockQuery;
  readonly #exchange: HttpExchange;
  readonly #endMs: number;
  readonly #sinceMs: number;
  #cancelWait: (() => void) | null = null;
  #timer: Timer | null = null;

  constructor(locks: HttpLocks, options: HttpStore, query: LockQuery, exchange: HttpExchange) {
    this.#locks = locks;
    this.#options = options;
    this.#query = query;
    this.#exchange = exchange;
    this.#sinceMs = options.clock.monotonicMs();
    this.#endMs = this.#sinceMs + query.waitMs;
  }

  begin(): void {
    this.#exchange.whenOver(
      () => this.#stopWaiting(),
      () => this.#fail(new KvraftError('STOPPED', 'the server is shutting down', { retryable: true })),
    );
    this.#look(true);
  }

  /** A waiter needs no lease yet. If a stale read wrongly shows the lock as held, the waiter is woken soon. */
  #look(isStale: boolean): void {
    read(this.#options, this.#exchange, isStale, (view) => {
      if (view.metadata(this.#query.key) === undefined) this.#grant();
      // A client that does not wait is refused only behind a read barrier, because this server may be lagging.
      else if (isStale && this.#query.waitMs === 0) this.#look(false);
      else this.#wait();
    });
  }

  #grant(): void {
    this.#locks.grantLease(this.#query.ttlMs, this.#exchange, (lease) => this.#take(lease));
  }

  /** Creates the lock key if it does not exist. */
  #take(lease: number): void {
    const { key, value, ttlMs } = this.#query;
    const op = { op: 'set', key, value, flags: 0, ttlMs: 0, when: 'absent', lease } as const;
    const { service } = this.#options;
    const { principal } = this.#exchange;
    service.write(
      [op],
      deadlineOf(this.#options),
      (outcome) => {
        const refusal = errorOf(outcome);
        const [result] = outcome.ok ? outcome.results : [];
        const isTaken = refusal === undefined && result?.status === 'ok';
        if (isTaken && !this.#exchange.isOver) {
          return this.#exchange.answerJson({ token: result.version, lease, ttl: seconds(ttlMs) });
        }
        // The client is gone or did not get the lock, so revoke the lease. If that fails, the lease expires.
        service.write([{ op: 'lease-revoke', lease }], deadlineOf(this.#options), () => undefined, principal);
        if (refusal !== undefined) this.#exchange.fail(refusal);
        else if (result?.status === 'exists') this.#wait();
        else if (result?.status === 'lease-not-found') this.#grant();
        else if (result !== undefined) this.#fail(failureOf(op, result) ?? lost());
      },
      principal,
    );
  }

  /** Waits until the lock key is deleted and earlier waiters have had their turn. */
  #wait(): void {
    const { service, clock } = this.#options;
    const { principal } = this.#exchange;
    const leftMs = this.#endMs - clock.monotonicMs();
    if (this.#exchange.isOver) return;
    if (leftMs <= 0) return this.#fail(held());
    this.#exchange.takesLong();
    this.#timer = clock.setTimer(leftMs, () => principal.guard.run(() => this.#fail(held())));
    const request = {
      principal,
      key: this.#query.key,
      access: BEFORE_WRITE,
      sinceMs: this.#sinceMs,
      deadlineMs: this.#endMs,
    };
    const ignoreLeader = service.leader.onLost(principal.guard, (error) => this.#fail(error));
    const leaveQueue = service.watch.waitForLock(request, (refusal) => {
      this.#stopWaiting();
      if (refusal !== null) this.#fail(refusal);
      else if (!this.#exchange.isOver) this.#grant();
    });
    this.#cancelWait = () => {
      ignoreLeader();
      leaveQueue();
    };
  }

  #stopWaiting(): void {
    this.#timer?.cancel();
    this.#cancelWait?.();
  }

  #fail(error: KvraftError): void {
    this.#stopWaiting();
    if (!this.#exchange.isOver) this.#exchange.fail(error, error.code === 'TIMEOUT' ? 409 : undefined);
  }
}

const held = (): KvraftError =>
  new KvraftError('TIMEOUT', 'timed out waiting for the lock', { retryable: true });
