/**
 * The encoding of transactions and their results: MessagePack arrays with a fixed meaning for each position.
 * Keys and values are byte strings, and enumerations are indexes into a list.
 */
import { packer } from '../base/packer.ts';
import { textOf } from '../base/byte-strings.ts';
import { limits } from '../common/limits.ts';
import { decodeKey, encodeKey, isBytes, isUint } from './fields.ts';
import type { Op } from './ops.ts';
import type { OpResult } from './replies.ts';
import {
  comparedBy,
  relations,
  type Comparison,
  type FoundKey,
  type KeyRange,
  type Selection,
  type StepResult,
  type TransactionRequest,
  type TransactionResult,
  type TransactionStep,
} from './transaction.ts';

/** These codes are stored in logs and must never change. */
const CODE = { get: 1, put: 2, delete: 3, transaction: 4 } as const;

const sortedBy = ['key', ...comparedBy] as const;
const wanted = ['all', 'keys', 'count'] as const;

/** The bound of a range may be one byte longer than any key. */
const BOUND_BYTES_MAX = limits.keyBytesCeiling + 1;

export const encodeTransaction = (transaction: TransactionRequest): Uint8Array =>
  packer.pack(transaction.omitsLarge ? [...fieldsOf(transaction), true] : fieldsOf(transaction));

const fieldsOf = ({ conditions, ifHeld, otherwise }: TransactionRequest): unknown[] => [
  conditions.map(({ range, by, relation, operand }) => [
    ...rangeFields(range),
    ...[comparedBy.indexOf(by), relations.indexOf(relation), operand],
  ]),
  ifHeld.map(stepFields),
  otherwise.map(stepFields),
];

const rangeFields = ({ start, end }: KeyRange): unknown[] => [
  encodeKey(start),
  end === null ? null : encodeKey(end),
];

function stepFields(step: TransactionStep): unknown[] {
  switch (step.step) {
    case 'get': {
      const { range, limit, isDescending, modifiedMin, modifiedMax, createdMin, createdMax } = step.selection;
      const choices = [
        sortedBy.indexOf(step.selection.sortedBy),
        isDescending,
        wanted.indexOf(step.selection.what),
      ];
      const bounds = [modifiedMin, modifiedMax, createdMin, createdMax];
      return [CODE.get, ...rangeFields(range), limit, ...choices, ...bounds];
    }
    case 'put':
      return [CODE.put, encodeKey(step.key), step.value, step.lease, step.withPrevious];
    case 'delete':
      return [CODE.delete, ...rangeFields(step.range), step.withPrevious];
    case 'transaction':
      return [CODE.transaction, ...fieldsOf(step.transaction)];
  }
}

/** Returns null if the bytes are not a valid transaction. Its values are views of the bytes. */
export function decodeTransaction(bytes: Uint8Array): TransactionRequest | null {
  try {
    const fields: unknown = packer.unpack(bytes);
    if (!Array.isArray(fields)) return null;
    const omitsLarge = fields.length === 4 && fields[3] === true;
    const transaction = parse(omitsLarge ? fields.slice(0, 3) : fields, limits.transactionDepthMax);
    if (transaction === null) return null;
    if (omitsLarge) return { ...transaction, omitsLarge };
    return comparesLeaseNames(transaction) ? null : transaction;
  } catch {
    // Invalid MessagePack, or a choice that cannot be converted to an index.
    return null;
  }
}

const comparesLeaseNames = ({ conditions, ifHeld, otherwise }: TransactionRequest): boolean =>
  conditions.some(({ operand }) => typeof operand === 'bigint') ||
  [...ifHeld, ...otherwise].some(
    (step) => step.step === 'transaction' && comparesLeaseNames(step.transaction),
  );

function parse(
  [conditions, ifHeld, otherwise, ...rest]: readonly unknown[],
  depth: number,
): TransactionRequest | null {
  if (depth === 0 || rest.length > 0) return null;
  const parsed = {
    conditions: parseAll(conditions, parseComparison),
    ifHeld: parseAll(ifHeld, (fields) => parseStep(fields, depth)),
    otherwise: parseAll(otherwise, (fields) => parseStep(fields, depth)),
  };
  const { conditions: all, ifHeld: steps, otherwise: others } = parsed;
  return all === null || steps === null || others === null
    ? null
    : { conditions: all, ifHeld: steps, otherwise: others };
}

function parseAll<T>(encoded: unknown, parseOne: (fields: readonly unknown[]) => T | null): T[] | null {
  if (!Array.isArray(encoded)) return null;
  const all: T[] = [];
  for (const fields of encoded) {
    const one = Array.isArray(fields) ? parseOne(fields) : null;
    if (one === null) return null;
    all.push(one);
  }
  return all;
}

function parseRange(start: unknown, end: unknown): KeyRange | null {
  const isBound = (field: unknown): field is Uint8Array => isBytes(field) && field.length <= BOUND_BYTES_MAX;
  if (!isBound(start) || (end !== null && !isBound(end))) return null;
  return { start: textOf(start), end: end === null ? null : textOf(end) };
}

function parseComparison(fields: readonly unknown[]): Comparison | null {
  const [start, end, target, relation, operand] = fields;
  const range = parseRange(start, end);
  const by = comparedBy[target as number];
  const holds = relations[relation as number];
  if (range === null || by === undefined || holds === undefined || fields.length !== 5) return null;
  const isLeaseName = by === 'lease' && typeof operand === 'bigint' && BigInt.asIntN(64, operand) === operand;
  if (by === 'value' ? !isBytes(operand) : !isUint(operand) && !isLeaseName) return null;
  return { range, by, relation: holds, operand: operand as Comparison['operand'] };
}

