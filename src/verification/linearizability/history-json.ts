import { invalid, messageOf } from '../../common/errors.ts';
import {
  allowFields,
  asClient,
  asObject,
  asOneOf,
  asTime,
  optional,
  type JsonObject,
} from './history-fields.ts';
import { fieldsOf, readInvocation, readKind, readResult } from './history-shapes.ts';
import {
  modelNames,
  outcomes,
  versionScopes,
  type History,
  type HistoryHeader,
  type KeyInvocation,
  type Operation,
  type OperationResult,
} from './history.ts';
import { bytesOfText, isRaw, type Text } from './text.ts';

/** The value of `format` in a history's header. */
const HISTORY_FORMAT = 'kvraft-history';
const HISTORY_FORMAT_VERSION = 1;

/** Reads a history line by line (docs/internals/history-format.md). */
export class HistoryReader {
  readonly #operations: Operation[] = [];
  #header: HistoryHeader = {};
  #lineNumber = 0;
  #started = false;

  /** Parses the next line. Throws `INVALID_ARGUMENT` with the line number if the line is invalid. */
  line(text: string): void {
    this.#lineNumber++;
    if (text.trim() === '') return;
    try {
      const fields = parseObject(text);
      if (!this.#started && 'format' in fields) this.#header = readHeader(fields);
      else this.#operations.push(readOperation(fields));
      this.#started = true;
    } catch (error) {
      throw invalid(`line ${this.#lineNumber}: ${messageOf(error)}`);
    }
  }

  history(): History {
    return { header: this.#header, operations: this.#operations };
  }
}

/** Parses a whole JSON Lines file. Throws `INVALID_ARGUMENT` with the number of the first invalid line. */
export function parseHistory(file: Uint8Array): History {
  const reader = new HistoryReader();
  const decoder = new TextDecoder('utf-8', { fatal: true });
  for (let start = 0, number = 1; start < file.length; number++) {
    const newline = file.indexOf(10, start);
    const end = newline < 0 ? file.length : newline;
    let line: string;
    try {
      line = decoder.decode(file.subarray(start, end));
    } catch {
      throw invalid(`line ${number}: not UTF-8`);
    }
    reader.line(line);
    start = end + 1;
  }
  return reader.history();
}

/** Yields the lines of a history, each with its newline. The header comes first, unless it is empty. */
export function* formatHistory(history: History): Generator<string> {
  if (Object.keys(history.header).length > 0) yield `${JSON.stringify(writeHeader(history.header))}\n`;
  for (const operation of history.operations) yield `${JSON.stringify(writeOperation(operation))}\n`;
}

const headerFields = ['format', 'formatVersion', 'model', 'clockToleranceMs', 'versionScope', 'note'];
const commonFields = ['client', 'kind', 'key', 'callMs', 'returnMs', 'outcome', 'result', 'note'];

function parseObject(text: string): JsonObject {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new Error(`not JSON: ${messageOf(error)}`, { cause: error });
  }
  return asObject(value, 'the line');
}

function readHeader(fields: JsonObject): HistoryHeader {
  allowFields(fields, headerFields, 'the header');
  if (fields['format'] !== HISTORY_FORMAT) throw new Error(`"format" must be "${HISTORY_FORMAT}"`);
  if (fields['formatVersion'] !== HISTORY_FORMAT_VERSION) {
    throw new Error(`"formatVersion" must be ${HISTORY_FORMAT_VERSION}, the only supported version`);
  }
  return {
    ...optional('model', fields, (value) => asOneOf(value, modelNames, 'model')),
    ...optional('clockToleranceMs', fields, (value) => asTime(value, 'clockToleranceMs', 0)),
    ...optional('versionScope', fields, (value) => asOneOf(value, versionScopes, 'versionScope')),
  };
}

function readOperation(fields: JsonObject): Operation {
  const kind = readKind(fields);
  allowFields(fields, [...commonFields, ...fieldsOf(kind)], `a ${kind}`);
  const callMs = asTime(fields['callMs'], 'callMs', -Infinity);
  const outcome = asOneOf(fields['outcome'], outcomes, 'outcome');
  const returned = fields['returnMs'] ?? null;
  if (returned === null && outcome === 'ok') throw new Error('an operation that is "ok" needs "returnMs"');
  if (outcome !== 'ok' && fields['result'] !== undefined)
    throw new Error('only an "ok" operation has a "result"');
  const operation: Operation = {
    client: asClient(fields['client']),
    ...readInvocation(kind, fields),
    callMs,
    returnMs: returned === null ? null : asTime(returned, 'returnMs', callMs),
    outcome,
  };
  return outcome === 'ok' ? { ...operation, result: readResult(operation, fields['result']) } : operation;
}

const writeText = (text: Text): unknown =>
  isRaw(text) ? { base64: bytesOfText(text).toString('base64') } : text;

function writeHeader(header: HistoryHeader): JsonObject {
  return { format: HISTORY_FORMAT, formatVersion: HISTORY_FORMAT_VERSION, ...header };
}

function writeOperation(operation: Operation): JsonObject {
  const { client, key, callMs, returnMs, outcome, result, ...invocation } = operation;
  return {
    client,
    ...writeInvocation({ key, ...invocation }),
    callMs,
    returnMs: returnMs ?? undefined,
    outcome,
    result: result && writeResult(result),
  };
}

function writeInvocation(invocation: KeyInvocation & { readonly key?: Text }): JsonObject {
  const { kind, key, ops, conditions, ifHeld, otherwise, ...rest } = invocation;
  return {
    kind,
    // A transaction's keys are in its conditions and steps.
    ...writeTexts(kind === 'transaction' || key === undefined ? rest : { key, ...rest }),
    ops: ops?.map(writeInvocation),
    conditions: conditions?.map(writeTexts),
    ifHeld: ifHeld?.map(writeInvocation),
    otherwise: otherwise?.map(writeInvocation),
  };
}

const writeTexts = ({ key, value, ...rest }: { readonly key?: Text; readonly value?: Text }): JsonObject => ({
  key: key === undefined ? undefined : writeText(key),
  value: value === undefined ? undefined : writeText(value),
  ...rest,
});

function writeResult({ value, results, ...rest }: OperationResult): JsonObject {
  return {
    ...rest,
    value: value === undefined ? undefined : writeText(value),
    results: results?.map(writeResult),
  };
}
