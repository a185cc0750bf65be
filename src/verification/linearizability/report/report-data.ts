import type { Blocked, CheckResult, KeyResult } from '../checker.ts';
import type {
  History,
  Invocation,
  KeyCondition,
  KeyInvocation,
  Operation,
  OperationOutcome,
  OperationResult,
} from '../history.ts';
import { isRead } from '../kinds.ts';
import { clientName, showText } from '../text.ts';

/** The data that is embedded in the page as JSON. All strings are shortened and escaped for display. */
export interface ReportData {
  readonly title: string;
  readonly verdict: CheckResult['verdict'];
  readonly summary: string;
  readonly clients: readonly string[];
  readonly keys: readonly ReportKey[];
  readonly operations: readonly ReportOperation[];
  readonly faults: readonly ReportFault[];
}

export interface ReportKey {
  readonly name: string;
  readonly verdict: CheckResult['verdict'];
  readonly operations: readonly number[];
  /** A legal order, and the state after each of its operations. */
  readonly order: readonly number[];
  readonly states: readonly string[];
  readonly blocked: ReportBlocked | null;
}

/** The operation that cannot be linearized, the explanation, and the operations that wrote the value it read. */
export interface ReportBlocked {
  readonly operation: number;
  readonly text: string;
  readonly writers: readonly number[];
}

export interface ReportOperation {
  /** Indexes into `clients` and `keys`. */
  readonly client: number;
  readonly key: number;
  /** The request and the response, formatted for display. */
  readonly asked: string;
  readonly answered: string;
  /** Whether the operation changed the key, or may have. */
  readonly isWrite: boolean;
  readonly outcome: OperationOutcome;
  readonly callMs: number;
  readonly returnMs: number | null;
}

export interface ReportFault {
  readonly message: string;
  readonly operations: readonly number[];
}

/** Converts a check result to the page's data, with illegal keys first. */
export function reportData(title: string, history: History, result: CheckResult): ReportData {
  const { compare } = new Intl.Collator('en', { numeric: true });
  const rank = { illegal: 0, unknown: 1, ok: 2 };
  const checked = result.keys.toSorted((a, b) => rank[a.verdict] - rank[b.verdict] || compare(a.key, b.key));
  const positions = new Map(
    checked.flatMap(({ keys }, position) => keys.map((key) => [key, position] as const)),
  );
  const keys = checked.map((key) => reportKey(key, history));
  // Also list the keys that had no operations to check.
  for (const { key } of history.operations) {
    if (positions.has(key)) continue;
    positions.set(key, keys.length);
    keys.push({ name: showText(key), verdict: 'ok', operations: [], order: [], states: [], blocked: null });
  }
  const byKey = keys.map((): number[] => []);
  for (const [index, { key }] of history.operations.entries())
    byKey[positions.get(key) as number]?.push(index);
  const clients = [...new Set(history.operations.map(({ client }) => client))];
  clients.sort(compare);
  const clientIndexes = new Map(clients.map((client, position) => [client, position]));
  return {
    title,
    verdict: result.verdict,
    summary: summaryOf(history, result, keys.length, clients.length),
    clients: clients.map(clientName),
    keys: keys.map((key, position) => ({ ...key, operations: byKey[position] ?? [] })),
    operations: history.operations.map((operation) =>
      reportOperation(
        operation,
        clientIndexes.get(operation.client) as number,
        positions.get(operation.key) as number,
      ),
    ),
    faults: result.versionFaults.map(({ message, operations }) => ({ message, operations })),
  };
}

function summaryOf({ operations }: History, result: CheckResult, keys: number, clients: number): string {
  const count = (n: number, noun: string): string => `${n.toLocaleString('en')} ${noun}${n === 1 ? '' : 's'}`;
  const limit = result.limit === undefined ? '' : ` · ran out of ${result.limit}`;
  return `${count(operations.length, 'operation')} by ${count(clients, 'client')} on ${count(keys, 'key')} · model ${result.model}${limit}`;
}

