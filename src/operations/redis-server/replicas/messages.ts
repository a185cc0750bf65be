/** What the servers send each other at their Redis ports. Every later release must keep these fields. */
import { orNull } from '../../../base/or-null.ts';
import { invalid } from '../../../common/errors.ts';
import { isEndpoints, type ServerEndpoints } from '../../../replication/net/server-address.ts';
import type { ServerAt } from '../../../server/members/announcing.ts';
import type { SettingsReport } from '../../../server/protocols/redis/replication.ts';

import type { Standing } from './decisions.ts';
import type { Position } from './position.ts';

/** All that a server needs to join a cluster. */
export interface Invitation extends Pick<Standing, 'clusterId' | 'replaces'> {
  readonly secret: string;
  /** The token with which commands log in, which is the same on all members. */
  readonly token: string;
  readonly addresses: readonly ServerAt[];
  /** The Redis files that the cluster began with. */
  readonly loaded: Position | null;
}

export interface Description extends Pick<Invitation, 'addresses' | 'loaded'> {
  readonly standing: Standing;
  readonly settings: SettingsReport;
  /** Whether clients need no password. */
  readonly isOpen: boolean;
}

export interface Exchanges {
  describe: [request: object, response: Description];
  join: [request: { readonly endpoints: ServerEndpoints }, response: Invitation];
  claim: [
    request: { readonly serverId: number; readonly invitation: Invitation },
    /** The addresses are those of the claimants, which may have no other way to find each other. */
    response: { readonly claimants: number; readonly addresses: readonly ServerAt[] },
  ];
  /** A replica does not join, for a reason that the operator must also see at the primary. */
  refuse: [request: { readonly host: string; readonly reason: string }, response: object];
}

export type Request = {
  [Name in keyof Exchanges]: { readonly ask: Name } & Exchanges[Name][0];
}[keyof Exchanges];

const isText = (value: unknown): boolean => typeof value === 'string';

const isInvitation = (value: Partial<Invitation> | null | undefined): boolean =>
  [value?.clusterId, value?.secret, value?.token].every(isText) &&
  Array.isArray(value?.replaces) &&
  value.replaces.every(isText) &&
  Array.isArray(value.addresses) &&
  value.addresses.every((each: ServerAt) => isEndpoints(each) && Number.isSafeInteger(each.id));

function isRequest(value: Request | null): boolean {
  switch (value?.ask) {
    case 'describe':
      return true;
    case 'join':
      return isEndpoints(value.endpoints);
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
