import {
  isLoopback,
  isPlace,
  isSameEndpoints,
  portOf,
  type ServerEndpoints,
} from '../../net/server-address.ts';
import type { RawNode } from '../../raft/raw-node.ts';
import { serverOf, type ConfState } from '../../raft/types.ts';
import { membersOf } from './membership.ts';
import type { ServerEntry } from '../envelope.ts';
import type { AddressBook } from './address-book.ts';
import type { Settling } from './settling.ts';

/** What somebody wants of the members. To remove one is a request of its own. */
export type MemberChange =
  | { readonly kind: 'add'; readonly server: number; readonly place: ServerEndpoints; readonly copy: boolean }
  | { readonly kind: 'move'; readonly server: number; readonly place: ServerEndpoints }
  /** It was to be added, and has not come. */
  | { readonly kind: 'forget'; readonly server: number }
  | { readonly kind: 'transfer'; readonly server: number };

export function isMemberChange(value: unknown): value is MemberChange {
  if (typeof value !== 'object' || value === null) return false;
  const { kind, server, place, copy } = value as Record<string, unknown>;
  const isId = Number.isInteger(server) && (server as number) >= 0 && serverOf(server as number) === server;
  if (!isId) return false;
  if (kind === 'add') return isPlace(place) && typeof copy === 'boolean';
  return kind === 'move' ? isPlace(place) : kind === 'forget' || kind === 'transfer';
}

/** What became of it. Who has the wish asks until it is granted or refused. */
export type ChangeAnswer =
  | { readonly state: 'done' }
  /** It is under way, and may be lost with the leader. */
  | { readonly state: 'begun' }
  /** Nothing was done: who was asked knows no leader that answers. */
  | { readonly state: 'no-leader' }
  /** Nothing was done; what is in the way may pass. */
  | { readonly state: 'not-yet'; readonly reason: string }
  /** Nothing was done, nor will it be. */
  | { readonly state: 'refused'; readonly reason: string };

/** A server is to be at a place. */
type Placing = Extract<MemberChange, { readonly place: ServerEndpoints }>;

export interface ChangeOptions {
  readonly node: Pick<
    RawNode,
    'id' | 'appliedIndex' | 'confState' | 'confStateAt' | 'progress' | 'transferLeadership'
  >;
  readonly places: AddressBook;
  readonly settling: Pick<Settling, 'isInFlight' | 'write'>;
  /** Of the cluster. */
  readonly release: number;
}

const DONE: ChangeAnswer = { state: 'done' };
const BEGUN: ChangeAnswer = { state: 'begun' };
const refused = (reason: string): ChangeAnswer => ({ state: 'refused', reason });

/** For a leader that was just confirmed, and has applied what was committed until then. */
export function beginChange(change: MemberChange, options: ChangeOptions): ChangeAnswer {
  if (change.kind === 'transfer') return transfer(change.server, options);
  const { node, places, settling, release } = options;
  if (release < 2) {
    return refused(
      'the cluster stands at release 1, in which every server goes by its own configuration: ' +
        'see kvraft upgrade, or change the configuration',
    );
  }
  if (settling.isInFlight) return { state: 'not-yet', reason: 'another change is under way' };
  const conf = node.confStateAt(node.appliedIndex);
  if (change.kind === 'forget') return forget(change.server, conf, options);
  const entry = entryFor(change, conf, options);
  if ('state' in entry) return entry;
  const taken = takenBy(change.server, change.place, places.addresses);
  if (taken !== null) return refused(taken);
  const unreachable = foreignLoopback(change, places);
  if (unreachable !== null) return refused(unreachable);
  settling.write({ ...(places.isReplicated ? {} : adopted(conf, places)), [change.server]: entry });
  return BEGUN;
}

/** The first change has the state say where all members are. */
function adopted(conf: ConfState, places: AddressBook): Record<string, ServerEntry> {
  const members = new Set(membersOf(conf).map(serverOf));
  const known = [...places.servers].filter(([server]) => members.has(server));
  return Object.fromEntries(known.map(([server, at]) => [server, { at }]));
}

