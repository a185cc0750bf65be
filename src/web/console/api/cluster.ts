import { computed, signal } from '@preact/signals';
import { whileVisible } from '../shell/visible.ts';
import { callJson, isReached, ApiError } from './request.ts';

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
  readonly program?: string;
  /** The cluster version. Absent means 1. */
  readonly release?: number;
  /** What the cluster is waiting for before it raises its version, or an empty string. */
  readonly upgrade?: string;
  /** When the last backup was taken, in milliseconds since the Unix epoch. */
  readonly lastBackupAt?: number | null;
  readonly refusal: string;
  readonly places?: readonly { readonly id: number; readonly at: ServerEndpoints | null }[];
  readonly diskFreeBytes?: number | null;
  /** The number of log entries by which the server is behind. */
  readonly lag?: number | null;
  /** A description of what the server is waiting for, or an empty string. */
  readonly waiting: string;
  /** True if the server has lost its data and cannot vote. Older releases omit this field. */
  readonly isEmptied?: boolean;
}

export interface DownServer {
  readonly id: number;
  readonly up: false;
  readonly waiting?: string;
}

/** True if the server is up and has its data. */
export const isHealthy = (server: ServerState | DownServer): server is ServerState =>
  server.up && server.isEmptied !== true;

export interface ClusterState {
  /** When this state was collected, in milliseconds since the Unix epoch. */
  readonly at: number;
  /** Null if the responding server knows of no leader. */
  readonly leaderId: number | null;
  readonly answeredBy: number;
  /** A sentence that says how many more failures the cluster can tolerate. */
  readonly bears: string;
  readonly servers: readonly (ServerState | DownServer)[];
  /** Servers that were added or moved but have not joined yet. Older releases omit this field. */
  readonly expected?: readonly ExpectedServer[];
}

export interface ExpectedServer {
  readonly id: number;
  /** True if the server is already a member at another address. */
  readonly isMove: boolean;
  /** Instructions for the remaining steps. */
  readonly remains: string;
}

const POLL_INTERVAL_MS = 2_000;
/** The polling interval while the cluster is healthy and another view is open. */
const BACKGROUND_POLL_MS = 5_000;

/** The latest cluster state, or null before the first response. */
export const cluster = signal<ClusterState | null>(null);

/** Without a leader, reads may be stale and writes are impossible. */
export const isLeaderless = computed(() => cluster.value !== null && cluster.value.leaderId === null);

/** The state of the server that served this page. */
export const ownState = computed(() => {
  const own = cluster.value?.servers.find(({ id }) => id === cluster.value?.answeredBy);
  return own?.up === true ? own : null;
});

async function readCluster(signal?: AbortSignal): Promise<void> {
  try {
    cluster.value = await callJson<ClusterState>('GET', 'v1/cluster', { signal });
  } catch (error) {
    // Ignore the error: `isReached` already reflects it, and the next poll may succeed.
    if (!(error instanceof ApiError) && signal?.aborted !== true) throw error;
  }
}

/** Polls the cluster state. `isInBackground` returns true while another view is open. */
export const watchCluster = (isInBackground: () => boolean): (() => void) =>
  whileVisible(() => {
    const { leaderId = null, servers = [] } = cluster.value ?? {};
    const isCalm = isReached.value && leaderId !== null && servers.every(isHealthy);
    return isCalm && isInBackground() ? BACKGROUND_POLL_MS : POLL_INTERVAL_MS;
  }, readCluster);

export const endpointsOf = (server: number): ServerEndpoints | null =>
  ownState.value?.places?.find(({ id }) => id === server)?.at ?? null;

/** The URL of the console with this fragment on each of the other servers. */
export function otherConsoles(fragment: string): { readonly id: number; readonly address: string }[] {
  const { id: own, places = [] } = ownState.value ?? {};
  return places.flatMap(({ id, at }) => {
    const port = at?.clients.find((client) => client.startsWith('http:'))?.slice('http:'.length);
    if (at === null || port === undefined || id === own) return [];
    const host = at.host.includes(':') ? `[${at.host}]` : at.host;
    return [{ id, address: `${location.protocol}//${host}:${port}/${fragment}` }];
  });
}
