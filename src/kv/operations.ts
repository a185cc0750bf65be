/**
 * The table of operations: the encoding, traits and function of each. The state machine, protocols, client, simulator and fuzzers
 * all read it, so a new operation starts with a row here.
 */
import { KvraftError } from '../base/errors.ts';
import { versionFor } from '../base/releases.ts';
import { decodeAccessChange, encodeAccessChange } from './access/access-change.ts';
import type { Right } from './access/permissions.ts';
import {
  boolean,
  duration,
  embedded,
  EXPIRED,
  flags,
  lease,
  number,
  oneOf,
  optional,
  orNull,
  paired,
  span,
  ttl,
  usually,
  value,
  version,
  type Field,
  type Needed,
  type Optional,
} from './fields.ts';
import type { Op } from './ops.ts';
import type { OpResult } from './replies.ts';
import * as functions from './run-op.ts';
import { runTransaction } from './transactions/run-transaction.ts';
import { decodeTransaction, encodeTransaction } from './transactions/transaction-codec.ts';
import type { Txn } from './txn.ts';

export type OpName = Op['op'];

/** What is known of all operations of a name. */
export interface Traits {
  /** In the log for good: never given to another operation. From 20 on: those that memcached alone has. */
  readonly code: number;
  /** The release of the cluster from which on it may be proposed: servers of earlier ones do not know it. */
  readonly release: number;
  /** Whether it is about one key, and so may be part of an atomic batch. */
  readonly hasKey: boolean;
  readonly right: Right;
  /** Whether clients may send it by RPC. Others are what memcached's commands are made of. */
  readonly isPublic: boolean;
  /**
   * What it answers that may be as large as the key's value: the value, in the result, or the key, which the caller reads in
   * the callback. Such operations are written apart from others, and few at a time.
   */
  readonly readsBack: 'nothing' | 'value' | 'key';
  /** Whether it writes the value anew that is there, however little it brings. */
  readonly rewrites: boolean;
  /** Whether it comes too late if it waits for others. */
  readonly isUrgent: boolean;
}

interface Row<O extends Op> extends Traits {
  readonly run: (txn: Txn, op: O) => OpResult;
  readonly hasKey: O extends { readonly key: string } ? true : false;
  /** In their order in the log. New ones go to the end, and are optional. */
  readonly fields: {
    readonly [Name in Exclude<keyof O, 'op' | 'key'>]-?: object extends Pick<O, Name>
      ? Optional<Exclude<O[Name], undefined>>
      : Needed<O[Name]>;
  };
}

