/**
 * The table of operations: the encoding and traits of each. The state machine, protocols, client, simulator and fuzzers
 * all read it, so a new operation starts with a row here.
 */
import { KvraftError } from '../common/errors.ts';
import { RELEASE, versionFor } from '../common/releases.ts';
import { decodeAccessChange, encodeAccessChange, type PermissionLevel } from './access-change.ts';
import {
  boolean,
  clientName,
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
import { decodeRequest, encodeRequest } from './redis/request.ts';
import { decodeTransaction, encodeTransaction } from './transaction-codec.ts';
import { nameOfNewChange, releaseOfChange } from './wire/access-changes.ts';

export type OpName = Op['op'];

/** The properties shared by all operations of one type. */
export interface Traits {
  /** Stored in logs, so never reused. Codes from 20 up are for memcached-only operations. */
  readonly code: number;
  /** True if the operation acts on one key, and can therefore be part of an atomic batch. */
  readonly hasKey: boolean;
  readonly right: PermissionLevel;
  /** True if clients may send the operation by RPC. The others implement memcached commands. */
  readonly isPublic: boolean;
  /**
   * What the operation returns that can be as large as a value: the `value` in its result, or the `key`,
   * which the caller reads in the callback. Such operations are proposed separately from others, and few at a
   * time.
   */
  readonly readsBack: 'nothing' | 'value' | 'key';
  /** True if the operation rewrites the whole existing value, however small the request is. */
  readonly rewrites: boolean;
  /** True if the operation must not queue behind others. */
  readonly isUrgent: boolean;
}

interface Row<O extends Op> extends Traits {
  readonly hasKey: O extends { readonly key: string } ? true : false;
  /** The fields in log order. New fields go at the end and must be optional. */
  readonly fields: {
    readonly [Name in Exclude<keyof O, 'op' | 'key'>]-?: object extends Pick<O, Name>
      ? Optional<Exclude<O[Name], undefined>>
      : Needed<O[Name]>;
  };
}

/** The traits of an ordinary write, which each row overrides where it differs. */
const KEY_WRITE = {
  hasKey: true,
  right: 'write',
  isPublic: true,
  readsBack: 'nothing',
  rewrites: false,
  isUrgent: false,
} as const;

const KEYLESS_WRITE = { ...KEY_WRITE, hasKey: false } as const;

const CONCATENATION = {
  value,
  when: usually(oneOf('always', 'present'), 'always'),
  version: optional(version, 0),
};

const rows: { readonly [Name in OpName]: Row<Extract<Op, { readonly op: Name }>> } = {
  set: {
    code: 1,
    fields: {
      value,
      flags,
      ttlMs: ttl,
      when: oneOf('always', 'absent', 'present'),
      lease: optional(lease, 0),
    },
    ...KEY_WRITE,
  },
  cas: {
    code: 2,
    fields: {
      value,
      flags,
      ttlMs: ttl,
      version,
      lease: optional(lease, 0),
      orOlder: optional(boolean, false),
    },
    ...KEY_WRITE,
  },
  delete: {
    code: 3,
    fields: { version: usually(version, 0) },
    ...KEY_WRITE,
  },
  append: {
    code: 4,
    fields: CONCATENATION,
    ...KEY_WRITE,
    rewrites: true,
  },
  prepend: {
    code: 5,
    fields: CONCATENATION,
    ...KEY_WRITE,
    rewrites: true,
  },
  // An increment returns only a small number, so it needs no `readsBack`.
  increment: {
    code: 6,
    fields: {
      by: number,
      down: boolean,
      initial: orNull(number),
      ttlMs: ttl,
      version: optional(version, 0),
      newTtlMs: paired(orNull(ttl), null),
    },
    ...KEY_WRITE,
  },
  touch: {
    code: 7,
    fields: { ttlMs: ttl },
    ...KEY_WRITE,
    readsBack: 'value',
    rewrites: true,
  },
  'put-hash': {
    code: 8,
    fields: { value },
    ...KEY_WRITE,
    readsBack: 'value',
  },
  check: {
    code: 9,
    fields: { version: orNull(version) },
    ...KEY_WRITE,
    right: 'read',
  },
  flush: {
    code: 10,
    fields: { delayMs: optional(duration, 0) },
    ...KEYLESS_WRITE,
    right: 'manage',
  },
  'lease-grant': {
    code: 11,
    fields: { ttlMs: duration, owner: optional(version, 0), clientName: optional(clientName, '') },
    ...KEYLESS_WRITE,
  },
  'lease-keep-alive': {
    code: 12,
    fields: { lease },
    ...KEYLESS_WRITE,
    // The lease could expire while the keep-alive waits.
    isUrgent: true,
  },
  'lease-revoke': {
    code: 13,
    fields: { lease },
    ...KEYLESS_WRITE,
  },
  getset: {
    code: 14,
    fields: { value },
    ...KEY_WRITE,
    readsBack: 'value',
  },
  access: {
    code: 15,
    fields: { change: embedded('change', encodeAccessChange, decodeAccessChange) },
    ...KEYLESS_WRITE,
    right: 'manage',
  },
  'lease-open': {
    code: 16,
    fields: {
      ttlMs: duration,
      name: number,
      owner: optional(version, 0),
      clientName: optional(clientName, ''),
    },
    ...KEYLESS_WRITE,
    isPublic: false,
  },
  transaction: {
    code: 17,
    fields: { transaction: embedded('transaction', encodeTransaction, decodeTransaction) },
    ...KEYLESS_WRITE,
    readsBack: 'value',
  },
  redis: {
    code: 18,
    fields: { request: embedded('redis', encodeRequest, decodeRequest) },
    ...KEYLESS_WRITE,
    readsBack: 'value',
  },
  visit: {
    code: 20,
    fields: { ttlMs: orNull(ttl), vivifyTtlMs: orNull(ttl), recacheMs: orNull(span) },
    ...KEY_WRITE,
    isPublic: false,
    readsBack: 'key',
    rewrites: true,
  },
  invalidate: {
    code: 21,
    fields: { version, ttlMs: orNull(ttl) },
    ...KEY_WRITE,
    isPublic: false,
    rewrites: true,
  },
};

export type NamedField = Field<unknown> & { readonly name: string };

/** A row with its fields as a list, for code that handles all operations generically. */
export interface AnyRow extends Traits {
  readonly name: OpName;
  readonly fields: readonly NamedField[];
}

export const table: readonly AnyRow[] = Object.entries(rows).map(([name, row]) => ({
  ...row,
  name: name as OpName,
  fields: Object.entries<Field<unknown>>(row.fields).map(([name, field]) => ({ name, ...field })),
}));

const byName = new Map(table.map((row) => [row.name, row]));

export const rowOf = ({ op }: Op): AnyRow => byName.get(op) as AnyRow;

// Shortcuts for the most used `Traits`.

export const readsBack = (op: Op): boolean => rowOf(op).readsBack !== 'nothing';
export const isUrgent = (op: Op): boolean => rowOf(op).isUrgent;

/** Whether the operation expires the key that it returns, so that no other operation may run before the key is read. */
export function leavesNothing(op: Op): boolean {
  const { readsBack, fields } = rowOf(op);
  if (readsBack !== 'key') return false;
  const values = op as unknown as Readonly<Record<string, unknown>>;
  return fields.some(({ kind, name }) => kind === 'ttl' && values[name] === EXPIRED);
}

/** Returns the error for operations that are too new for this cluster version, or null if all may be proposed. */
export function tooNew(ops: readonly Op[], clusterRelease: number): KvraftError | null {
  if (clusterRelease >= RELEASE) return null;
  for (const op of ops) {
    if (op.op !== 'access' || !op.change) continue;
    const release = releaseOfChange(op.change);
    if (release > clusterRelease) return upgradeRequired(nameOfNewChange(op.change), release, clusterRelease);
  }
  return null;
}

/** The error for something that needs a later release than the cluster version. */
function upgradeRequired(name: string, release: number, clusterRelease: number): KvraftError {
  const message =
    `the cluster version is ${clusterRelease}, but ${name} requires version ${release}: ` +
    `once every server runs kvraft ${versionFor(release)} or newer, run kvraft upgrade --finish`;
  return new KvraftError('UNSUPPORTED_VERSION', message);
}