/** What the state is to say of the server. */
function entryFor(
  change: Placing,
  conf: ConfState,
  { node, places }: ChangeOptions,
): ServerEntry | ChangeAnswer {
  const { server, place } = change;
  const entry = places.entryOf(server);
  const isMember = membersOf(conf).some((member) => serverOf(member) === server);
  const isExpected = entry?.to !== undefined && isSameEndpoints(entry.to, place);
  const isThere = entry?.to === undefined && entry?.at != null && isSameEndpoints(entry.at, place);
  if (change.kind === 'add') {
    const copies = entry?.copy === true;
    if ((isExpected || isThere) && copies === change.copy) return DONE;
    if (isMember)
      return refused(`server ${server} is a member: to have it elsewhere, use kvraft member move`);
    return { at: null, to: place, ...(change.copy && { copy: true }) };
  }
  if (isExpected || isThere) return DONE;
  if (!isMember && entry === undefined) {
    return refused(`the cluster has no server ${server}: to add it, use kvraft member add`);
  }
  const at = entry?.at ?? places.servers.get(server) ?? null;
  // One whose removal is in the log does not count.
  const others = node.confState().voters.filter((voter) => serverOf(voter) !== server);
  if (at !== null && others.length === 0 && entry?.copy !== true) {
    return refused(
      `no other server votes than ${server}, and it cannot go before another one has its data: ` +
        'add a server at the new place, and remove this one',
    );
  }
  // Back to where it is: nothing more is expected.
  const isBack = at !== null && isSameEndpoints(at, place);
  return { at, ...(!isBack && { to: place }), ...(entry?.copy === true && { copy: true }) };
}

/** Why nobody else can be at this place, or null. */
export function takenBy(
  server: number,
  place: ServerEndpoints,
  addresses: Iterable<readonly [number, readonly (ServerEndpoints | null | undefined)[]]>,
): string | null {
  const ports = portsOf(place);
  for (const [other, known] of addresses) {
    for (const each of known) {
      if (each == null) continue;
      const port = portsOf(each).find((taken) => ports.includes(taken));
      if (other !== server && each.host === place.host && port !== undefined)
        return `server ${other} has port ${port} of ${each.host}`;
    }
  }
  return null;
}

/** Why servers on other machines could not find one of them, or null. */
function foreignLoopback(change: Placing, places: AddressBook): string | null {
  const others = [...places.servers].filter(([server]) => server !== change.server);
  const hosts = others.map(([, { host }]) => host);
  if (change.kind === 'add') hosts.push(change.place.host);
  const local = others.find(([, { host }]) => isLoopback(host));
  if (local === undefined || hosts.every(isLoopback)) return null;
  const [server, { host }] = local;
  return (
    `the configuration of the leader calls server ${server} ${host}, and other machines cannot find it by that: ` +
    'give it a name that holds everywhere, there or with kvraft member move'
  );
}

const portsOf = ({ logPort, clients }: ServerEndpoints): number[] => [logPort, ...clients.map(portOf)];

/** Is granted, too, where nobody expects the server. */
function forget(server: number, conf: ConfState, { places, settling }: ChangeOptions): ChangeAnswer {
  if (membersOf(conf).some((member) => serverOf(member) === server))
    return refused(`server ${server} has come, and is a member: remove it`);
  if (places.entryOf(server) === undefined) return DONE;
  settling.write({ [server]: null });
  return BEGUN;
}

function transfer(server: number, { node }: ChangeOptions): ChangeAnswer {
  if (serverOf(node.id) === server) return DONE;
  const heir = node.confState().voters.findLast((voter) => serverOf(voter) === server);
  if (heir === undefined) return refused(`server ${server} has no vote, and cannot lead`);
  const isThere = node.progress().some(({ member, recentActive }) => member === heir && recentActive);
  if (!isThere) return { state: 'not-yet', reason: `server ${server} does not answer the leader` };
  return node.transferLeadership(heir) ? BEGUN : { state: 'not-yet', reason: 'the leader changes' };
}
