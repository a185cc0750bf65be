/** etcd clients identify a lease by any nonzero signed 64-bit id. The store keeps it as an unsigned name. */
import type { KvService } from '../../../service/kv-service.ts';

export type LeaseNames = Pick<KvService['store'], 'leaseId' | 'leaseName'>;

/** The store's lease for an etcd id, or 0 if there is none. */
export const leaseOf = (names: Pick<LeaseNames, 'leaseId'>, id: bigint): number =>
  id === 0n ? 0 : names.leaseId(nameOf(id));

/** The etcd id of a lease, or 0 for no lease. */
export const idOfLease = (names: Pick<LeaseNames, 'leaseName'>, lease: number): bigint =>
  lease === 0 ? 0n : BigInt.asIntN(64, names.leaseName(lease));

export const nameOf = (id: bigint): bigint => BigInt.asUintN(64, id);