function reportKey(key: KeyResult, history: History): ReportKey {
  const { blocked } = key;
  return {
    name: key.keys.map(showText).join(', '),
    verdict: key.verdict,
    operations: [],
    order: key.order,
    states: key.states(),
    blocked: blocked === undefined ? null : reportBlocked(key, blocked, history),
  };
}

function reportBlocked(key: KeyResult, blocked: Blocked, { operations }: History): ReportBlocked {
  const operation = operations[blocked.operation] as Operation;
  const count = key.order.length;
  const after =
    count === 0
      ? 'At the start of the history'
      : `After the ${count.toLocaleString('en')} operation${count === 1 ? '' : 's'} in the order shown`;
  const exact = blocked.isFirst
    ? ''
    : ' The budget ran out, so an earlier operation may be the first violation.';
  const read = operation.result?.value;
  return {
    operation: blocked.operation,
    text: `${after}, the ${operation.kind} by ${clientName(operation.client)} cannot be linearized: ${blocked.reason}. No other order works either.${exact}`,
    writers: read === undefined ? [] : key.operations.filter((index) => operations[index]?.value === read),
  };
}

function reportOperation(operation: Operation, client: number, key: number): ReportOperation {
  const { outcome, callMs, returnMs, kind, result } = operation;
  return {
    client,
    key,
    asked: askedText(operation),
    answered: answeredText(operation),
    isWrite: !isRead(kind) && kind !== 'check' && (result === undefined || result.status === 'ok'),
    outcome,
    callMs,
    returnMs,
  };
}

const stepText = (step: Invocation): string =>
  step.kind === 'transaction' ? `(${askedText(step)})` : `${askedText(step)} ${showText(step.key)}`;

function conditionText({ key, version, value, when }: KeyCondition): string {
  const what = version === undefined ? (value === undefined ? when : showText(value)) : `version ${version}`;
  return `${showText(key)} is ${what}`;
}

function transactionText({ conditions = [], ifHeld = [], otherwise = [] }: KeyInvocation): string {
  const branches = [ifHeld, otherwise].map((steps) => steps.map(stepText).join('; ') || 'nothing');
  const condition = conditions.map(conditionText).join(' and ');
  return condition === ''
    ? `transaction: ${branches[0]}`
    : `transaction: if ${condition}: ${branches.join(', else: ')}`;
}

function askedText(asked: KeyInvocation): string {
  const { kind, value, version, ttlMs, when, by, initial, ops } = asked;
  if (kind === 'transaction') return transactionText(asked);
  const parts: string[] = [kind];
  if (value !== undefined) parts.push(showText(value));
  if (by !== undefined) parts.push(`by ${by}`);
  if (initial !== undefined) parts.push(`initial ${initial}`);
  if (version !== undefined) parts.push(`for version ${version}`);
  if (when !== undefined && when !== 'always') parts.push(`if ${when}`);
  if (ttlMs !== undefined && ttlMs > 0) parts.push(`TTL ${ttlMs} ms`);
  if (ops !== undefined) parts.push(`of ${ops.map(askedText).join('; ')}`);
  return parts.join(' ');
}

function answeredText({ outcome, result }: Operation): string {
  if (outcome === 'fail') return 'failed';
  if (outcome === 'unknown' || result === undefined) return '?';
  return resultText(result);
}

function resultText({ status, value, version, ttlMs, results, held }: OperationResult): string {
  const parts: string[] = held === undefined ? [] : [held ? 'held' : 'did not hold'];
  if (status !== 'ok') parts.push(status);
  if (value !== undefined) parts.push(showText(value));
  if (version !== undefined) parts.push(`version ${version}`);
  if (ttlMs !== undefined && ttlMs > 0) parts.push(`TTL ${ttlMs} ms`);
  if (results !== undefined) parts.push(results.map(resultText).join('; '));
  return parts.length === 0 ? 'ok' : parts.join(', ');
}
