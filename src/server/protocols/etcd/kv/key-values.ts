import { mapInSteps, type Steps } from '../../../../base/steps.ts';
import type { RecordView } from '../../../../state/format/records.ts';
import type { FoundKey } from '../../../../api/transaction.ts';
import type { KvService } from '../../../service/kv-service.ts';
import { revisionOf } from '../etcd-backend.ts';
import type { Draft, ValueOf } from '../wire/message.ts';
import type { KeyValue } from '../wire/messages/header.ts';

/** Converts a key to etcd's `KeyValue`. The value is not copied. */
export const keyValueOf = (
  { key, value, created, changes, modified, lease }: FoundKey,
  names: Pick<LeaseNames, 'leaseName'>,
): Draft<ValueOf<typeof KeyValue>> => ({
  key,
  create_revision: revisionOf(created),
  mod_revision: revisionOf(modified),
  version: changes,
  value,
  // An id, even 0, makes the encoder copy the message to convert it.
  lease: lease === 0 ? undefined : idOfLease(names, lease),
});

export const keyValuesOf = (
  keys: readonly FoundKey[],
  names: Pick<LeaseNames, 'leaseName'>,
): Steps<Draft<ValueOf<typeof KeyValue>>[]> => mapInSteps(keys, (found) => keyValueOf(found, names));

/** Converts a record that was read with its history. */
export function foundKeyOf(key: string, { value, version, lease, history }: RecordView): FoundKey {
  const { created, changes, modified } = history ?? { created: version, changes: 1, modified: version };
  return { key, value, created, changes, modified, lease };
}

export type LeaseNames = Pick<KvService['store'], 'leaseId' | 'leaseName'>;

/** The store's lease for an etcd id, or 0 if there is none. */
export const leaseOf = (names: Pick<LeaseNames, 'leaseId'>, id: bigint): number =>
  id === 0n ? 0 : names.leaseId(nameOf(id));

/** The etcd id of a lease, or 0 for no lease. */
export const idOfLease = (names: Pick<LeaseNames, 'leaseName'>, lease: number): bigint =>
  lease === 0 ? 0n : BigInt.asIntN(64, names.leaseName(lease));

/** etcd clients identify a lease by any nonzero signed 64-bit id. The store keeps it as an unsigned name. */
export const nameOf = (id: bigint): bigint => BigInt.asUintN(64, id);
