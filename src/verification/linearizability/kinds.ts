/** Describes one kind of operation in a history. */
import {
  conditions,
  type Condition,
  type KeyInvocation,
  type ModelName,
  type Operation,
  type OperationKind,
  type ResultStatus,
} from './history.ts';
import { append, decrement, getset, increment, prepend, putHash, type Update } from './models/updates.ts';

export interface Kind {
  /** The models that support this kind. See `knows`. */
  readonly models: readonly ModelName[];
  /** The required (`needs`) and optional (`may`) fields, in addition to the common ones. */
  readonly needs: readonly (keyof KeyInvocation)[];
  readonly may: readonly (keyof KeyInvocation)[];
  readonly whens?: readonly Condition[];
  readonly answers: readonly ResultStatus[];
  /** Whether an `ok` result must or may include a value. */
  readonly value?: 'needed' | 'allowed';
  readonly hasVersion: boolean;
  /**
   * The effect of a successful operation: none (except on the TTL), a write of a given value, a batch, or a
   * function of the old value.
   */
  readonly effect: 'none' | 'write' | 'batch' | Update;
}

const read = {
  needs: [],
  may: [],
  answers: ['ok', 'not-found'],
  value: 'needed',
  hasVersion: true,
  effect: 'none',
} as const;
const addition = {
  needs: ['value'],
  may: ['when', 'version'],
  whens: ['always', 'present'],
  answers: ['ok', 'not-found', 'version-mismatch'],
  hasVersion: true,
} as const;
const count = {
  models: ['versioned'],
  needs: ['by'],
  may: ['initial', 'ttlMs', 'version'],
  answers: ['ok', 'not-found', 'version-mismatch', 'not-a-number'],
  value: 'allowed',
  hasVersion: true,
} as const;
/** An operation that replaces the value and returns the old one. */
const exchange = {
  models: ['versioned'],
  needs: ['value'],
  may: [],
  answers: ['ok'],
  value: 'allowed',
  hasVersion: true,
} as const;

export const kinds: { readonly [Name in OperationKind]: Kind } = {
  put: {
    models: ['register', 'append'],
    needs: ['value'],
    may: [],
    answers: ['ok'],
    hasVersion: false,
    effect: 'write',
  },
  append: { models: ['append', 'versioned'], ...addition, effect: append },
  prepend: { models: ['versioned'], ...addition, effect: prepend },
  get: { models: ['register', 'append', 'versioned'], ...read },
  getm: { models: ['versioned'], ...read },
  set: {
    models: ['versioned'],
    needs: ['value'],
    may: ['ttlMs', 'when'],
    whens: conditions,
    answers: ['ok', 'exists', 'not-found'],
    hasVersion: true,
    effect: 'write',
  },
  cas: {
    models: ['versioned'],
    needs: ['value', 'version'],
    may: ['ttlMs'],
    answers: ['ok', 'not-found', 'version-mismatch'],
    hasVersion: true,
    effect: 'write',
  },
  delete: {
    models: ['versioned'],
    needs: [],
    may: ['version'],
    answers: ['ok', 'not-found', 'version-mismatch'],
    hasVersion: true,
    effect: 'write',
  },
  increment: { ...count, effect: increment },
  decrement: { ...count, effect: decrement },
  touch: {
    models: ['versioned'],
    needs: [],
    may: ['ttlMs'],
    answers: ['ok', 'not-found'],
    value: 'allowed',
    hasVersion: true,
    effect: 'none',
  },
  'put-hash': { ...exchange, effect: putHash },
  getset: { ...exchange, effect: getset },
  check: {
    models: ['versioned'],
    needs: [],
    may: ['version', 'when'],
    whens: ['absent'],
    answers: ['ok', 'not-found', 'version-mismatch', 'exists'],
    hasVersion: true,
    effect: 'none',
  },
  batch: {
    models: ['versioned'],
    needs: ['ops'],
    may: [],
    answers: ['ok', 'not-applied'],
    hasVersion: false,
    effect: 'batch',
  },
  transaction: {
    models: ['versioned'],
    needs: [],
    may: ['conditions', 'ifHeld', 'otherwise'],
    answers: ['ok'],
    hasVersion: false,
    effect: 'batch',
  },
};

/** Whether this kind of operation is a pure read. */
export const isRead = (kind: OperationKind): boolean => kinds[kind].value === 'needed';

/** The kinds of operations allowed in a batch. */
export const batchKinds = (Object.keys(kinds) as OperationKind[]).filter(
  (kind) => kind !== 'put' && kinds[kind].effect !== 'batch' && !isRead(kind),
);

/** The kinds of steps allowed in a transaction, and the fields that each may have besides its key. */
export const stepFields: Partial<Record<OperationKind, readonly (keyof KeyInvocation)[]>> = {
  get: [],
  getm: [],
  set: ['value', 'ttlMs'],
  delete: [],
  transaction: kinds.transaction.may,
};

/** Whether the model supports the operation. The append model supports neither conditions nor versions. */
export function knows(model: ModelName, { kind, when, version, result }: Operation): boolean {
  const isVersioned =
    (when ?? 'always') !== 'always' || version !== undefined || result?.version !== undefined;
  if (kind === 'append' && model === 'append') return !isVersioned;
  return kinds[kind].models.includes(model);
}
