/** The JSON of `/v1/cluster`, which the server writes and the console reads. */
import type { BackupReport } from '../backup-notes.ts';
import type { Flush } from '../redis/flushes.ts';
import type { Problem } from './problems.ts';

/** A server's host and ports. Each element of `clients` has the form `http:8100`. */
export interface ServerEndpoints {
  readonly host: string;
  readonly logPort: number;
  readonly clients: readonly string[];
}

/** The fields of a `kvraft status --json` row that the console uses, plus some details about the server. */
export interface ServerState {
  readonly id: number;
  readonly up: true;
  readonly role: string;
  readonly term: number;
  readonly leaderId: number | null;
  readonly lastApplied: number;
  readonly keys: number;
  /** The version of the most recent change to any key. */
  readonly version: number;
  readonly stateHash: string;
  readonly voters: readonly number[];
  readonly connections: number;
  readonly rssBytes: number;
  readonly uptimeMs: number;
  readonly walBytesOnDisk: number;
  readonly clusterId: string;
  /** True if the server refuses to disable authentication. */
  readonly keepsAuthentication?: boolean;
  readonly program: string;
  readonly redisDatabases: number;
  /** The cluster version. */
  readonly release: number;
  /** What the cluster is waiting for before it raises its version, or an empty string. */
  readonly upgrade: string;
  /** When the last backup was taken, in milliseconds since the Unix epoch. */
  readonly lastBackupAt: number | null;
  /** How far the continuous backup is behind, or null if there is none. */
  readonly backupLagMs: number | null;
  /** The time up to which the continuous backup can restore every write, or null if it has no complete snapshot. */
  readonly backupRestorableAt: number | null;
  readonly backupReport?: BackupReport;
  /** The latest flushes, oldest first. Only administrators get them. */
  readonly redisFlushes?: readonly Flush[];
  /** The last backup that `kvraft backup --every` has taken and its interval, or null. */
  readonly backupSchedule: { readonly takenAtMs: number; readonly everyMs: number } | null;
  readonly refusal: string;
  readonly places: readonly { readonly id: number; readonly at: ServerEndpoints | null }[];
  readonly diskFreeBytes: number | null;
  /** The number of log entries by which the server is behind. */
  readonly lag?: number | null;
  /** The time by which the server is behind, if the leader measures it. */
  readonly lagMs?: number | null;
  /** A description of what the server is waiting for, or an empty string. */
  readonly waiting: string;
  /** True if the server has lost its data and cannot vote. */
  readonly isEmptied: boolean;
}

export interface DownServer {
  readonly id: number;
  readonly up: false;
  readonly waiting?: string;
}

export interface ClusterState {
  /** When this state was collected, in milliseconds since the Unix epoch. */
  readonly at: number;
  /** Null if the responding server knows of no leader. */
  readonly leaderId: number | null;
  readonly answeredBy: number;
  /** A sentence that says how many more failures the cluster can tolerate. */
  readonly bears: string;
  readonly servers: readonly (ServerState | DownServer)[];
  /** Servers that were added or moved but have not joined yet. */
  readonly expected: readonly ExpectedServer[];
  /** The most severe first. Empty for a healthy cluster. */
  readonly problems: readonly Problem[];
}

export interface ExpectedServer {
  readonly id: number;
  /** True if the server is already a member at another address. */
  readonly isMove: boolean;
  /** Instructions for the remaining steps. */
  readonly remains: string;
}
