/**
 * What each operation does: a function of a transaction and the operation, listed in `handlers.ts`. A function that
 * fails must return before it writes. The transaction enforces quotas, budgets and reply limits.
 */
import { fnv1a } from '../../base/fnv1a.ts';
import { isQuotaChange } from '../../api/access-change.ts';
import { EXPIRED } from '../../api/fields.ts';
import type * as ops from '../../api/ops.ts';
import {
  appendToRecord,
  changeRecord,
  decodeRecord,
  encodeRecord,
  isCollection,
  mark,
  recordFlags,
  recordMarks,
  recordTimeBase,
  recordValue,
  recordVersion,
  timeBase,
  typeMarks,
  unpaged,
  valueBytes,
  type RecordView,
} from '../format/records.ts';
import { DEFAULT_DATABASES } from '../../api/collections/commands.ts';
import { failed, type OpResult } from '../../api/replies.ts';
import type { Txn } from './txn.ts';

const NOTHING = new Uint8Array(0);

export function runSet(txn: Txn, op: ops.SetOp): OpResult {
  if (op.when === 'always') return put(txn, op.key, op);
  const current = txn.get(op.key);
  if (op.when === 'present') return current === undefined ? failed('not-found') : put(txn, op.key, op);
  if (current !== undefined) return failed('exists', recordVersion(current));
  // A lock is a key that had to be absent and is attached to its creator's lease: docs/adr/0005.
  return put(txn, op.key, op, (op.lease ?? 0) !== 0);
}

export function runCas(txn: Txn, op: ops.CasOp): OpResult {
  const current = txn.get(op.key);
  if (current === undefined) return failed('not-found');
  const currentVersion = recordVersion(current);
  if (currentVersion === op.version) return put(txn, op.key, op);
  if (op.orOlder !== true || op.version > currentVersion) return failed('version-mismatch', currentVersion);
  const marks = recordMarks(current) | mark.stale;
  return put(txn, op.key, { ...op, expiresAtMs: txn.expiresAtMs(current), marks });
}

export function runDelete(txn: Txn, op: ops.DeleteOp): OpResult {
  const current = txn.get(op.key);
  if (current === undefined) return failed('not-found');
  if (!hasVersion(current, op.version)) return mismatch(current);
  txn.delete(op.key);
  return { status: 'deleted', version: txn.version };
}

export function runAppend(txn: Txn, op: ops.AppendOp): OpResult {
  const { key, value } = op;
  const current = txn.get(key);
  if (current === undefined)
    return op.when === 'present' ? failed('not-found') : put(txn, key, { value, flags: 0, ttlMs: 0 });
  if (!hasVersion(current, op.version)) return mismatch(current);
  if (isCollection(current)) return failed('wrong-type');
  if (valueBytes(current) + value.length > txn.options.valueBytesMax) return failed('too-large');
  const version = txn.version + 1;
  const record =
    op.op === 'append'
      ? appendToRecord(unpaged(current), version, value, txn.recordOptions)
      : replaceValue(txn, current, { version, value: Buffer.concat([value, recordValue(current)]) });
  txn.put(key, record);
  return { status: 'ok', version };
}

/** Digits with optional leading zeros and trailing spaces: memcached leaves spaces when a number gets shorter. */
const NUMBER = /^0*(0|[1-9][0-9]{0,19}) *$/;
/** Longer values are not numbers, so that the cost of an increment does not depend on the value. */
const NUMBER_BYTES_MAX = 64;
const UINT64_MAX = 2n ** 64n - 1n;

export function runIncrement(txn: Txn, op: ops.IncrementOp): OpResult {
  const current = txn.get(op.key);
  if (current === undefined) {
    if (op.initial === null) return failed('not-found');
    const value = textOf(op.initial);
    const result = put(txn, op.key, { value, flags: 0, ttlMs: op.ttlMs });
    return carrying(result, { value, flags: 0, expiresAtMs: expiryOf(txn, op.ttlMs) });
  }
  if (valueBytes(current) === 0) return failed('not-a-number');
  if (!hasVersion(current, op.version)) return mismatch(current);
  const before = parseNumber(recordValue(current));
  if (before === null) return failed('not-a-number');
  const value = textOf(op.down ? stopAtZero(before - op.by) : BigInt.asUintN(64, before + op.by));
  const expiresAtMs = nextExpiry(txn, current, op.newTtlMs ?? null);
  const version = txn.version + 1;
  txn.put(op.key, replaceValue(txn, current, { version, value, expiresAtMs }));
  return { status: 'ok', version, value, flags: recordFlags(current), expiresAtMs };
}

