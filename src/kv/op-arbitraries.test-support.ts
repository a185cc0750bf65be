import * as fc from 'fast-check';
import { EXPIRED } from './fields.ts';
import { table, type AnyRow, type NamedField, type OpName } from './operations.ts';
import type { KeyOp, Op } from './ops.ts';
import { transactions, type TransactionParts } from './transactions/transactions.test-support.ts';

/** What random operations are made of. */
export interface OpParts extends TransactionParts {
  readonly flags: fc.Arbitrary<number>;
  readonly ttlMs: fc.Arbitrary<number>;
  readonly by: fc.Arbitrary<bigint>;
}

/** How often operations come that make what others need, or leave nothing of it; all others: 3. */
const weights: { readonly [Name in OpName]?: number } = { set: 12, delete: 6, 'lease-grant': 6, flush: 1 };

function arbitraryOf(
  { kind, choices, isNullable, usual, isOptional }: NamedField,
  parts: OpParts,
): fc.Arbitrary<unknown> {
  const { value, flags, ttlMs, version, by, lease } = parts;
  const arbitrary: fc.Arbitrary<unknown> = {
    value,
    // Nothing that changes users: they have tests of their own.
    change: fc.constant(null),
    transaction: transactions(parts),
    flags,
    ttl: fc.oneof({ weight: 5, arbitrary: ttlMs }, fc.constant(EXPIRED)),
    duration: ttlMs.map((ttlMs) => Math.max(1, ttlMs)),
    version,
    lease,
    number: by,
    boolean: fc.boolean(),
    choice: fc.constantFrom(...(choices ?? [null])),
  }[kind];
  const orNull = isNullable ? fc.option(arbitrary, { nil: null, freq: 2 }) : arbitrary;
  // The usual value of an optional field is said by leaving it out.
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

/** Operations of these rows, each with any fields that it may have. */
const opsOfAll = (parts: OpParts, isWanted: (row: AnyRow) => boolean): fc.Arbitrary<Op> =>
  fc.oneof(
    ...table
      .filter(isWanted)
      .map((row) => ({ weight: weights[row.name] ?? 3, arbitrary: opsOf(row, parts) })),
  );

/** Those that a cluster knows at this release. */
export const allOps = (parts: OpParts, clusterRelease = 1): fc.Arbitrary<Op> =>
  opsOfAll(parts, ({ release }) => release <= clusterRelease);

export const keyOps = (parts: OpParts, clusterRelease = 1): fc.Arbitrary<KeyOp> =>
  opsOfAll(parts, ({ release, hasKey }) => hasKey && release <= clusterRelease) as fc.Arbitrary<KeyOp>;

/** Those that clients may send by RPC. */
export const publicOps = (parts: OpParts): fc.Arbitrary<Op> => opsOfAll(parts, ({ isPublic }) => isPublic);
