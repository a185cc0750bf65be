/** Converts history operations to etcd requests, and etcd responses to history results. Revisions serve as versions. */
import type { Prng } from '../../../base/prng.ts';
import { filled } from '../../../server/protocols/etcd/answers/calling.ts';
import type { Draft, ValueOf } from '../../../server/protocols/etcd/wire/message.ts';
import type { KeyValue } from '../../../server/protocols/etcd/wire/messages/header.ts';
import {
  Compare,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  type RequestOp,
  type ResponseOp,
  type TxnRequest,
  type TxnResponse,
} from '../../../server/protocols/etcd/wire/messages/kv.ts';
import {
  takenBranch,
  transactionOf,
  type Invocation,
  type KeyCondition,
  type KeyInvocation,
  type OperationResult,
} from '../../linearizability/index.ts';
import type { SeenRecord } from '../watch-log.ts';

export const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1');
export const textOf = (bytes: Uint8Array | string = ''): string =>
  typeof bytes === 'string' ? bytes : Buffer.from(bytes).toString('latin1');

const compareOf = ({ key, version, value, when }: KeyCondition): ValueOf<typeof Compare> => {
  const about = { key: bytesOf(key) };
  if (version !== undefined) return filled(Compare, { ...about, target: 'MOD', mod_revision: version });
  if (value !== undefined) return filled(Compare, { ...about, target: 'VALUE', value: bytesOf(value) });
  return filled(Compare, { ...about, target: 'CREATE', result: when === 'absent' ? 'EQUAL' : 'GREATER' });
};

function requestOf(step: Invocation): RequestOp {
  const key = bytesOf(step.key);
  switch (step.kind) {
    case 'set':
      return { request_put: filled(PutRequest, { key, value: bytesOf(step.value ?? '') }) };
    case 'delete':
      return { request_delete_range: filled(DeleteRangeRequest, { key }) };
    case 'transaction':
      return { request_txn: txnOf(step) };
    default:
      return { request_range: filled(RangeRequest, { key }) };
  }
}

export const txnOf = ({ conditions = [], ifHeld = [], otherwise = [] }: KeyInvocation): TxnRequest => ({
  compare: conditions.map(compareOf),
  success: ifHeld.map(requestOf),
  failure: otherwise.map(requestOf),
});

/** Converts a key-value pair, or its absence, to a read result. */
export const found = (kv: Draft<ValueOf<typeof KeyValue>> | undefined): OperationResult =>
  kv === undefined
    ? { status: 'not-found' }
    : { status: 'ok', value: textOf(kv.value), version: kv.mod_revision ?? 0 };

export const recordOf = ({
  value,
  mod_revision: version = 0,
}: Draft<ValueOf<typeof KeyValue>>): SeenRecord => ({
  version,
  value: textOf(value),
});

function resultOf(step: Invocation, response: Draft<ResponseOp>, revision: number): OperationResult {
  switch (step.kind) {
    case 'set':
      return { status: 'ok', version: revision };
    case 'delete':
      return response.response_delete_range?.deleted === 1
        ? { status: 'ok', version: revision }
        : { status: 'not-found' };
    case 'transaction':
      return txnResult(step, response.response_txn ?? {}, revision);
    default:
      return found(response.response_range?.kvs?.[0]);
  }
}

/** Converts a transaction's response. `revision` is the store's revision just after the transaction. */
export function txnResult(
  asked: KeyInvocation,
  { succeeded: held = false, responses = [] }: Draft<TxnResponse>,
  revision: number,
): OperationResult {
  const results = takenBranch(asked, held).map((step, at) => resultOf(step, responses[at] ?? {}, revision));
  return { status: 'ok', held, results };
}

export interface TransactionDraws {
  readonly keys: readonly string[];
  /** Returns the last record of a key that any client saw. */
  readonly seen: (key: string) => SeenRecord | undefined;
  readonly value: () => string;
}

/** Draws a random, possibly nested transaction. It never writes a key twice, because etcd rejects that. */
export function drawTransaction(prng: Prng, draws: TransactionDraws, depth = 2): Invocation {
  const { keys, seen } = draws;
  const anyKey = (): string => keys[prng.below(keys.length)] as string;
  const condition = (): KeyCondition => {
    const key = anyKey();
    const record = seen(key);
    if (record === undefined || prng.chance(0.3))
      return { key, when: prng.chance(0.5) ? 'absent' : 'present' };
    return prng.chance(0.5) ? { key, version: record.version } : { key, value: record.value };
  };
  const branch = (): Invocation[] => {
    const free = [...keys];
    const steps: Invocation[] = [];
    for (let left = prng.below(4); left > 0 && free.length > 0; left--) {
      if (depth > 0 && prng.chance(0.2)) {
        const own = free.splice(0, 1 + prng.below(free.length));
        steps.push(drawTransaction(prng, { ...draws, keys: own }, depth - 1));
        continue;
      }
      const kind = prng.chance(0.4) ? 'getm' : prng.chance(0.75) ? 'set' : 'delete';
      const [key] = kind === 'getm' ? [anyKey()] : free.splice(prng.below(free.length), 1);
      steps.push({ kind, key: key as string, ...(kind === 'set' && { value: draws.value() }) });
    }
    return steps;
  };
  const ifHeld = branch();
  const conditions = Array.from({ length: prng.below(3) }, condition);
  const isEmpty = conditions.length === 0 && ifHeld.length === 0;
  return transactionOf({
    conditions: isEmpty ? [condition()] : conditions,
    ifHeld,
    otherwise: branch(),
  });
}