function parseNumber(value: Uint8Array): bigint | null {
  if (value.length > NUMBER_BYTES_MAX) return null;
  const digits = NUMBER.exec(Buffer.from(value).toString('latin1'))?.[1];
  const number = digits === undefined ? null : BigInt(digits);
  return number === null || number > UINT64_MAX ? null : number;
}

const textOf = (number: bigint | number): Uint8Array => Buffer.from(number.toString(), 'latin1');

const stopAtZero = (number: bigint): bigint => (number < 0n ? 0n : number);

export function runTouch(txn: Txn, { key, ttlMs }: ops.TouchOp): OpResult {
  const current = txn.get(key);
  if (current === undefined) return failed('not-found');
  const { version, value, flags } = decodeRecord(current);
  const [expiresAtMs, marks] = [expiryOf(txn, ttlMs), isCollection(current) ? typeMarks(current) : 0];
  txn.touch(key, changeRecord(current, { expiresAtMs }, txn.recordOptions));
  const result = { status: 'ok', version, value, flags } as const;
  return marks === 0 ? result : { ...result, expiresAtMs, marks };
}

export function runPutHash(txn: Txn, { key, value }: ops.PutHashOp): OpResult {
  const current = txn.get(key);
  if (current !== undefined && isCollection(current)) return failed('wrong-type');
  const old = current === undefined ? NOTHING : recordValue(current);
  const result = put(txn, key, { value: textOf(fnv1a(old, value)), flags: 0, ttlMs: 0 });
  return carrying(result, { value: old, flags: 0 });
}

export function runGetset(txn: Txn, { key, value }: ops.GetsetOp): OpResult {
  const current = txn.get(key);
  if (current !== undefined && isCollection(current)) return failed('wrong-type');
  const result = put(txn, key, { value, flags: 0, ttlMs: 0 });
  if (current === undefined) return result;
  return carrying(result, { value: recordValue(current), flags: recordFlags(current) });
}

export function runCheck(txn: Txn, { key, version }: ops.CheckOp): OpResult {
  const current = txn.get(key);
  if (current === undefined) return version === null ? { status: 'ok', version: 0 } : failed('not-found');
  if (version === null) return failed('exists', recordVersion(current));
  return version === recordVersion(current) ? { status: 'ok', version } : mismatch(current);
}

export function runVisit(txn: Txn, op: ops.VisitOp): OpResult {
  const current = txn.get(op.key);
  if (current === undefined) {
    if (op.vivifyTtlMs === null) return failed('not-found');
    const expiresAtMs = expiryOf(txn, op.vivifyTtlMs);
    const { version } = put(txn, op.key, {
      value: NOTHING,
      flags: 0,
      ttlMs: 0,
      expiresAtMs,
      marks: mark.won,
    });
    return { status: 'won', version, expiresAtMs, marks: mark.won };
  }
  const wins = (recordMarks(current) & mark.won) === 0 && mayWin(txn, op, current);
  const expiresAtMs = nextExpiry(txn, current, op.ttlMs);
  const marks = recordMarks(current) | (wins ? mark.won : 0);
  if (wins || op.ttlMs !== null)
    txn.touch(op.key, changeRecord(current, { expiresAtMs, marks }, txn.recordOptions));
  const result = { status: wins ? 'won' : 'ok', version: recordVersion(current), expiresAtMs } as const;
  return marks === 0 ? result : { ...result, marks };
}

function mayWin(txn: Txn, { recacheMs }: ops.VisitOp, current: Uint8Array): boolean {
  if (recacheMs === null) return false;
  if ((recordMarks(current) & mark.stale) !== 0) return true;
  const expiresAtMs = txn.expiresAtMs(current);
  return expiresAtMs !== 0 && expiresAtMs - txn.stampMs < recacheMs;
}

export function runInvalidate(txn: Txn, op: ops.InvalidateOp): OpResult {
  const current = txn.get(op.key);
  if (current === undefined) return failed('not-found');
  if (!hasVersion(current, op.version)) return mismatch(current);
  const version = txn.version + 1;
  const expiresAtMs = nextExpiry(txn, current, op.ttlMs);
  txn.put(op.key, changeRecord(current, { version, expiresAtMs, marks: mark.stale }, txn.recordOptions));
  return { status: 'ok', version };
}

export function runFlush(txn: Txn, { delayMs }: ops.FlushOp): OpResult {
  const { removal } = txn.unbuffered();
  if (delayMs === undefined) removal.flush(txn.stampMs);
  else removal.flushAtMs = txn.stampMs + delayMs;
  return { status: 'ok', version: txn.version };
}

