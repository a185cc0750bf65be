/** Plain and atomic batches: the two ways to run operations on a transaction. */
import { assert } from '../../base/assert.ts';
import { rowOf } from '../../api/operations.ts';
import { type BatchCommand, type Fence, type KeyOp, type Op, isKeyOp } from '../../api/ops.ts';
import { recordVersion } from '../format/records.ts';
import { failed, type OpResult } from '../../api/replies.ts';
import type { Txn } from './txn.ts';
import { handlerOf } from './handlers.ts';

const DEFERRED = failed('deferred');
const DONE: OpResult = { status: 'ok', version: 0 };

/** Lets a replay follow the transactions of a batch, and keep them from running. */
export interface OperationGate {
  /** Called before each transaction, with its first operation. Returns null to run it, or else the result of its operations. */
  admit(op: Op, batch: BatchCommand): OpResult | null;
  /** Called after the last transaction of a plain batch. */
  end(): void;
}

/** Measures how long the operations of a command run. It has no effect on the state. */
export interface OperationTimer {
  /** Called before each command. */
  begin(): void;
  /** Called after each operation of a batch. */
  lap(): void;
}

/** Executes a batch and returns a result for each operation. */
export function runBatch(
  txn: Txn,
  batch: BatchCommand,
  gate: OperationGate | null,
  timer: OperationTimer | null,
): OpResult[] {
  const { ops, atomic, fence } = batch;
  if (txn.replySpace?.allows(0) === false) return ops.map(() => DEFERRED);
  if (fence !== undefined && !isHeld(txn, fence)) return ops.map(() => failed('fenced'));
  if (!atomic) return runPlain(txn, batch, gate, timer);
  const instead = ops[0] === undefined ? null : (gate?.admit(ops[0], batch) ?? null);
  if (instead !== null) return ops.map(() => instead);
  assert(ops.every(isKeyOp), 'an atomic batch has operations on keys only');
  return runAtomic(txn, ops, timer);
}

/** A lock is a key, and each acquisition gives it a new version. */
function isHeld(txn: Txn, { lock, token }: Fence): boolean {
  const record = txn.removeIfExpired(lock);
  return record !== undefined && recordVersion(record) === token;
}

/**
 * Commits each operation separately. After a deferred one, all the rest are deferred too, so that a retry
 * keeps their order.
 */
function runPlain(
  txn: Txn,
  batch: BatchCommand,
  gate: OperationGate | null,
  timer: OperationTimer | null,
): OpResult[] {
  const { ops } = batch;
  let last = DONE;
  const apply = (op: Op): OpResult =>
    last.status === 'deferred' ? DEFERRED : (gate?.admit(op, batch) ?? runAlone(txn, op));
  const results = new Array<OpResult>(ops.length);
  for (let at = 0; at < ops.length; at++) {
    const op = ops[at] as Op;
    last = op.op === 'redis' ? txn.redisScope.run(apply, op, ops[at + 1]) : apply(op);
    results[at] = last;
    timer?.lap();
  }
  gate?.end();
  return results;
}

function runAlone(txn: Txn, op: Op): OpResult {
  if (txn.alarms.refuses(op)) return failed('no-space');
  const run = handlerOf(op);
  // An operation without a single key begins and commits its own transaction if it writes keys.
  if (!isKeyOp(op)) return run(txn, op);
  const isDiscarded = op.op === 'delete' || (op.op === 'set' && op.when === 'always');
  return txn.beginSingle(op.key, isDiscarded) ? txn.commit(run(txn, op)) : DEFERRED;
}

/** Commits all operations or none. All of them run even after a failure, so that each failure is reported. */
function runAtomic(txn: Txn, ops: readonly KeyOp[], timer: OperationTimer | null): OpResult[] {
  const keys = ops.map(({ key }) => key);
  txn.begin('steps', keys, true);
  const results: OpResult[] = [];
  for (const op of ops) {
    const result = txn.step(op, handlerOf(op), rowOf(op).rewrites);
    if (result.status === 'deferred') return txn.abort(ops.map(() => DEFERRED));
    results.push(result);
    timer?.lap();
  }
  const isFailure = (result: OpResult, i: number): boolean => !isSuccess(ops[i] as KeyOp, result);
  if (!results.some(isFailure)) {
    const excess = txn.excess();
    if (excess === null) {
      if (txn.awaitsEviction()) return txn.abort(ops.map(() => DEFERRED));
      const { status } = txn.commit(DONE);
      assert(status === 'ok', 'the steps have passed all limits');
      return results;
    }
    results[excess.step] = failed(excess.status);
  }
  // The result of a failed batch must not report a version that a later change will get.
  const reported = ({ status, version }: OpResult): OpResult =>
    failed(status, version > txn.baseVersion ? 0 : version);
  return txn.abort(
    results.map((result, i) => (isFailure(result, i) ? reported(result) : failed('not-applied'))),
  );
}

/** An unconditional delete of a missing key does not fail its batch. */
const isSuccess = (op: KeyOp, { status }: OpResult): boolean =>
  status === 'ok' ||
  status === 'deleted' ||
  status === 'won' ||
  (status === 'not-found' && op.op === 'delete' && op.version === 0);
