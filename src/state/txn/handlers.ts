/** The function that applies each operation of the table in `operations.ts`. */
import type { OpName } from '../../api/operations.ts';
import type { Op } from '../../api/ops.ts';
import type { OpResult } from '../../api/replies.ts';
import * as functions from './run-op.ts';
import { runTransaction } from './run-transaction.ts';
import type { Txn } from './txn.ts';

type Handler<O extends Op = Op> = (txn: Txn, op: O) => OpResult;

const handlers: { readonly [Name in OpName]: Handler<Extract<Op, { readonly op: Name }>> } = {
  set: functions.runSet,
  cas: functions.runCas,
  delete: functions.runDelete,
  append: functions.runAppend,
  prepend: functions.runAppend,
  increment: functions.runIncrement,
  touch: functions.runTouch,
  'put-hash': functions.runPutHash,
  check: functions.runCheck,
  flush: functions.runFlush,
  'lease-grant': functions.runLeaseGrant,
  'lease-keep-alive': functions.runLeaseKeepAlive,
  'lease-revoke': functions.runLeaseRevoke,
  getset: functions.runGetset,
  access: functions.runAccess,
  'lease-open': functions.runLeaseGrant,
  transaction: runTransaction,
  redis: functions.runRedis,
  visit: functions.runVisit,
  invalidate: functions.runInvalidate,
};

const byName = new Map(Object.entries(handlers));

/** The handler accepts only operations of this one's type. */
export const handlerOf = ({ op }: Op): Handler => byName.get(op) as Handler;
