import { KvraftError } from '../../base/errors.ts';
import { limits } from '../../base/limits.ts';
import type { When } from '../../kv/ops.ts';
import { etagOf, HttpConditions, NO_VERSION, type KeyState } from './http-conditions.ts';
import type { HttpExchange } from './http-exchange.ts';
import { fenceOf } from './http-fields.ts';
import { receiveOperation } from './http-operations.ts';
import type { ReadRecord, WriteOp, WriteResult } from '../../service/kv-service.ts';
import { deadlineOf, read, write, type HttpStore } from './http-store.ts';

/** The keys as resources: values as they are, versions as ETags, conditions as HTTP has them. */
export class HttpKeys {
  readonly #options: HttpStore;

  constructor(options: HttpStore) {
    this.#options = options;
  }

  get(key: string, isStale: boolean, exchange: HttpExchange): void {
    checkKey(key);
    read(this.#options, exchange, isStale, (view) => {
      const record = view.get(key);
      if (record === undefined) exchange.fail(new KvraftError('NOT_FOUND', 'there is no such key'));
      else if (exchange.hasCapacity(record.value.length)) answerRead(record, view.stampMs, exchange);
    });
  }

  /** Does what stands behind `op=`. */
  operate(key: string, exchange: HttpExchange): void {
    checkKey(key, this.#options.keyBytesMax);
    const { valueBytesMax } = this.#options;
    receiveOperation(key, exchange, valueBytesMax, (op) => this.#write([op], exchange));
  }

  put(key: string, life: { readonly ttlMs: number; readonly lease?: number }, exchange: HttpExchange): void {
    checkKey(key, this.#options.keyBytesMax);
    const put = { key, flags: 0, ...life };
    const conditions = HttpConditions.ofWrite(exchange.headers);
    if (!exchange.bringsWholeValue()) return;
    exchange.receive(this.#options.valueBytesMax, (value) => {
      const set = (when: When): WriteOp => ({ op: 'set', ...put, value, when });
      if (conditions.isEmpty) this.#write([{ op: 'check', key, version: null }, set('always')], exchange);
      else if (conditions.isPresence) this.#write([set('present')], exchange);
      else {
        this.#writeIf(conditions, exchange, (state) =>
          state === null ? set('absent') : { op: 'cas', ...put, value, version: state },
        );
      }
    });
  }

  delete(key: string, exchange: HttpExchange): void {
    checkKey(key);
    const conditions = HttpConditions.ofWrite(exchange.headers);
    if (conditions.isEmpty || conditions.isPresence)
      this.#write([{ op: 'delete', key, version: 0 }], exchange);
    else
      this.#writeIf(conditions, exchange, (state) => ({ op: 'delete', key, version: state ?? NO_VERSION }));
  }

  /** A write, perhaps behind a check whether the key is there. */
  #write(ops: readonly WriteOp[], exchange: HttpExchange): void {
    this.#execute(ops, deadlineOf(this.#options), exchange, (result, first) =>
      answerWrite(result, first !== result && first.status === 'ok', exchange),
    );
  }

  /**
   * Writes if the key is as the conditions want it. That is tried for the state that it most likely has; where it turns out to have
   * another one, in which they hold as well, for that one.
   */
  #writeIf(conditions: HttpConditions, exchange: HttpExchange, opFor: (state: KeyState) => WriteOp): void {
    const deadlineMs = deadlineOf(this.#options);
    const attempt = (state: KeyState): void =>
      this.#execute([opFor(state)], deadlineMs, exchange, (result) => {
        const actual = result.status === 'not-found' ? null : result.version;
        const isOther = conflicts.has(result.status) && actual !== state;
        if (isOther && conditions.hold(actual)) attempt(actual);
        else answerWrite(result, state === null, exchange);
      });
    attempt(conditions.likelyState);
  }

  #execute(
    ops: readonly WriteOp[],
    deadlineMs: number,
    exchange: HttpExchange,
    done: (result: WriteResult, first: WriteResult) => void,
  ): void {
    const fence = fenceOf(exchange.headers);
    const terms = fence === undefined ? undefined : { fence };
    write(this.#options, exchange, ops, ([first, result = first]) => done(result, first), terms, deadlineMs);
  }
}

/** Throws for what can be no key. One that is there may have come by a protocol that takes longer ones than this. */
export function checkKey(key: string, bytesMax: number = limits.keyBytesCeiling): void {
  if (key === '') {
    throw new KvraftError(
      'INVALID_ARGUMENT',
      'a key has at least one byte; /v1/keys without a slash lists keys',
    );
  }
  if (key.length > bytesMax)
    throw new KvraftError('TOO_LARGE', `a key of ${key.length} bytes, where ${bytesMax} are allowed`);
}

/** How a write ends that found the key in another state than it was for. */
const conflicts: ReadonlySet<WriteResult['status']> = new Set(['not-found', 'version-mismatch', 'exists']);

const valueHeaders = { 'Content-Type': 'application/octet-stream' };

const otherVersion = (version: number): KvraftError =>
  new KvraftError('VERSION_MISMATCH', `the key has version ${version}`, { version });

function answerRead(
  { value, version, expiresAtMs }: ReadRecord,
  stampMs: number,
  exchange: HttpExchange,
): void {
  const conditions = new HttpConditions(exchange.headers);
  if (!conditions.matches(version)) return exchange.fail(otherVersion(version));
  const headers = {
    ETag: etagOf(version),
    // Whoever keeps it asks each time whether it still holds.
    'Cache-Control': 'no-cache',
    ...(expiresAtMs === 0 ? {} : { 'Kvraft-Ttl': Math.max(1, Math.ceil((expiresAtMs - stampMs) / 1_000)) }),
  };
  if (conditions.isKnown(version)) return exchange.answer(304, headers, null);
  // The store's own bytes last no longer than this turn.
  exchange.answer(200, { ...headers, ...valueHeaders }, Buffer.from(value));
}

/** `isNew`: if it was done, it made the key. */
function answerWrite({ status, version, value }: WriteResult, isNew: boolean, exchange: HttpExchange): void {
  const headers = { ETag: etagOf(version) };
  switch (status) {
    case 'ok':
      if (value === undefined) return exchange.answer(isNew ? 201 : 204, headers, null);
      return exchange.answer(200, { ...headers, ...valueHeaders }, Buffer.from(value));
    case 'deleted':
      return exchange.answer(204, {}, null);
    case 'version-mismatch':
    case 'exists':
      return exchange.fail(otherVersion(version));
    case 'not-found': {
      const isConditional = exchange.headers['if-match'] !== undefined;
      return exchange.fail(
        new KvraftError(isConditional ? 'VERSION_MISMATCH' : 'NOT_FOUND', 'there is no such key'),
      );
    }
    case 'not-a-number':
      return exchange.fail(
        new KvraftError('NOT_A_NUMBER', 'the value is no whole number from 0 to 2^64 − 1'),
      );
    case 'quota-exceeded':
      return exchange.fail(
        new KvraftError('QUOTA_EXCEEDED', 'there is no more room under a quota that the key belongs to'),
      );
    case 'fenced':
      return exchange.fail(
        new KvraftError('FENCED', 'the lock is not held under this token: the key was left as it is'),
      );
    case 'lease-not-found':
      return exchange.fail(new KvraftError('LEASE_LOST', 'the lease has ended: the key was left as it is'));
    default:
      return exchange.fail(new KvraftError('INTERNAL', `the key was left as it is: ${status}`));
  }
}
