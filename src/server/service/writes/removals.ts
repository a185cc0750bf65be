import type { AccessChange } from '../../../api/access-change.ts';
import type { Op } from '../../../api/ops.ts';
import { putsOf } from '../../../api/transaction.ts';
import { KvraftError } from '../../../common/errors.ts';
import { needsLog } from '../../../state/redis/command.ts';
import { isEventsCommand } from '../../../state/redis/commands/pubsub.ts';
import { rowOf } from '../../../state/redis/table.ts';

/**
 * Whether a full disk still accepts an operation, because it is known to add no data without running it. That includes the reads and
 * conditions that accompany a removal, lease renewals, because their keys would expire otherwise, and changes of the configuration.
 */
export function mayUseReserve(op: Op): boolean {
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
      return op.request?.commands.every(addsNoRedisData) === true;
    case 'access':
      return op.change !== null && isUrgent(op.change);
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

function addsNoRedisData(args: readonly string[]): boolean {
  if (isEventsCommand(args)) return true;
  const row = rowOf(args);
  return (
    row !== undefined && (row.quotaRule === 'waived' || !needsLog(row, args) || row.name === 'script|flush')
  );
}

/**
 * Users, roles, tokens, quotas and settings are limited in number and size. A leaked password must be revocable, an etcd client needs a
 * token before it can delete anything, and `kvraft redis-server` applies its configuration before it opens its port.
 */
const isUrgent = (change: AccessChange): boolean => change.action !== 'set-alarm' || !change.on;

/**
 * Removals must not be retried together with the other operations. After a permanent error, the client sends each call alone.
 * `refusal` is why removals are refused too, or empty.
 */
export const fullDiskError = (ops: readonly Op[], refusal = ''): KvraftError =>
  new KvraftError(
    'NO_SPACE',
    refusal ||
      'the disk is full or nearly full, so only removals are accepted: remove data or add disk space',
    { retryable: !ops.some(mayUseReserve) },
  );
