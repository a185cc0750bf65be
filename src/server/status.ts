import type { ServerEntry } from '../replica/envelope.ts';
import type { Principal } from '../service/access/principal.ts';

/** One port for clients. */
export interface ListenerStatus {
  /** The text protocol's dialect, or another protocol: what `listen` calls it. */
  readonly name: string;
  readonly port: number;
  readonly connections: number;
}

/** Where a server is. */
export interface KnownAddress extends ServerEntry {
  readonly id: number;
}

/** What a server tells of itself when asked. Indexes are of log entries; ids are those of the configuration. */
export interface ServerStatus {
  readonly id: number;
  readonly role: string;
  readonly term: number;
  /** null while no leader is known. */
  readonly leaderId: number | null;
  readonly commitIndex: number;
  readonly lastApplied: number;
  readonly keys: number;
  readonly pid: number;
  readonly clusterId: string;
  /** Digest of the state at `lastApplied`: servers that stand at the same index show the same. */
  readonly stateHash: string;
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  /** All members, and the earlier lives of rebuilt ones: 65536 × how often the server was rebuilt + its id. */
  readonly members: readonly number[];
  readonly version: number;
  readonly logBytes: number;
  readonly walBytesOnDisk: number;
  readonly unflushedBytes: number;
  /** Of clients, on all listeners. */
  readonly connections: number;
  /** Of the typed clients of the whole cluster, and of its servers. */
  readonly sessions: number;
  readonly listeners: readonly ListenerStatus[];
  readonly rssBytes: number;
  /** What the disk of its data has left; null: the system does not say. Absent: a version before 0.2.0. */
  readonly diskFreeBytes?: number | null;
  readonly uptimeMs: number;
  /** Why the disk takes no changes: they are refused while this server leads. Empty when it does. */
  readonly refusal: string;
  /** What must happen before this server can serve, or before the next view; empty when nothing is in the way. */
  readonly waiting: string;
  /** The version of kvraft that it runs. Absent: one before 0.2.0. */
  readonly program?: string;
  /** At which the cluster stands, as this server has applied it: see docs/operations.md. Absent: 1. */
  readonly release?: number;
  /** What the cluster waits for before it rises to the newest release that this server knows; empty when it has. */
  readonly upgrade?: string;
  /** Whether records of an earlier release are still being rewritten in the form of this one. */
  readonly migrating?: boolean;
  /** Where all servers are, as this one knows it. */
  readonly places?: readonly KnownAddress[];
  /** Whether all servers go by these, or each by its own configuration. */
  readonly arePlacesReplicated?: boolean;
  /** Where the configuration that it has read has servers at other places than the cluster. */
  readonly differences?: readonly string[];
}

/** A server, or a monitor, as `kvraft status --json` prints it. `reason` says why one that accepts connections is down. */
export type StatusRow<Status = ServerStatus> =
  { readonly id: number; readonly up: false; readonly reason?: string } | ({ readonly up: true } & Status);

/** Only administrators see the state hash: comparing it before and after a write lets a user test guesses of any key and value. */
export const visibleStatus = <S extends ServerStatus>(status: S, { rights }: Pick<Principal, 'rights'>): S =>
  rights === null || rights.mayAll('manage') ? status : { ...status, stateHash: '' };

/** What a monitor tells of itself when asked. Ids are those of the configuration. */
export interface MonitorStatus {
  readonly id: number;
  /** In the Raft group of the monitors. */
  readonly role: string;
  readonly term: number;
  readonly leaderId: number | null;
  readonly commitIndex: number;
  readonly clusterId: string;
  /** All members of the group, and the earlier lives of rebuilt ones: 65536 × how often one was rebuilt + 64000 + its id. */
  readonly members: readonly number[];
  /** The number of the current view, 0 before the first. */
  readonly view: number;
  readonly primary: number | null;
  readonly backup: number | null;
  readonly acknowledged: boolean;
  readonly inSync: boolean;
  /** Why no view can follow, as the leading monitor knows it; empty when nothing is in the way. */
  readonly waiting: string;
  readonly pid: number;
  readonly uptimeMs: number;
  /** As of a server; the monitors rise by themselves. */
  readonly program?: string;
  readonly release?: number;
  readonly upgrade?: string;
}
