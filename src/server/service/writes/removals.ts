import type { AccessChange } from '../../../api/access-change.ts';
import type { Op } from '../../../api/ops.ts';
import { putsOf } from '../../../api/transaction.ts';
import { KvraftError } from '../../../common/errors.ts';
import { needsLog } from '../../../state/redis/command.ts';
import { rowOf } from '../../../state/redis/table.ts';

/**
 * Whether an operation is known to add no data without running it. That includes the reads and conditions that accompany a removal,
 * and lease renewals, because their keys would expire otherwise.
 */
export function onlyRemoves(op: Op): boolean {
  switch (op.op) {
    case 'delete':
    case 'flush':
    case 'touch':
    case 'invalidate':
    case 'check':
    case 'lease-revoke':
    case 'lease-keep-alive':
      return true;
    case 'visit':
      return op.vivifyTtlMs === null;
    case 'transaction':
      return op.transaction !== null && putsOf(op.transaction).length === 0;
    case 'redis':
      return op.request?.commands.every(isRedisRemoval) === true;
    case 'access':
      return op.change !== null && isAccessRemoval(op.change);
    case 'set':
    case 'cas':
    case 'getset':
    case 'append':
    case 'prepend':
    case 'increment':
    case 'put-hash':
    case 'lease-grant':
    case 'lease-open':
      return false;
  }
}

function isRedisRemoval(args: readonly string[]): boolean {
  const row = rowOf(args);
  return (
    row !== undefined && (row.quotaRule === 'waived' || !needsLog(row, args) || row.name === 'script|flush')
  );
}

/** An etcd client needs the token of a login before it can delete anything. */
const isAccessRemoval = (change: AccessChange): boolean =>
  change.action.startsWith('remove-') ||
  (change.action === 'set-alarm' && !change.on) ||
  (change.action === 'add-token' && change.isLogin === true);

/** Removals must not be retried together with the other operations. After a permanent error, the client sends each call alone. */
export const onlyRemovalsError = (ops: readonly Op[]): KvraftError =>
  new KvraftError(
    'NO_SPACE',
    'the disk is full or nearly full, so only removals are accepted: remove data or add disk space',
    { retryable: !ops.some(onlyRemoves) },
  );
