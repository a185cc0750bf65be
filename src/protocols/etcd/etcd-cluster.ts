import type { AdminCaller, MemberChange, ServerEntry } from '../../service/admin.ts';

/** The part of a server's status that etcd clients see. */
export interface EtcdStatus {
  readonly id: number;
  readonly leaderId: number | null;
  readonly term: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  readonly bytesOnDisk: number;
  /** Why the disk accepts no writes; empty if it does. */
  readonly refusal: string;
  readonly learners: readonly number[];
  /** The addresses of all servers, including those that were added and have not joined yet. */
  readonly places: readonly (ServerEntry & { readonly id: number })[];
}

/** The administrative requests of the etcd API. Each checks the caller's permission, and rejects only with a `KvraftError`. */
export interface EtcdCluster {
  /** The scheme of member URLs. */
  readonly scheme: 'http' | 'https';
  /** Requires authentication. */
  status(caller: AdminCaller): Promise<EtcdStatus>;
  /** Requires an administrator, and records `action` in the audit log. */
  authorize(action: string, caller: AdminCaller): Promise<void>;
  change(change: MemberChange, caller: AdminCaller): Promise<unknown>;
  /** The version of kvraft. */
  readonly program: string;
  clusterId(): string;
}