const rows: { readonly [Name in OpName]: Row<Extract<Op, { readonly op: Name }>> } = {
  set: {
    code: 1,
    release: 1,
    run: functions.runSet,
    fields: {
      value,
      flags,
      ttlMs: ttl,
      when: oneOf('always', 'absent', 'present'),
      lease: optional(lease, 0),
    },
    hasKey: true,
    right: 'write',
    isPublic: true,
    readsBack: 'nothing',
    rewrites: false,
    isUrgent: false,
  },
  cas: {
    code: 2,
    release: 1,
    run: functions.runCas,
    fields: {
      value,
      flags,
      ttlMs: ttl,
      version,
      lease: optional(lease, 0),
      orOlder: optional(boolean, false),
    },
    hasKey: true,
    right: 'write',
    isPublic: true,
    readsBack: 'nothing',
    rewrites: false,
    isUrgent: false,
  },
  delete: {
    code: 3,
    release: 1,
    run: functions.runDelete,
    fields: { version: usually(version, 0) },
    hasKey: true,
    right: 'write',
    isPublic: true,
    readsBack: 'nothing',
    rewrites: false,
    isUrgent: false,
  },
  append: {
    code: 4,
    release: 1,
    run: functions.runAppend,
    fields: {
      value,
      when: usually(oneOf('always', 'present'), 'always'),
      version: optional(version, 0),
    },
    hasKey: true,
    right: 'write',
    isPublic: true,
    readsBack: 'nothing',
    rewrites: true,
    isUrgent: false,
  },
  prepend: {
    code: 5,
    release: 1,
    run: functions.runAppend,
    fields: {
      value,
      when: usually(oneOf('always', 'present'), 'always'),
      version: optional(version, 0),
    },
    hasKey: true,
    right: 'write',
    isPublic: true,
    readsBack: 'nothing',
    rewrites: true,
    isUrgent: false,
  },
  increment: {
    code: 6,
    release: 1,
    run: functions.runIncrement,
    fields: {
      by: number,
      down: boolean,
      initial: orNull(number),
      ttlMs: ttl,
      version: optional(version, 0),
      newTtlMs: paired(orNull(ttl), null),
    },
    hasKey: true,
    right: 'write',
    isPublic: true,
    // The number that it answers is short.
    readsBack: 'nothing',
    rewrites: false,
    isUrgent: false,
  },
  touch: {
    code: 7,
    release: 1,
    run: functions.runTouch,
    fields: { ttlMs: ttl },
    hasKey: true,
    right: 'write',
    isPublic: true,
    readsBack: 'value',
    rewrites: true,
    isUrgent: false,
  },
  'put-hash': {
    code: 8,
    release: 1,
    run: functions.runPutHash,
    fields: { value },
    hasKey: true,
    right: 'write',
    isPublic: true,
    readsBack: 'value',
    rewrites: false,
    isUrgent: false,
  },
  check: {
    code: 9,
    release: 1,
    run: functions.runCheck,
    fields: { version: orNull(version) },
    hasKey: true,
    right: 'read',
    isPublic: true,
    readsBack: 'nothing',
    rewrites: false,
    isUrgent: false,
  },
  flush: {
    code: 10,
    release: 1,
    run: functions.runFlush,
    fields: { delayMs: optional(duration, 0) },
    hasKey: false,
    right: 'manage',
    isPublic: true,
    readsBack: 'nothing',
    rewrites: false,
    isUrgent: false,
  },
  'lease-grant': {
    code: 11,
    release: 1,
    run: functions.runLeaseGrant,
    fields: { ttlMs: duration, owner: optional(version, 0) },
    hasKey: false,
    right: 'write',
    isPublic: true,
    readsBack: 'nothing',
    rewrites: false,
    isUrgent: false,
  },
  'lease-keep-alive': {
    code: 12,
    release: 1,
    run: functions.runLeaseKeepAlive,
    fields: { lease },
    hasKey: false,
    right: 'write',
    isPublic: true,
    readsBack: 'nothing',
    rewrites: false,
    // The lease would end meanwhile.
    isUrgent: true,
  },
  'lease-revoke': {
    code: 13,
    release: 1,
    run: functions.runLeaseRevoke,
    fields: { lease },
    hasKey: false,
    right: 'write',
    isPublic: true,
    readsBack: 'nothing',
    rewrites: false,
    isUrgent: false,
  },
  getset: {
    code: 14,
    release: 2,
    run: functions.runGetset,
    fields: { value },
    hasKey: true,
    right: 'write',
    isPublic: true,
    readsBack: 'value',
    rewrites: false,
    isUrgent: false,
  },
  access: {
    code: 15,
    release: 2,
    run: functions.runAccess,
    fields: { change: embedded('change', encodeAccessChange, decodeAccessChange) },
    hasKey: false,
    right: 'manage',
    isPublic: true,
    readsBack: 'nothing',
    rewrites: false,
    isUrgent: false,
  },
  'lease-open': {
    code: 16,
    release: 2,
    run: functions.runLeaseGrant,
    fields: { ttlMs: duration, name: number, owner: optional(version, 0) },
    hasKey: false,
    right: 'write',
    isPublic: false,
    readsBack: 'nothing',
    rewrites: false,
    isUrgent: false,
  },
  transaction: {
    code: 17,
    release: 2,
    run: runTransaction,
    fields: { transaction: embedded('transaction', encodeTransaction, decodeTransaction) },
    hasKey: false,
    right: 'write',
    isPublic: true,
    readsBack: 'value',
    rewrites: false,
    isUrgent: false,
  },
  visit: {
    code: 20,
    release: 1,
    run: functions.runVisit,
    fields: { ttlMs: orNull(ttl), vivifyTtlMs: orNull(ttl), recacheMs: orNull(span) },
    hasKey: true,
    right: 'write',
    isPublic: false,
    readsBack: 'key',
    rewrites: true,
    isUrgent: false,
  },
  invalidate: {
    code: 21,
    release: 1,
    run: functions.runInvalidate,
    fields: { version, ttlMs: orNull(ttl) },
    hasKey: true,
    right: 'write',
    isPublic: false,
    readsBack: 'nothing',
    rewrites: true,
    isUrgent: false,
  },
};

export type NamedField = Field<unknown> & { readonly name: string };

/** A row for whoever goes through its fields, whatever these are. */
export interface AnyRow extends Traits {
  readonly name: OpName;
  /** Takes only operations of this row. */
  readonly run: (txn: Txn, op: Op) => OpResult;
  readonly fields: readonly NamedField[];
}

export const table: readonly AnyRow[] = Object.entries(rows).map(([name, row]) => ({
  ...row,
  name: name as OpName,
  run: row.run as AnyRow['run'],
  fields: Object.entries<Field<unknown>>(row.fields).map(([name, field]) => ({ name, ...field })),
}));

const byName = new Map(table.map((row) => [row.name, row]));

export const rowOf = ({ op }: Op): AnyRow => byName.get(op) as AnyRow;

// What is asked most; `Traits` says what it means.

export const readsBack = (op: Op): boolean => rowOf(op).readsBack !== 'nothing';
export const isUrgent = (op: Op): boolean => rowOf(op).isUrgent;

/** Whether the key that is read back is due behind the operation: then nothing else may be executed in between. */
export function leavesNothing(op: Op): boolean {
  const { readsBack, fields } = rowOf(op);
  if (readsBack !== 'key') return false;
  const values = op as unknown as Readonly<Record<string, unknown>>;
  return fields.some(({ kind, name }) => kind === 'ttl' && values[name] === EXPIRED);
}

const newestRelease = Math.max(...table.map(({ release }) => release));

/** Why the operations may not be proposed to a cluster that stands at this release; null: they may. */
export function tooNew(ops: readonly Op[], clusterRelease: number): KvraftError | null {
  if (clusterRelease >= newestRelease) return null;
  const newer = ops.map(rowOf).find(({ release }) => release > clusterRelease);
  if (newer === undefined) return null;
  const message =
    `the cluster stands at release ${clusterRelease}, and ${newer.name} comes with release ${newer.release}: ` +
    `once every server runs kvraft ${versionFor(newer.release)} or newer, run kvraft upgrade --finish`;
  return new KvraftError('UNSUPPORTED_VERSION', message);
}
