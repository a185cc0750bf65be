import { computed, signal } from '@preact/signals';
import { whileVisible } from '../shell/visible.ts';
import { askJson, isReached, Refusal } from './ask.ts';

/** Where a server is; each of `clients` as `http:8100`. */
export interface ServerEndpoints {
  readonly host: string;
  readonly logPort: number;
  readonly clients: readonly string[];
}

/** What is used here of a row of `kvraft status --json`, and what is known of its server besides. */
export interface ServerState {
  readonly id: number;
  readonly up: true;
  readonly role: string;
  readonly term: number;
  readonly leaderId: number | null;
  readonly lastApplied: number;
  readonly keys: number;
  /** Of the last change of any key. */
  readonly version: number;
  readonly stateHash: string;
  readonly voters: readonly number[];
  readonly connections: number;
  readonly rssBytes: number;
  readonly uptimeMs: number;
  readonly walBytesOnDisk: number;
  readonly program?: string;
  readonly refusal: string;
  readonly places?: readonly { readonly id: number; readonly at: ServerEndpoints | null }[];
  readonly diskFreeBytes?: number | null;
  /** Entries of the log that it lacks. */
  readonly lag?: number | null;
  /** What it waits for, in words; empty: nothing. */
  readonly waiting: string;
  /** It runs without the data that its cluster knows it by, and has no vote. Absent: the server that was asked runs an older version. */
  readonly isEmptied?: boolean;
}

export interface DownServer {
  readonly id: number;
  readonly up: false;
  readonly waiting?: string;
}

/** Whether it does what it is there for. */
export const isWell = (server: ServerState | DownServer): server is ServerState =>
  server.up && server.isEmptied !== true;

export interface ClusterState {
  /** When it was so, in milliseconds since 1970. */
  readonly at: number;
  /** Null: no server leads, as far as the one knows that was asked. */
  readonly leaderId: number | null;
  readonly answeredBy: number;
  /** How many more servers may fail, in words. */
  readonly bears: string;
  readonly servers: readonly (ServerState | DownServer)[];
  /** Were added or moved, and have not come yet. Absent: the server runs an older version. */
  readonly expected?: readonly ExpectedServer[];
}

export interface ExpectedServer {
  readonly id: number;
  /** It is a member already, at another place. */
  readonly isMove: boolean;
  /** What is left to do, in words. */
  readonly remains: string;
}

const ASKED_EVERY_MS = 2_000;
/** Where the cluster is not what somebody looks at, and all is well. */
const CALM_MS = 5_000;

/** The last that the server at hand said of its cluster; null: nothing yet. */
export const cluster = signal<ClusterState | null>(null);

/** Nobody can say how the keys are now, and nothing can be changed. */
export const isLeaderless = computed(() => cluster.value !== null && cluster.value.leaderId === null);

/** What the server at hand says of itself. */
export const ownState = computed(() => {
  const own = cluster.value?.servers.find(({ id }) => id === cluster.value?.answeredBy);
  return own?.up === true ? own : null;
});

async function readCluster(signal?: AbortSignal): Promise<void> {
  try {
    cluster.value = await askJson<ClusterState>('GET', 'v1/cluster', { signal });
  } catch (error) {
    // That it does not answer is known by now, and the next question may be answered.
    if (!(error instanceof Refusal) && signal?.aborted !== true) throw error;
  }
}

/** `isBeside`: whether something else is looked at. */
export const watchCluster = (isBeside: () => boolean): (() => void) =>
  whileVisible(() => {
    const { leaderId = null, servers = [] } = cluster.value ?? {};
    const isCalm = isReached.value && leaderId !== null && servers.every(isWell);
    return isCalm && isBeside() ? CALM_MS : ASKED_EVERY_MS;
  }, readCluster);

export const placeOf = (server: number): ServerEndpoints | null =>
  ownState.value?.places?.find(({ id }) => id === server)?.at ?? null;

/** Where the page goes on, as it is, at the other servers. */
export function otherConsoles(): { readonly id: number; readonly address: string }[] {
  const { id: own, places = [] } = ownState.value ?? {};
  return places.flatMap(({ id, at }) => {
    const port = at?.clients.find((client) => client.startsWith('http:'))?.slice('http:'.length);
    if (at === null || port === undefined || id === own) return [];
    const host = at.host.includes(':') ? `[${at.host}]` : at.host;
    return [{ id, address: `${location.protocol}//${host}:${port}/${location.hash}` }];
  });
}
