/** Sends the LogPort requests of `requests.ts`, for the command line and for servers. */
import type { MissingServer } from '../../api/http/usage.ts';
import { invalid, KvraftError, messageOf } from '../../common/errors.ts';
import { isOutdated, OUTDATED_SERVER } from '../../common/outdated-servers.ts';
import { askAdmin } from '../../replication/net/admin-client.ts';
import {
  isRefusedByMachine,
  type Address,
  type ClusterKeys,
  type Impatience,
} from '../../replication/net/tcp-sockets.ts';
import type { ChangeAnswer, MemberChange } from '../../replication/replica/members/changes.ts';
import type { Clock } from '../../base/clock.ts';
import { poll } from '../../base/retry.ts';
import type { Survivor } from '../recovery/survivor.ts';
import { serverAddress } from '../config/addresses.ts';
import type { ServerStatus, StatusRow } from '../status/status.ts';

const ASK_MS_MAX = 2_000;
const ASK_EVERY_MS = 100;
/** The timeout of a membership change: long enough for an election, or for a server to finish starting. */
const CHANGE_MS_MAX = 5_000;
const FINISH_MS_MAX = 15_000;
/** How long running members may take to confirm a quorum: long enough for a stall and several elections. */
const QUORUM_MS_MAX = 15_000;

/** Sends a request to one member. Rejects as `askAdmin` does. */
export type Ask = (message: object) => Promise<unknown>;

export const askAt =
  (address: Address, timeoutMs = ASK_MS_MAX, impatience?: Impatience): Ask =>
  (message) =>
    askAdmin({ ...address, timeoutMs, impatience }, message);

/** Returns a function that sends a request to the peer port of the server at any address. */
export const askPeerWith =
  (keys: ClusterKeys, timeoutMs?: number) =>
  ({ host: hostname, port: logPort }: Pick<Address, 'host' | 'port'>, request: object): Promise<unknown> =>
    askAt(serverAddress({ hostname, logPort }, keys), timeoutMs)(request);

/** Whether a response has this field. A member answers a request that it does not support with its status, which does not. */
const has = (response: unknown, field: string): boolean => field in Object(response);

/** Replaces the row of a member that is too old for this version, whose status cannot be read. */
export const supportedRow = <Status>(id: number, row: StatusRow<Status>): StatusRow<Status> =>
  row.up && isOutdated(row as object)
    ? { id, up: false, refused: true, reason: `it ${OUTDATED_SERVER}` }
    : row;

/** The status of a server or a monitor. Never rejects. */
export async function statusRow<Status = ServerStatus>(id: number, ask: Ask): Promise<StatusRow<Status>> {
  try {
    const status = await ask({ ask: 'status' });
    return status === null ? { id, up: false } : supportedRow(id, { ...(status as Status), up: true });
  } catch (error) {
    const { cause } = error as Error;
    // A refused connection needs no explanation: the process is not running.
    const isGone = cause instanceof Error && isRefusedByMachine(cause);
    return { id, up: false, ...(!isGone && { reason: messageOf(error) }) };
  }
}

const responsesOf = (members: readonly Address[], message: object): Promise<unknown[]> =>
  Promise.all(members.map((address) => askAt(address)(message).catch(() => null)));

/** The status of each member that responds and has opened its data. */
export const statusesOf = async <Status>(members: readonly Address[]): Promise<Status[]> =>
  (await responsesOf(members, { ask: 'status' })).filter((status) => status !== null) as Status[];

/** Whether at least one of these members can reach a quorum. */
export const majorityServes = async (members: readonly Address[]): Promise<boolean> =>
  (await responsesOf(members, { ask: 'serving' })).includes(true);

/** Whether enough of the other members are running for a quorum. A silent one counts, because it may only be busy. */
async function mayFormQuorum(others: readonly Address[]): Promise<boolean> {
  const rows = await Promise.all(others.map((address, at) => statusRow(at, askAt(address))));
  return 2 * rows.filter((row) => row.up || row.reason !== undefined).length > others.length + 1;
}

/**
 * Repeats `survey` until it finds a member that reaches a quorum, the time is up, or too few of the others are running.
 * Returns its last result.
 */
export async function surveyUntilQuorum<Member extends { readonly isServing: boolean }>(
  others: readonly Address[],
  survey: () => Promise<readonly Member[]>,
  clock: Clock,
): Promise<readonly Member[]> {
  let members: readonly Member[] = [];
  const isOver = async (): Promise<boolean> => {
    members = await survey();
    return members.some(({ isServing }) => isServing) || !(await mayFormQuorum(others));
  };
  await poll(isOver, { delayMs: ASK_EVERY_MS, timeoutMs: QUORUM_MS_MAX, clock });
  return members;
}

/** Describes the data of each server that responds. */
export const survivorsOf = async (servers: readonly Address[]): Promise<Survivor[]> =>
  (await responsesOf(servers, { ask: 'survivor' })).filter((each) => has(each, 'firstView')) as Survivor[];

