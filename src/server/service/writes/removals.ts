import type { Op } from '../../../api/ops.ts';
import { putsOf } from '../../../api/transaction.ts';
import { KvraftError } from '../../../common/errors.ts';
import { rowOf } from '../../../state/redis/table.ts';

/** Whether an operation is known to add no data without running it. A lease renewal counts, because its keys would expire otherwise. */
export function onlyRemoves(op: Op): boolean {
  if (op.op === 'transaction') return op.transaction !== null && putsOf(op.transaction).length === 0;
  if (op.op === 'redis')
    return op.request?.commands.every(([name = '']) => rowOf([name])?.quotaRule === 'waived') === true;
  return REMOVING.has(op.op);
}

const REMOVING: ReadonlySet<Op['op']> = new Set([
  'delete',
  'flush',
  'touch',
  'lease-revoke',
  'lease-keep-alive',
] as const);

/** Removals must not be retried together with the other operations. After a permanent error, the client sends each call alone. */
export const onlyRemovalsError = (ops: readonly Op[]): KvraftError =>
  new KvraftError(
    'NO_SPACE',
    'the disk is full or nearly full, so only removals are accepted: remove data or add disk space',
    { retryable: !ops.some(onlyRemoves) },
  );
