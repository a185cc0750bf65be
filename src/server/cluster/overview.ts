import type { Clock } from '../../base/clock.ts';
import { statusRow } from '../admin/client.ts';
import type { Directory } from '../directory.ts';
import { whatRemains } from '../members/plan.ts';
import type { ServerStatus, StatusRow } from '../status.ts';
import { bearableNow, byKnowledge, isEmptied, majorityOf, votersNow } from './resilience.ts';

/** Entries that a server may lack in a cluster under load. */
const LAG_USUAL = 10_000;

export interface OverviewParts {
  readonly clock: Pick<Clock, 'wallMs'>;
  readonly engine: 'raft' | 'primary-backup';
  readonly directory: Pick<Directory, 'addressOf'> & {
    readonly servers: readonly { readonly id: number }[];
  };
  readonly status: () => ServerStatus;
  /** Sends a LogPort request to a server. */
  readonly ask: (server: number, message: object) => Promise<unknown>;
}

/** A server as the page of the cluster shows it. */
export type ShownServer = StatusRow & {
  /** Log entries that it has not executed, and another one knows to be committed; null: nobody knows. */
  readonly lag: number | null;
  /** What it waits for, or what is wrong with it, in words; empty where nothing is. */
  readonly waiting: string;
  /** It runs without the data that its cluster knows it by, and has no vote until it is rebuilt. */
  readonly isEmptied: boolean;
};

export interface Overview {
  /** Milliseconds since 1970. */
  readonly at: number;
  readonly answeredBy: number;
  readonly leaderId: number | null;
  /** What the cluster can bear, in words. */
  readonly bears: string;
  readonly servers: readonly ShownServer[];
  /** Servers that were added or moved, and have not come yet. */
  readonly expected: readonly ExpectedServer[];
}

export interface ExpectedServer {
  readonly id: number;
  /** It is a member already, at another place. */
  readonly isMove: boolean;
  /** What is left to do, in words. */
  readonly remains: string;
}

/** The cluster as one server finds it that asks all others. It needs no leader, and no majority. */
export async function readOverview({
  clock,
  engine,
  status,
  directory,
  ask,
}: OverviewParts): Promise<Overview> {
  const own = status();
  const others = directory.servers.filter(({ id }) => id !== own.id);
  const found = await Promise.all(others.map(({ id }) => statusRow(id, (message) => ask(id, message))));
  const servers = [{ ...own, up: true as const }, ...found].toSorted((a, b) => a.id - b.id);
  const leaderId = byKnowledge(servers).find((server) => server.id === server.leaderId)?.id ?? null;
  return {
    at: clock.wallMs(),
    answeredBy: own.id,
    leaderId,
    bears: bearableNow(servers, engine),
    servers: servers.map((server) => shown(server, servers, leaderId)),
    expected: expectedOf(servers, directory.addressOf(own.id)?.secret != null),
  };
}

function expectedOf(servers: readonly StatusRow[], hasSecret: boolean): ExpectedServer[] {
  const places = byKnowledge(servers)[0]?.places ?? [];
  const running = servers.flatMap(({ id, up }) => (up ? [id] : []));
  return places.flatMap(({ id, at, to }) =>
    to === undefined
      ? []
      : [{ id, isMove: at !== null, remains: whatRemains(id, { at, to }, { places, running, hasSecret }) }],
  );
}

function shown(server: StatusRow, all: readonly StatusRow[], leaderId: number | null): ShownServer {
  if (!server.up)
    return { ...server, lag: null, waiting: server.reason ?? 'its process does not run', isEmptied: false };
  const committed = Math.max(...byKnowledge(all).map(({ commitIndex }) => commitIndex));
  const lag = Math.max(0, committed - server.lastApplied);
  if (isEmptied(server, all)) {
    const waiting = 'its data folder is not the one that the others know: it must be given back, or rebuilt';
    return { ...server, lag, waiting, isEmptied: true };
  }
  const waiting = waitingOf(server, lag, leaderId === null ? electionOf(all) : '');
  return { ...server, lag, waiting, isEmptied: false };
}

function waitingOf({ waiting, refusal, migrating }: ServerStatus, lag: number, election: string): string {
  if (waiting !== '') return waiting;
  if (refusal !== '') return `its disk takes no changes: ${refusal}`;
  if (election !== '') return election;
  if (lag > LAG_USUAL) return `it catches up: ${lag} entries of the log are left`;
  return migrating === true ? 'it rewrites the records of an earlier release' : '';
}

/** What has to happen before somebody leads. */
function electionOf(servers: readonly StatusRow[]): string {
  const { voters = [] } = byKnowledge(servers)[0] ?? {};
  const running = votersNow(servers).length;
  const needed = majorityOf(voters.length);
  return running >= needed
    ? 'a leader is being elected'
    : `no server leads: of the ${voters.length} that vote, ${needed} must run, and only ${running} ${running === 1 ? 'does' : 'do'}`;
}
