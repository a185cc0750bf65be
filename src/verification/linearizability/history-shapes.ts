import {
  allowFields,
  asNumber,
  asObject,
  asOneOf,
  asText,
  asTime,
  asVersion,
  optional,
  type JsonObject,
} from './history-fields.ts';
import {
  conditions,
  resultStatuses,
  type Invocation,
  type KeyCondition,
  type KeyInvocation,
  type OperationKind,
  type OperationResult,
  type ResultStatus,
} from './history.ts';
import { batchKinds, kinds, stepFields } from './kinds.ts';
import { takenBranch, transactionOf } from './transactions.ts';

const kindNames = Object.keys(kinds) as OperationKind[];
const BATCH_OPS_MAX = 1_000;

export const readKind = (fields: JsonObject, allowed: readonly OperationKind[] = kindNames): OperationKind =>
  asOneOf(fields['kind'], allowed, 'kind');

/** The fields of this kind of operation, in addition to the common ones. */
export const fieldsOf = (kind: OperationKind): readonly string[] => [
  ...kinds[kind].needs,
  ...kinds[kind].may,
];

/** Parses the request part of an operation. */
export function readInvocation(kind: OperationKind, fields: JsonObject): Invocation {
  const asked = readKeyInvocation(kind, fields);
  if (kind !== 'transaction') return { key: asText(fields['key'], 'key'), ...asked };
  if (fields['key'] !== undefined)
    throw new Error('a transaction has no "key"; its keys belong in its conditions and steps');
  return transactionOf(asked);
}

/** Parses the request part of an operation, except for the key. */
function readKeyInvocation(kind: OperationKind, fields: JsonObject): KeyInvocation {
  const { needs, may, whens = [] } = kinds[kind];
  for (const name of needs) if (fields[name] === undefined) throw new Error(`a ${kind} needs "${name}"`);
  const has = (name: keyof KeyInvocation): boolean => needs.includes(name) || may.includes(name);
  if (kind === 'check' && (fields['version'] === undefined) === (fields['when'] === undefined))
    throw new Error('a check needs either "version" or "when"');
  return {
    kind,
    ...optional('value', fields, (value) => asText(value, 'value')),
    ...(has('version') ? optional('version', fields, asVersion) : {}),
    ...optional('ttlMs', fields, (value) => asTime(value, 'ttlMs', 0)),
    ...optional('when', fields, (value) => asOneOf(value, whens, 'when')),
    ...optional('by', fields, (value) => asNumber(value, 'by')),
    ...optional('initial', fields, (value) => asNumber(value, 'initial')),
    ...optional('ops', fields, readOps),
    ...optional('conditions', fields, (value) => listOf(value, 'conditions').map(readCondition)),
    ...optional('ifHeld', fields, (value) => listOf(value, 'ifHeld').map(readStep)),
    ...optional('otherwise', fields, (value) => listOf(value, 'otherwise').map(readStep)),
  };
}

function readOps(value: unknown): KeyInvocation[] {
  if (!Array.isArray(value) || value.length === 0 || value.length > BATCH_OPS_MAX)
    throw new Error(`"ops" must be a list of 1 to ${BATCH_OPS_MAX} operations`);
  return value.map((each: unknown) => {
    const fields = asObject(each, 'an operation of a batch');
    const kind = readKind(fields, batchKinds);
    allowFields(fields, ['kind', ...fieldsOf(kind)], `a ${kind} in a batch`);
    return readKeyInvocation(kind, fields);
  });
}

function listOf(value: unknown, name: string): unknown[] {
  if (!Array.isArray(value) || value.length > BATCH_OPS_MAX)
    throw new Error(`"${name}" must be a list of at most ${BATCH_OPS_MAX} items`);
  return value;
}

function readCondition(value: unknown): KeyCondition {
  const fields = asObject(value, 'a condition');
  allowFields(fields, ['key', 'version', 'value', 'when'], 'a condition');
  if (Object.keys(fields).length !== 2)
    throw new Error('a condition needs a "key", and either "version", "value" or "when"');
  const whens = conditions.filter((when) => when !== 'always');
  return {
    key: asText(fields['key'], 'key'),
    ...optional('version', fields, asVersion),
    ...optional('value', fields, (value) => asText(value, 'value')),
    ...optional('when', fields, (value) => asOneOf(value, whens, 'when')),
  };
}

function readStep(value: unknown): Invocation {
  const fields = asObject(value, 'a step of a transaction');
  const kind = readKind(fields, Object.keys(stepFields) as OperationKind[]);
  allowFields(fields, ['kind', 'key', ...(stepFields[kind] ?? [])], `a ${kind} in a transaction`);
  return readInvocation(kind, fields);
}

