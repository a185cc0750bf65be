import type { RecordView } from '../../../kv/records.ts';
import type { FoundKey } from '../../../kv/transactions/transaction.ts';
import { revisionOf } from '../etcd-backend.ts';
import type { Draft, ValueOf } from '../wire/message.ts';
import type { KeyValue } from '../wire/messages/header.ts';
import { idOfLease, type LeaseNames } from './lease-ids.ts';

/** Converts a key to etcd's `KeyValue`. The value is not copied. */
export const keyValueOf = (
  { key, value, created, changes, modified, lease }: FoundKey,
  names: Pick<LeaseNames, 'leaseName'>,
): Draft<ValueOf<typeof KeyValue>> => ({
  key: Buffer.from(key, 'latin1'),
  create_revision: revisionOf(created),
  mod_revision: revisionOf(modified),
  version: changes,
  value,
  lease: idOfLease(names, lease),
});

/** Converts a record that was read with its history. */
export function foundKeyOf(key: string, { value, version, lease, history }: RecordView): FoundKey {
  const { created, changes, modified } = history ?? { created: version, changes: 1, modified: version };
  return { key, value, created, changes, modified, lease };
}
