import type { KvReads } from '../../../service/kv-reader.ts';
import type { RecordView } from '../../../kv/records.ts';
import type { FoundKey } from '../../../kv/transactions/transaction.ts';
import { revisionOf } from '../etcd-backend.ts';
import type { Draft, ValueOf } from '../wire/message.ts';
import type { KeyValue } from '../wire/messages/header.ts';
import { idOfLease, type LeaseNames } from './lease-ids.ts';

/** A key as etcd tells of it. The value aliases what was found. */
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

/** A record that was read with its history. */
export function foundKeyOf(key: string, { value, version, lease, history }: RecordView): FoundKey {
  const { created, changes, modified } = history ?? { created: version, changes: 1, modified: version };
  return { key, value, created, changes, modified, lease };
}

/** The last version that was made together with this one; null: it is not known any more. */
function lastOfTransaction(reads: KvReads, version: number): number | null {
  const events = reads.changes(version, 1, Infinity, { withPrevious: true });
  return events === 'compacted' ? null : (events[0]?.transaction ?? null);
}

/** The first version that was made together with this one, as far as that is known. */
export function firstOfTransaction(reads: KvReads, version: number): number {
  const last = lastOfTransaction(reads, version);
  if (last === null || lastOfTransaction(reads, version - 1) !== last) return version;
  let low = reads.oldestVersion;
  let high = version - 1;
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (lastOfTransaction(reads, middle) === last) high = middle;
    else low = middle + 1;
  }
  return high;
}

/**
 * The version at which the keys show what they were at a revision. Clients count down from one to see what was before: that may be in the
 * middle of a transaction, which nobody sees a part of.
 */
export function wholeVersion(reads: KvReads, version: number): number {
  if (version === 0 || version === reads.version) return version;
  const last = lastOfTransaction(reads, version);
  return last === null || last === version ? version : firstOfTransaction(reads, version) - 1;
}