const resultFields = ['status', 'value', 'version', 'ttlMs', 'results'];

export function readResult(asked: KeyInvocation, value: unknown, isPart = false): OperationResult {
  const { kind } = asked;
  const shape = kinds[kind];
  const fields = asObject(value ?? {}, '"result"');
  if (kind === 'transaction') return readTransactionResult(asked, fields);
  allowFields(fields, resultFields, '"result"');
  const status = asOneOf(fields['status'] ?? 'ok', resultStatuses, 'result.status');
  if (!mayAnswer(asked, status, isPart)) throw new Error(`this ${kind} cannot have the status "${status}"`);
  const isOk = status === 'ok';
  const result: OperationResult = {
    status,
    ...optional('value', fields, (value) => asText(value, 'result.value')),
    ...optional('version', fields, asVersion),
    ...optional('ttlMs', fields, (value) => asTime(value, 'result.ttlMs', 0)),
    ...optional('results', fields, (value) => readResults(asked, status, value)),
  };
  if (isOk && shape.value === 'needed' && result.value === undefined)
    throw new Error(`a ${kind} that is "ok" needs "result.value"`);
  if (result.value !== undefined && (!isOk || shape.value === undefined))
    throw new Error(`this ${kind} cannot have "result.value"`);
  if (kind === 'getm' && isOk && result.version === undefined)
    throw new Error('a getm needs "result.version"');
  if (result.ttlMs !== undefined && !(isOk && shape.value === 'needed'))
    throw new Error('"result.ttlMs" is only allowed for reads that are "ok"');
  const isAbsent = kind === 'check' && asked.when === 'absent';
  const allowsVersion = isOk
    ? shape.hasVersion && !isAbsent
    : status === 'version-mismatch' || status === 'exists';
  if (result.version !== undefined && !allowsVersion)
    throw new Error(`this ${kind} cannot have "result.version"`);
  if (status === 'not-applied' && !isPart && result.results === undefined)
    throw new Error('a batch that was not applied needs "result.results"');
  return result;
}

function mayAnswer(
  { kind, when, version, initial }: KeyInvocation,
  status: ResultStatus,
  isPart: boolean,
): boolean {
  if (isPart && status === 'not-applied') return true;
  if (!kinds[kind].answers.includes(status)) return false;
  switch (status) {
    case 'exists':
      return when === 'absent';
    case 'version-mismatch':
      return version !== undefined;
    case 'not-found':
      if (kind === 'increment' || kind === 'decrement') return initial === undefined;
      if (kind === 'check') return version !== undefined;
      return when === 'present' || !(kind === 'set' || kind === 'append' || kind === 'prepend');
    default:
      return true;
  }
}

function readResults(
  { kind, ops = [] }: KeyInvocation,
  status: ResultStatus,
  value: unknown,
): OperationResult[] {
  if (kind !== 'batch' || !Array.isArray(value) || value.length !== ops.length)
    throw new Error('"result.results" must be a list with one result for each operation of a batch');
  const results = value.map((each: unknown, at) => readResult(ops[at] as KeyInvocation, each, true));
  const isFailure = (result: OperationResult, at: number): boolean =>
    result.status !== 'ok' && result.status !== 'not-applied' && !isIdle(ops[at] as KeyInvocation, result);
  const isOk = status === 'ok';
  if (
    results.some(isFailure) === isOk ||
    results.some((result) => result.status === (isOk ? 'not-applied' : 'ok'))
  )
    throw new Error(`the results are inconsistent with the batch status "${status}"`);
  return results;
}

function readTransactionResult(asked: KeyInvocation, fields: JsonObject): OperationResult {
  allowFields(fields, ['status', 'held', 'results'], 'the "result" of a transaction');
  const status = asOneOf(fields['status'] ?? 'ok', kinds.transaction.answers, 'result.status');
  const { held, results } = fields;
  if (typeof held !== 'boolean') throw new Error('a transaction that is "ok" needs "result.held"');
  const steps = takenBranch(asked, held);
  if (!Array.isArray(results) || results.length !== steps.length)
    throw new Error(
      '"result.results" must be a list with one result for each step that the transaction executed',
    );
  return { status, held, results: steps.map((step, at) => readResult(step, results[at])) };
}

/** True for an unconditional delete of a missing key, which does not make its batch fail. */
const isIdle = ({ kind, version }: KeyInvocation, { status }: OperationResult): boolean =>
  kind === 'delete' && version === undefined && status === 'not-found';