function parseStep([code, ...fields]: readonly unknown[], depth: number): TransactionStep | null {
  switch (code) {
    case CODE.get: {
      const selection = parseSelection(fields);
      return selection === null ? null : { step: 'get', selection };
    }
    case CODE.put: {
      const [key, value, lease, withPrevious] = fields;
      const name = decodeKey(key);
      if (name === null || fields.length !== 4 || typeof withPrevious !== 'boolean') return null;
      if ((value !== null && !isBytes(value)) || (lease !== null && !isUint(lease))) return null;
      return { step: 'put', key: name, value, lease, withPrevious };
    }
    case CODE.delete: {
      const [start, end, withPrevious] = fields;
      const range = parseRange(start, end);
      if (range === null || typeof withPrevious !== 'boolean' || fields.length !== 3) return null;
      return { step: 'delete', range, withPrevious };
    }
    case CODE.transaction: {
      const transaction = parse(fields, depth - 1);
      return transaction === null ? null : { step: 'transaction', transaction };
    }
    default:
      return null;
  }
}

function parseSelection(fields: readonly unknown[]): Selection | null {
  const [start, end, limit, sort, isDescending, what, ...bounds] = fields;
  const range = parseRange(start, end);
  const by = sortedBy[sort as number];
  const kind = wanted[what as number];
  if (range === null || by === undefined || kind === undefined || typeof isDescending !== 'boolean')
    return null;
  if (!isUint(limit) || bounds.length !== 4 || !bounds.every(isUint)) return null;
  const [modifiedMin, modifiedMax, createdMin, createdMax] = bounds as [number, number, number, number];
  const between = { modifiedMin, modifiedMax, createdMin, createdMax };
  return { range, limit, sortedBy: by, isDescending, ...between, what: kind };
}

/** A placeholder for the version of the transaction that produced a result. It compares above all real versions. */
export const OWN_VERSION = Number.MAX_SAFE_INTEGER;

// Encoded results carry no step types: the decoder takes them from the transaction. Only an omitted result has one field.

export const encodeResult = (result: TransactionResult): Uint8Array => packer.pack(resultFields(result));

const resultFields = ({ held, results }: TransactionResult): unknown[] => [
  held,
  results.map(stepResultFields),
];

function stepResultFields(result: StepResult): unknown[] {
  switch (result.step) {
    case 'get':
      return [result.count, result.isMore, result.found.map(foundFields)];
    case 'put':
      return result.previous === null ? [] : foundFields(result.previous);
    case 'delete':
      return [result.deleted, result.previous.map(foundFields)];
    case 'omitted':
      return [result.at];
    case 'transaction':
      return resultFields(result);
  }
}

const foundFields = ({ key, value, created, changes, modified, lease }: FoundKey): unknown[] => [
  ...[encodeKey(key), value, created, changes, modified, lease],
];

type Found = readonly [Uint8Array, Uint8Array, number, number, number, number];

/**
 * Decodes the output of `encodeResult` for a transaction that was executed at `version`. The values are views
 * of the bytes.
 */
export function decodeResult(
  transaction: TransactionRequest,
  version: number,
  bytes: Uint8Array,
): TransactionResult {
  return readResult(transaction, version, packer.unpack(bytes) as readonly unknown[]);
}

/**
 * The stored results of a repeated batch. An `outcome` is decoded only when it is read, never while the entry is applied: if a client
 * reuses the number of a different request, the stored value is arbitrary bytes.
 */
export const withOutcomes = (ops: readonly Op[], stored: readonly OpResult[]): OpResult[] =>
  stored.map((result, i) => {
    const op = ops[i];
    const { version, value } = result;
    if (op?.op !== 'transaction' || op.transaction === null || value === undefined) return result;
    const { transaction } = op;
    return {
      ...result,
      get outcome() {
        return decodeResult(transaction, version, value);
      },
    };
  });

function readResult(
  transaction: TransactionRequest,
  version: number,
  fields: readonly unknown[],
): TransactionResult {
  const [held, results] = fields as readonly [boolean, readonly unknown[][]];
  const steps = held ? transaction.ifHeld : transaction.otherwise;
  return { held, results: steps.map((step, i) => readStep(step, version, results[i] ?? [])) };
}

function readStep(step: TransactionStep, version: number, fields: readonly unknown[]): StepResult {
  if (fields.length === 1) return { step: 'omitted', at: fields[0] as number };
  const read = ([key, value, created, changes, changed, lease]: Found): FoundKey => ({
    ...{ key: textOf(key), value, changes, lease },
    created: created === OWN_VERSION ? version : created,
    modified: changed === OWN_VERSION ? version : changed,
  });
  switch (step.step) {
    case 'get': {
      const [count, isMore, found] = fields as readonly [number, boolean, readonly Found[]];
      return { step: 'get', count, isMore, found: found.map(read) };
    }
    case 'put':
      return { step: 'put', previous: fields.length === 0 ? null : read(fields as unknown as Found) };
    case 'delete': {
      const [deleted, previous] = fields as readonly [number, readonly Found[]];
      return { step: 'delete', deleted, previous: previous.map(read) };
    }
    case 'transaction':
      return { step: 'transaction', ...readResult(step.transaction, version, fields) };
  }
}
