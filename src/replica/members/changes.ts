import { isLoopback, isSameEndpoints, portOf, type ServerEndpoints } from '../../net/server-address.ts';
import type { RawNode } from '../../raft/raw-node.ts';
import { serverOf, type ConfState, type MemberId } from '../../raft/types.ts';
import { keepsUp } from './joining.ts';
import { membersOf } from './membership.ts';
import type { ServerEntry } from '../envelope.ts';
import type { AddressBook } from './address-book.ts';
import type { AddressRecorder } from './address-recorder.ts';

/** A change of the membership or of the leader. The command line, HTTP and the etcd API all use this type. */
export type MemberChange =
  | { readonly kind: 'add'; readonly server: number; readonly place: ServerEndpoints; readonly copy: boolean }
  | { readonly kind: 'move'; readonly server: number; readonly place: ServerEndpoints }
  /** `forget` cancels the addition of a server that has not joined yet. */
  | { readonly kind: 'remove' | 'forget' | 'transfer'; readonly server: number };

/** The result of one attempt. The caller repeats the change until it is `done`, `removed` or `refused`. */
export type ChangeAnswer =
  | { readonly state: 'done' }
  /** The removal is committed. `voters` are the ids of the remaining voters. */
  | { readonly state: 'removed'; readonly voters: readonly number[] }
  /** In flight, and may be lost with the leader. */
  | { readonly state: 'begun' }
  /** Nothing was done: the server cannot reach a leader. */
  | { readonly state: 'no-leader' }
  /** Nothing was done, but a later attempt may succeed. */
  | { readonly state: 'not-yet'; readonly reason: string }
  /** Nothing was done, and a later attempt will fail too. */
  | { readonly state: 'refused'; readonly reason: string };

/** A server is to be at a place. */
type Placing = Extract<MemberChange, { readonly place: ServerEndpoints }>;

export interface ChangeOptions {
  readonly node: Pick<
    RawNode,
    | 'id'
    | 'role'
    | 'appliedIndex'
    | 'lastIndex'
    | 'confState'
    | 'confStateAt'
    | 'progress'
    | 'proposeConfChange'
    | 'transferLeadership'
  >;
  /** All incarnations that the log knows, including removed ones. */
  readonly known: readonly MemberId[];
  readonly logTimeMs: number;
  readonly places: AddressBook;
  readonly recorder: Pick<AddressRecorder, 'isInFlight' | 'write'>;
  /** Of the cluster. */
  readonly release: number;
}

const DONE: ChangeAnswer = { state: 'done' };
const BEGUN: ChangeAnswer = { state: 'begun' };
const refused = (reason: string): ChangeAnswer => ({ state: 'refused', reason });
const notYet = (reason: string): ChangeAnswer => ({ state: 'not-yet', reason });
const IN_PROGRESS = notYet('another change of the members or of the leader is under way');

/** For a leader that was just confirmed, and has applied what was committed until then. */
export function beginChange(change: MemberChange, options: ChangeOptions): ChangeAnswer {
  if (change.kind === 'transfer') return transfer(change.server, options);
  if (change.kind === 'remove') return remove(change.server, options);
  const { node, places, recorder, release } = options;
  if (release < 2) {
    return refused(
      'the cluster stands at release 1, in which every server goes by its own configuration: ' +
        'see kvraft upgrade, or change the configuration',
    );
  }
  if (recorder.isInFlight) return IN_PROGRESS;
  const conf = node.confStateAt(node.appliedIndex);
  if (!('place' in change)) return forget(change.server, conf, options);
  const entry = entryFor(change, conf, options);
  if ('state' in entry) return entry;
  const taken = takenBy(change.server, change.place, places.addresses);
  if (taken !== null) return refused(taken);
  const unreachable = foreignLoopback(change, places);
  if (unreachable !== null) return refused(unreachable);
  recorder.write({ ...(places.isReplicated ? {} : adopted(conf, places)), [change.server]: entry });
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

/** Removes all incarnations of a server in one configuration change. */
function remove(server: number, { node, known, places, recorder, logTimeMs }: ChangeOptions): ChangeAnswer {
  const isOther = (member: MemberId): boolean => serverOf(member) !== server;
  const conf = node.confStateAt(node.appliedIndex);
  const members = membersOf(conf);
  if (members.every(isOther)) {
    if (!known.every(isOther)) return { state: 'removed', voters: serversOf(conf.voters) };
    return refused(`the cluster has no server ${server}, only ${serversOf(members).join(', ')}`);
  }
  const active = node.confState();
  if (membersOf(active).every(isOther)) return BEGUN;
  if (node.role !== 'leader' || active !== conf || recorder.isInFlight) return IN_PROGRESS;
  const staying = conf.voters.filter(isOther);
  const [last, ...others] = serversOf(staying);
  if (last === undefined) return refused(`no other server votes than ${server}: add one before`);
  if (others.length === 0 && places.entryOf(last)?.to !== undefined) {
    return notYet(
      `server ${last} is to move, and cannot do so as the only one that votes: wait until it has moved, ` +
        'or take that back with kvraft member move',
    );
  }
  // Otherwise the remaining voters could commit neither this change nor one that reverts it.
  const ready = node.progress().filter((peer) => keepsUp(peer, node.lastIndex));
  const missing = staying.filter((voter) => !ready.some(({ member }) => member === voter));
  if (missing.length * 2 >= staying.length) {
    const ids = serversOf(missing).join(', ');
    return notYet(`of the servers that stay, a majority must run and have caught up; these do not: ${ids}`);
  }
  const steps = members
    .filter((member) => !isOther(member))
    .map((member) => ({ type: 'remove', member }) as const);
  const result = node.proposeConfChange({ steps, context: new Uint8Array(0) }, logTimeMs);
  return typeof result === 'number' ? BEGUN : IN_PROGRESS;
}

const serversOf = (members: readonly MemberId[]): number[] =>
  [...new Set(members.map(serverOf))].sort((a, b) => a - b);

/** Is granted, too, where nobody expects the server. */
function forget(server: number, conf: ConfState, { places, recorder }: ChangeOptions): ChangeAnswer {
  if (membersOf(conf).some((member) => serverOf(member) === server))
    return refused(`server ${server} has come, and is a member: remove it`);
  if (places.entryOf(server) === undefined) return DONE;
  recorder.write({ [server]: null });
  return BEGUN;
}

function transfer(server: number, { node }: ChangeOptions): ChangeAnswer {
  if (serverOf(node.id) === server) return DONE;
  const heir = node.confState().voters.findLast((voter) => serverOf(voter) === server);
  if (heir === undefined) return refused(`server ${server} has no vote, and cannot lead`);
  const isThere = node.progress().some(({ member, recentActive }) => member === heir && recentActive);
  if (!isThere) return notYet(`server ${server} does not answer the leader`);
  return node.transferLeadership(heir) ? BEGUN : notYet('the leader changes');
}