export function runLeaseGrant(txn: Txn, op: ops.LeaseGrantOp | ops.LeaseOpenOp): OpResult {
  const { leases } = txn.unbuffered();
  const name = op.op === 'lease-open' ? op.name : undefined;
  if (name !== undefined && leases.find(name, txn.stampMs) !== 0) return failed('exists');
  const lease = leases.grant(op.ttlMs, op.owner ?? 0, txn.stampMs, name, op.clientName);
  return lease === null ? failed('too-many-leases') : { status: 'ok', version: 0, lease };
}

export function runLeaseKeepAlive(txn: Txn, { lease }: ops.LeaseOp<'lease-keep-alive'>): OpResult {
  return {
    status: txn.unbuffered().leases.keepAlive(lease, txn.stampMs) ? 'ok' : 'lease-not-found',
    version: 0,
  };
}

export function runLeaseRevoke(txn: Txn, { lease }: ops.LeaseOp<'lease-revoke'>): OpResult {
  return {
    status: txn.unbuffered().atomicRemoval.revoke(lease, txn.stampMs) ? 'ok' : 'lease-not-found',
    version: 0,
  };
}

export const runRedis = (txn: Txn, { request }: ops.RedisOp): OpResult =>
  request === null ? failed('not-applied') : txn.runRedis(request);

export function runAccess(txn: Txn, { change }: ops.AccessOp): OpResult {
  if (change === null) return failed('not-applied');
  if (change.action === 'set-alarm') return { status: txn.alarms.change(change), version: 0 };
  const { quotas, access, settings, prepareDatabases } = txn.unbuffered();
  if (change.action === 'set-settings') {
    const count = change.settings.redisDatabases;
    if (count !== undefined && !prepareDatabases(count ?? DEFAULT_DATABASES)) return failed('exists');
    settings.change(change.settings);
    return { status: 'ok', version: 0 };
  }
  const status = isQuotaChange(change)
    ? quotas.change(change, txn.stampMs)
    : access.change(change, txn.stampMs);
  return { status, version: 0 };
}

/** Whether the record has the version that an operation requires; absent or 0: any version. */
const hasVersion = (record: Uint8Array, required = 0): boolean =>
  required === 0 || required === recordVersion(record);

const mismatch = (record: Uint8Array): OpResult => failed('version-mismatch', recordVersion(record));

/** Adds fields to a successful result. */
const carrying = (result: OpResult, fields: Pick<OpResult, 'value' | 'flags' | 'expiresAtMs'>): OpResult =>
  result.status === 'ok' ? { status: 'ok', version: result.version, ...fields } : result;

/** The record with these changes and without marks. */
function replaceValue(
  { recordOptions }: Txn,
  current: Uint8Array,
  changes: Pick<RecordView, 'version' | 'value'> & Partial<RecordView>,
): Uint8Array {
  const base = changes.expiresAtMs === undefined ? recordTimeBase(current) : timeBase.log;
  return encodeRecord(
    { ...decodeRecord(current, true), marks: 0, timeBase: base, ...changes },
    current,
    recordOptions,
  );
}

interface NewRecord {
  readonly value: Uint8Array;
  readonly flags: number;
  readonly ttlMs: number;
  /** Overrides `ttlMs`. */
  readonly expiresAtMs?: number;
  readonly lease?: number;
  readonly marks?: number;
}

/** Gives the key a new record, which keeps only the history of the old one. */
export function put(txn: Txn, key: string, next: NewRecord, isLock = false): OpResult {
  const { value, flags, lease = 0, marks = 0 } = next;
  if (value.length > txn.options.valueBytesMax) return failed('too-large');
  if (lease !== 0 && !txn.isLeaseAlive(lease)) return failed('lease-not-found');
  const version = txn.version + 1;
  const expiresAtMs = next.expiresAtMs ?? expiryOf(txn, next.ttlMs);
  const record = encodeRecord(
    { version, flags, expiresAtMs, lease, marks, value },
    txn.get(key),
    txn.recordOptions,
  );
  txn.put(key, record, isLock);
  return { status: 'ok', version };
}

/** A key with the TTL `EXPIRED` expires at the entry's own timestamp, so no time has to pass. */
function expiryOf({ stampMs }: Txn, ttlMs: number): number {
  if (ttlMs === 0) return 0;
  if (ttlMs === EXPIRED) return Math.max(stampMs, 1);
  return Math.min(stampMs + ttlMs, Number.MAX_SAFE_INTEGER);
}

/** A time to live of null keeps the record's expiry. */
const nextExpiry = (txn: Txn, current: Uint8Array, ttlMs: number | null): number =>
  ttlMs === null ? txn.expiresAtMs(current) : expiryOf(txn, ttlMs);
