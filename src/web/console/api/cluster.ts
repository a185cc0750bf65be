import { computed, signal } from '@preact/signals';
import { DEFAULT_DATABASES } from '../../../api/collections/commands.ts';
import type { ClusterState, DownServer, ServerEndpoints, ServerState } from '../../../api/http/cluster.ts';
import { whileVisible } from '../shell/visible.ts';
import { callJson, isReached, ApiError } from './request.ts';

/** True if the server is up and has its data. */
export const isHealthy = (server: ServerState | DownServer): server is ServerState =>
  server.up && !server.isEmptied;

const POLL_INTERVAL_MS = 2_000;
/** The polling interval while the cluster is healthy and another view is open. */
const BACKGROUND_POLL_MS = 5_000;

/** The latest cluster state, or null before the first response. */
export const cluster = signal<ClusterState | null>(null);

/** Without a leader, reads may be stale and writes are impossible. */
export const isLeaderless = computed(() => cluster.value !== null && cluster.value.leaderId === null);

/** The problems that the server has found, the most severe first. */
export const problems = computed(() => cluster.value?.problems ?? []);

/** The state of the server that served this page. */
export const ownState = computed(() => {
  const own = cluster.value?.servers.find(({ id }) => id === cluster.value?.answeredBy);
  return own?.up === true ? own : null;
});

const SHOWN_ID_CHARS = 8;

/** The start of the cluster's ID, which distinguishes it from others. Empty until it is known. */
export const shortClusterId = computed(() => ownState.value?.clusterId.slice(0, SHOWN_ID_CHARS) ?? '');

/** The number of Redis databases. */
export const databaseCount = computed(() => ownState.value?.redisDatabases ?? DEFAULT_DATABASES);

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
    const isCalm =
      isReached.value &&
      cluster.value !== null &&
      problems.value.every(({ severity }) => severity === 'notice');
    return isCalm && isInBackground() ? BACKGROUND_POLL_MS : POLL_INTERVAL_MS;
  }, readCluster);

export const endpointsOf = (server: number): ServerEndpoints | null =>
  ownState.value?.places.find(({ id }) => id === server)?.at ?? null;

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
