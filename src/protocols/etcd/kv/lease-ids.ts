/** Leases as etcd's clients name them: by any number but 0, which may be negative. In the store, names have no sign. */
import type { KvService } from '../../../service/kv-service.ts';

export type LeaseNames = Pick<KvService['store'], 'leaseId' | 'leaseName'>;

/** The lease of the store; 0: there is none of this id. */
export const leaseOf = (names: Pick<LeaseNames, 'leaseId'>, id: bigint): number =>
  id === 0n ? 0 : names.leaseId(nameOf(id));

/** 0: no lease. */
export const idOfLease = (names: Pick<LeaseNames, 'leaseName'>, lease: number): bigint =>
  lease === 0 ? 0n : BigInt.asIntN(64, names.leaseName(lease));

export const nameOf = (id: bigint): bigint => BigInt.asUintN(64, id);
