/** What the servers send each other at their Redis ports. Every later release must keep these fields. */
import { orNull } from '../../../base/or-null.ts';
import { invalid } from '../../../common/errors.ts';
import { isEndpoints, type ServerEndpoints } from '../../../replication/net/server-address.ts';
import { parseTimeline, type LogPosition } from '../../../replication/replica/members/timeline.ts';
import type { SettingsReport } from '../../protocols/redis/replication.ts';
import type { ServerAt } from '../announcing.ts';
import type { Standing } from '../joiner/standing.ts';

/** All that a server needs to join a cluster. */
export interface Invitation extends Pick<Standing, 'clusterId' | 'replaces'> {
  readonly secret: string;
  /** The token with which commands log in, which is the same on all members. */
  readonly token: string;
  readonly addresses: readonly ServerAt[];
  /** Describes the Redis files that the cluster began with, or that an operator has since given up. */
  readonly loaded: object | null;
}

/** The standing of a server that knows its own address. */
export type Introduction = Standing & { readonly at: ServerEndpoints };

export interface Description extends Pick<Invitation, 'addresses' | 'loaded'> {
  /** Release 6 claims a server only if `ageMs` is not null. */
  readonly standing: Standing & { readonly ageMs: number | null };
  readonly settings: SettingsReport;
  /** Whether clients need no password. */
  readonly isOpen: boolean;
  /** The servers that have lately introduced themselves to this one, and may have no other way to find each other. Since release 7. */
  readonly callers?: readonly { readonly standing: Introduction; readonly ageMs: number }[];
}

export interface Exchanges {
  /** `from` exists since release 7. */
  describe: [request: { readonly from?: Introduction | undefined }, response: Description];
  /** `run` differs after each start of the caller. Since release 7. */
  join: [request: { readonly endpoints: ServerEndpoints; readonly run?: string }, response: Invitation];
  /** A member fetches the current secret and token. Since release 7. */
  keys: [request: object, response: Invitation];
  /** A member invites an empty server that it has found at the address of another member. Only release 6 reads the response. */
  claim: [
    request: { readonly serverId: number; readonly invitation: Invitation },
    response: { readonly claimants: number; readonly addresses: readonly ServerAt[] },
  ];
  /** A replica does not join, for a reason that the operator must also see at the primary. */
  refuse: [request: { readonly host: string; readonly reason: string }, response: object];
}

export type Request = {
  [Name in keyof Exchanges]: { readonly ask: Name } & Exchanges[Name][0];
}[keyof Exchanges];

const isText = (value: unknown): boolean => typeof value === 'string';
const isFlag = (value: unknown): boolean => typeof value === 'boolean';
const isListOf = <Item>(value: readonly Item[] | undefined, isItem: (item: Item) => boolean): boolean =>
  Array.isArray(value) && value.every(isItem);

const isIdList = (value: readonly number[]): boolean => isListOf(value, Number.isSafeInteger);

const isPosition = (value: LogPosition | undefined): boolean =>
  [value?.term, value?.index].every(Number.isSafeInteger);

const isInvitation = (value: Partial<Invitation> | null | undefined): boolean =>
  [value?.clusterId, value?.secret, value?.token].every(isText) &&
  isListOf(value?.replaces, isText) &&
  isListOf(value?.addresses, (each) => isEndpoints(each) && Number.isSafeInteger(each.id));

const isIntroduction = (value: Partial<Introduction> | null): boolean =>
  ['alone', 'waiting', 'joining', 'member'].includes(value?.stage ?? '') &&
  value !== null &&
  Number.isSafeInteger(value.serverId) &&
  isText(value.clusterId) &&
  [value.replaces, value.continues ?? []].every((ids) => isListOf(ids, isText)) &&
  [value.isUnused, value.hasLeader, value.isCache].every(isFlag) &&
  (value.members === undefined || isIdList(value.members)) &&
  (value.electorates === undefined || isListOf(value.electorates, isIdList)) &&
  isEndpoints(value.at) &&
  isPosition(value.logEnd) &&
  (value.hasSoleVoter === undefined || isFlag(value.hasSoleVoter)) &&
  (value.keys === undefined || Number.isSafeInteger(value.keys)) &&
  (value.invitedTo === undefined || isText(value.invitedTo)) &&
  (value.timeline === undefined || parseTimeline(value.timeline) !== null);

function isRequest(value: Request | null): boolean {
  switch (value?.ask) {
    case 'describe':
      return value.from === undefined || isIntroduction(value.from);
    case 'join':
      return isEndpoints(value.endpoints) && (value.run === undefined || isText(value.run));
    case 'keys':
      return true;
    case 'claim':
      return Number.isSafeInteger(value.serverId) && isInvitation(value.invitation);
    case 'refuse':
      return isText(value.host) && isText(value.reason);
    case undefined:
    default:
      return false;
  }
}

/** Throws `INVALID_ARGUMENT`. */
export function parseRequest(text: string): Request {
  const value = orNull(() => JSON.parse(text) as Request);
  if (value === null || !isRequest(value)) throw invalid('this version of kvraft does not know the request');
  return value;
}
