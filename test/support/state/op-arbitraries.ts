import * as fc from 'fast-check';
import { EXPIRED } from '#dist/api/fields.js';
import { table, type AnyRow, type NamedField, type OpName } from '#dist/api/operations.js';
import type { KeyOp, Op } from '#dist/api/ops.js';
import { transactions, type TransactionParts } from './txn/transactions.ts';

/** The generators from which random operations are built. */
export interface OpParts extends TransactionParts {
  readonly flags: fc.Arbitrary<number>;
  readonly ttlMs: fc.Arbitrary<number>;
  readonly by: fc.Arbitrary<bigint>;
}

/** Weights for operations that create or destroy what others need. All others have weight 3. */
const weights: { readonly [Name in OpName]?: number } = { set: 12, delete: 6, 'lease-grant': 6, flush: 1 };

function arbitraryOf(
  { kind, choices, isNullable, usual, isOptional }: NamedField,
  parts: OpParts,
): fc.Arbitrary<unknown> {
  const { value, flags, ttlMs, version, by, lease } = parts;
  const arbitrary: fc.Arbitrary<unknown> = {
    value,
    // Generate no access changes or Redis requests, which have their own tests.
    change: fc.constant(null),
    redis: fc.constant(null),
    transaction: transactions(parts),
    flags,
    ttl: fc.oneof({ weight: 5, arbitrary: ttlMs }, fc.constant(EXPIRED)),
    duration: ttlMs.map((ttlMs) => Math.max(1, ttlMs)),
    version,
    lease,
    clientName: fc.string({ minLength: 1, maxLength: 20 }),
    number: by,
    boolean: fc.boolean(),
    choice: fc.constantFrom(...(choices ?? [null])),
  }[kind];
  const orNull = isNullable ? fc.option(arbitrary, { nil: null, freq: 2 }) : arbitrary;
  // An optional field expresses its default value by being omitted.
  if (isOptional) return orNull.filter((drawn) => drawn !== usual);
  return usual === undefined ? orNull : fc.oneof(fc.constant(usual), orNull);
}

function opsOf({ name, hasKey, fields }: AnyRow, parts: OpParts): fc.Arbitrary<Op> {
  const drawn: Record<string, fc.Arbitrary<unknown>> = { op: fc.constant(name) };
  if (hasKey) drawn['key'] = parts.key;
  for (const field of fields) drawn[field.name] = arbitraryOf(field, parts);
  const isOptional = (name: string): boolean =>
    fields.some((field) => field.name === name && field.isOptional);
  const requiredKeys = Object.keys(drawn).filter((name) => !isOptional(name));
  return fc.record(drawn, { requiredKeys }) as unknown as fc.Arbitrary<Op>;
}

/** Generates operations of the types that `isWanted` selects, with any valid fields. */
const opsOfAll = (parts: OpParts, isWanted: (row: AnyRow) => boolean): fc.Arbitrary<Op> =>
  fc.oneof(
    ...table
      .filter(isWanted)
      .map((row) => ({ weight: weights[row.name] ?? 3, arbitrary: opsOf(row, parts) })),
  );

export const allOps = (parts: OpParts): fc.Arbitrary<Op> => opsOfAll(parts, () => true);

export const keyOps = (parts: OpParts): fc.Arbitrary<KeyOp> =>
  opsOfAll(parts, ({ hasKey }) => hasKey) as fc.Arbitrary<KeyOp>;

/** Generates the operations that clients may send by RPC. */
export const publicOps = (parts: OpParts): fc.Arbitrary<Op> => opsOfAll(parts, ({ isPublic }) => isPublic);