export interface ServerResponse<T> {
  readonly server: number;
  readonly answer: T;
}

/** Sends a request to all servers. A response that lacks `field` is the status of a server that does not support the request. */
export async function askAll<T>(
  servers: readonly number[],
  ask: (server: number) => Promise<unknown>,
  field: keyof T & string,
): Promise<{ readonly responses: readonly ServerResponse<T>[]; readonly silent: readonly MissingServer[] }> {
  const all = await Promise.all(
    servers.map(async (server) => ({ server, answer: await ask(server).catch(() => null) })),
  );
  const silent = all
    .filter(({ answer }) => !has(answer, field))
    .map(({ server, answer }) => {
      return { server, why: answer === null ? 'does not answer' : 'does not support this request' };
    });
  return { responses: all.filter(({ answer }) => has(answer, field)) as ServerResponse<T>[], silent };
}

export interface FinishResponse {
  readonly leads: boolean;
  readonly release: number;
  /** What the upgrade waits for; empty when it is finished. */
  readonly waiting: string;
}

/** Repeats `finish-upgrade` until it is finished or the time is up. Returns the leader's last response, or null if there was none. */
export async function askToFinish(members: readonly Address[]): Promise<FinishResponse | null> {
  let last: FinishResponse | null = null;
  const isFinished = async (): Promise<boolean> => {
    const responses = (await responsesOf(members, { ask: 'finish-upgrade' })) as (FinishResponse | null)[];
    last = responses.find((response) => response?.leads === true) ?? last;
    return last?.waiting === '';
  };
  await poll(isFinished, { delayMs: ASK_EVERY_MS, timeoutMs: FINISH_MS_MAX });
  return last;
}

/**
 * Requests a membership change at the LogPorts of these servers. The affected server is often down, so it is asked after
 * the others. The `silent` ones come last, because each attempt can take the whole timeout.
 */
export function askServers(
  change: MemberChange,
  servers: readonly (Address & { readonly id: number })[],
  silent: readonly number[] = [],
): Promise<readonly number[]> {
  const rank = (id: number): number => (silent.includes(id) ? 2 : Number(id === change.server));
  return askLeader(
    change,
    servers.toSorted((a, b) => rank(a.id) - rank(b.id)).map((address) => askAt(address)),
  );
}

/**
 * Sends a change to each server in turn until the leader has committed or refused it. Returns the remaining voters after a removal.
 * Rejects with `INVALID_ARGUMENT`, `UNREACHABLE` or `TIMEOUT`.
 */
export async function askLeader(change: MemberChange, asks: readonly Ask[]): Promise<readonly number[]> {
  const { kind, server } = change;
  const message = kind === 'remove' ? { ask: 'remove', server } : { ask: 'change-members', change };
  let reason = '';
  let mayHappen = false;
  let silent = 0;
  const askNext = async (turn: number): Promise<readonly number[] | 'silent' | false> => {
    const answer = await attempt(asks[turn % asks.length] as Ask, message);
    silent = answer === null ? silent + 1 : 0;
    if (answer?.state === 'removed') return answer.voters;
    if (answer?.state === 'done') return [];
    if (answer?.state === 'refused') throw invalid(answer.reason);
    if (answer?.state === 'not-yet') ({ reason } = answer);
    // A leader's reason takes precedence, because a removed server, for example, always reports that there is no leader.
    if (answer?.state === 'no-leader')
      reason ||= 'the cluster has no leader: a majority of the voters must be running';
    mayHappen ||= answer?.state === 'begun';
    return silent >= asks.length && 'silent';
  };
  const voters =
    asks.length > 0 && (await poll(askNext, { delayMs: ASK_EVERY_MS, timeoutMs: CHANGE_MS_MAX }));
  if (typeof voters === 'object') return voters;
  if (mayHappen) {
    const message = `the outcome of the change to server ${server} is unknown: repeat the command to find out`;
    throw new KvraftError('TIMEOUT', message, { outcome: 'unknown' });
  }
  if (reason === '') throw new KvraftError('UNREACHABLE', 'no server is responding');
  const nothingDone = kind === 'remove' ? `server ${server} was not removed` : 'nothing was changed';
  throw new KvraftError('TIMEOUT', `${nothingDone}: ${reason}`);
}

/** Returns null if the server did not respond and certainly changed nothing. */
async function attempt(ask: Ask, message: object): Promise<ChangeAnswer | null> {
  try {
    const answer = await ask(message);
    if (answer === null || has(answer, 'state')) return answer as ChangeAnswer | null;
    const reason = 'a server does not support this change: upgrade all servers first';
    return { state: 'refused', reason };
  } catch (error) {
    return error instanceof KvraftError && error.outcome === 'unknown' ? { state: 'begun' } : null;
  }
}
