import { invalid, KvraftError } from '../../../common/errors.ts';
import { copyOfValue } from '../../../common/long-work.ts';
import { limits } from '../../../common/limits.ts';
import type { When } from '../../../api/ops.ts';
import { typeOfMarks } from '../../../api/type-marks.ts';
import { etagOf, HttpConditions, NO_VERSION, type KeyState } from './http-conditions.ts';
import type { HttpExchange } from './http-exchange.ts';
import { fenceOf } from './http-fields.ts';
import { receiveOperation } from './http-operations.ts';
import type { ReadRecord, ReadView, WriteOp, WriteResult } from '../../service/kv-service.ts';
import { deadlineOf, read, write, type HttpStore } from './http-store.ts';
import { Oversized } from '../../service/kv-service.ts';

/** Serves keys as HTTP resources, with raw values, versions as ETags, and standard conditional requests. */
export class HttpKeys {
  readonly #options: HttpStore;

  constructor(options: HttpStore) {
    this.#options = options;
  }

  get(
    key: string,
    { consistency: isStale, at }: { readonly consistency: boolean; readonly at: number | undefined },
    exchange: HttpExchange,
  ): void {
    checkKey(key);
    const answer = (view: ReadView): void => {
      const record = at === undefined ? view.get(key) : pastRecord(view, key, at);
      if (record === undefined) exchange.fail(new KvraftError('NOT_FOUND', 'key not found'));
      else if (exchange.hasCapacity(record.value.length)) answerRead(record, view.stampMs, exchange);
    };
    read(this.#options, exchange, isStale, answer, key);
  }

  /** Executes the operation named by the `op` query parameter. */
  operate(key: string, exchange: HttpExchange): void {
    checkKey(key, this.#options.settings.keyBytesMax);
    const { valueBytesMax } = this.#options.settings;
    receiveOperation(key, exchange, valueBytesMax, (op) => this.#write([op], exchange));
  }

  put(
    key: string,
    expiry: { readonly ttlMs: number; readonly lease?: number },
    exchange: HttpExchange,
  ): void {
    checkKey(key, this.#options.settings.keyBytesMax);
    const put = { key, flags: 0, ...expiry };
    const conditions = HttpConditions.ofWrite(exchange.headers);
    if (!exchange.bringsWholeValue()) return;
    exchange.receive(this.#options.settings.valueBytesMax, (value) => {
      const set = (when: When): WriteOp => ({ op: 'set', ...put, value, when });
      const check = { op: 'check', key, version: null } as const;
      if (conditions.isEmpty)
        this.#write(exchange.principal.can('read', key) ? [check, set('always')] : [set('always')], exchange);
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

  /** Executes a write, optionally preceded by an existence check that decides between 201 and 204. */
  #write(ops: readonly WriteOp[], exchange: HttpExchange): void {
    this.#execute(ops, deadlineOf(this.#options), exchange, (result, first) =>
      answerWrite(result, first !== result && first.status === 'ok', exchange),
    );
  }

  /**
   * Executes a conditional write. The first attempt assumes the key's most likely state. If the key has a
   * different state that also satisfies the conditions, the write is retried with that state.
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

/**
 * Throws if the key is empty or too long. The default limit is the ceiling, because another protocol may have
 * created a longer key than HTTP allows.
 */
export function checkKey(key: string, bytesMax: number = limits.keyBytesCeiling): void {
  if (key === '') {
    throw invalid('a key must not be empty; to list keys, use /v1/keys without a trailing slash');
  }
  if (key.length > bytesMax)
    throw new Oversized('keyBytesMax', `a key of ${key.length} bytes exceeds the limit of ${bytesMax}`, key);
}

function pastRecord(view: ReadView, key: string, at: number): ReadRecord | undefined {
  return view.getAll([key], at, (record) => record && { ...record, expiresAtMs: view.endsAtMs(record) })[0];
}

/** Write statuses which mean that the key was not in the expected state. */
const conflicts: ReadonlySet<WriteResult['status']> = new Set(['not-found', 'version-mismatch', 'exists']);

const valueHeaders = { 'Content-Type': 'application/octet-stream' };

const otherVersion = (version: number): KvraftError =>
  new KvraftError('VERSION_MISMATCH', `the key has version ${version}`, { version });

function answerRead(
  { value, version, flags, expiresAtMs, collection }: ReadRecord,
  stampMs: number,
  exchange: HttpExchange,
): void {
  const conditions = new HttpConditions(exchange.headers);
  if (!conditions.matches(version)) return exchange.fail(otherVersion(version));
  const ttlMs = Math.max(1, Math.ceil(expiresAtMs - stampMs));
  const headers = {
    ETag: etagOf(version),
    // Caches can store the value, but must revalidate it on every use.
    'Cache-Control': 'no-cache',
    ...(collection && { 'Kvraft-Collection': collection }),
    ...(flags !== 0 && { 'Kvraft-Flags': flags }),
    ...(expiresAtMs !== 0 && { 'Kvraft-Ttl': Math.ceil(ttlMs / 1_000), 'Kvraft-Ttl-Ms': ttlMs }),
  };
  if (conditions.isKnown(version)) return exchange.answer(304, headers, null);
  // Copy the value: the store's buffer is valid only during this event-loop iteration.
  exchange.answer(200, { ...headers, ...valueHeaders }, copyOfValue(value));
}

/** `isNew` is true if the write, when successful, created the key. */
function answerWrite(
  { status, version, value, marks = 0 }: WriteResult,
  isNew: boolean,
  exchange: HttpExchange,
): void {
  const collection = typeOfMarks(marks);
  const headers = { ETag: etagOf(version), ...(collection && { 'Kvraft-Collection': collection }) };
  switch (status) {
    case 'ok':
      if (value === undefined) return exchange.answer(isNew ? 201 : 204, headers, null);
      return exchange.answer(200, { ...headers, ...valueHeaders }, copyOfValue(value));
    case 'deleted':
      return exchange.answer(204, {}, null);
    case 'version-mismatch':
    case 'exists':
      return exchange.fail(otherVersion(version));
    case 'not-found': {
      const isConditional = exchange.headers['if-match'] !== undefined;
      return exchange.fail(
        new KvraftError(isConditional ? 'VERSION_MISMATCH' : 'NOT_FOUND', 'key not found'),
      );
    }
    case 'not-a-number':
      return exchange.fail(new KvraftError('NOT_A_NUMBER', 'the value is not an integer from 0 to 2^64 − 1'));
    case 'wrong-type':
      return exchange.fail(new KvraftError('WRONG_TYPE', 'the key is a Redis collection'));
    case 'quota-exceeded':
      return exchange.fail(
        new KvraftError('QUOTA_EXCEEDED', 'the write would exceed a quota that applies to the key'),
      );
    case 'fenced':
      return exchange.fail(
        new KvraftError('FENCED', 'the lock is not held with this token: the key was not changed'),
      );
    case 'lease-not-found':
      return exchange.fail(
        new KvraftError('LEASE_LOST', 'the lease has expired or was revoked: the key was not changed'),
      );
    default:
      return exchange.fail(new KvraftError('INTERNAL', `the key was not changed: ${status}`));
  }
}
