import { isLoopback } from '../../../base/loopback.ts';
import { isSameEndpoints, portOf, type ServerEndpoints } from '../../net/server-address.ts';
import type { RawNode } from '../../raft/raw-node.ts';
import { serverOf, type ConfState, type MemberId } from '../../raft/types.ts';
import { keepsUp } from './joining.ts';
import { membersOf } from './membership.ts';
import type { ServerEntry } from '../log/envelope.ts';
import type { AddressBook } from './address-book.ts';
import type { AddressRecorder } from './address-recorder.ts';

/** A server's own request to be a member whose vote the leader assigns. A member sends it again to update its entry. */
export interface Enlistment {
  readonly kind: 'enlist';
  readonly server: number;
  readonly place: ServerEndpoints;
  /** True if the server must not vote. */
  readonly copy: boolean;
  readonly replicasMin: number;
  /** True if the server has yet to join, under an id that the cluster has never had. */
  readonly isNew: boolean;
}

/** A change of the membership or of the leader. The command line, HTTP and the etcd API all use this type. */
export type MemberChange =
  | { readonly kind: 'add'; readonly server: number; readonly place: ServerEndpoints; readonly copy: boolean }
  | { readonly kind: 'move'; readonly server: number; readonly place: ServerEndpoints }
  | Enlistment
  /** `forget` cancels the addition of a server that has not joined yet. */
  | { readonly kind: 'remove' | 'forget' | 'transfer'; readonly server: number };

/** The result of one attempt. The caller repeats the change until it is `done`, `removed` or `refused`. */
export type ChangeAnswer =
  | { readonly state: 'done' }
  /** The removal is committed. `voters` are the ids of the remaining voters. */
  | { readonly state: 'removed'; readonly voters: readonly number[] }
  /** The change is in flight, and may be lost if the leader fails. */
  | { readonly state: 'begun' }
  /** Nothing was done: the server cannot reach a leader. */
  | { readonly state: 'no-leader' }
  /** Nothing was done, but a later attempt may succeed. */
  | { readonly state: 'not-yet'; readonly reason: string }
  /** Nothing was done, and a later attempt will fail too. */
  | { readonly state: 'refused'; readonly reason: string };

/** A change that gives a server new endpoints: an addition or a move. */
type AddressChange = Extract<MemberChange, { readonly kind: 'add' | 'move' }>;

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
  readonly addressBook: AddressBook;
  readonly recorder: Pick<AddressRecorder, 'isInFlight' | 'write'>;
  /** See `VoteAssigner`. */
  readonly prefer: (spare: MemberId) => void;
}

const DONE: ChangeAnswer = { state: 'done' };
const BEGUN: ChangeAnswer = { state: 'begun' };
const refused = (reason: string): ChangeAnswer => ({ state: 'refused', reason });
const notYet = (reason: string): ChangeAnswer => ({ state: 'not-yet', reason });
const IN_PROGRESS = notYet('another membership or leadership change is in progress');

/** Makes one attempt at a change. The caller must be a leader that has just passed a read barrier. */
export function beginChange(change: MemberChange, options: ChangeOptions): ChangeAnswer {
  if (change.kind === 'transfer') return transfer(change.server, options);
  if (change.kind === 'remove') return remove(change.server, options);
  if (change.kind === 'enlist') return enlist(change, options);
  const { node, addressBook, recorder } = options;
  if (recorder.isInFlight) return IN_PROGRESS;
  const conf = node.confStateAt(node.appliedIndex);
  if (!('place' in change)) return forget(change.server, conf, options);
  const entry = entryFor(change, conf, options);
  if ('state' in entry) return entry;
  const taken = takenBy(change.server, change.place, addressBook.addresses);
  if (taken !== null) return refused(taken);
  const unreachable = foreignLoopback(change, addressBook);
  if (unreachable !== null) return refused(unreachable);
  return writeEntry(change.server, entry, conf, options);
}

function writeEntry(
  server: number,
  entry: ServerEntry,
  conf: ConfState,
  { addressBook, recorder }: ChangeOptions,
): ChangeAnswer {
  recorder.write({ ...(addressBook.isReplicated ? {} : adopted(conf, addressBook)), [server]: entry });
  return BEGUN;
}

/** The address is not compared with those of the others, because containers take over each other's addresses. */
function enlist(change: Enlistment, options: ChangeOptions): ChangeAnswer {
  const { server, place: endpoints, copy, replicasMin, isNew } = change;
  const { node, known, addressBook, recorder } = options;
  if (recorder.isInFlight) return IN_PROGRESS;
  const conf = node.confStateAt(node.appliedIndex);
  const isAmong = (members: readonly MemberId[]): boolean => serversOf(members).includes(server);
  const entry = addressBook.entryOf(server);
  const recorded = (isNew ? entry?.to : entry?.at) ?? null;
  const isThere = recorded !== null && isSameEndpoints(recorded, endpoints);
  if (isNew && (isAmong(membersOf(conf)) || isAmong(known) || (entry !== undefined && !isThere)))
    return refused(
      `the server id ${server} is taken: a new server needs an id that the cluster has never had`,
    );
  if (!isNew && !isAmong(membersOf(conf))) return refused(`server ${server} is not a member of the cluster`);
  if (isThere && (entry?.copy === true) === copy && entry?.voting?.replicasMin === replicasMin) return DONE;
  // The entry would outlast a removal that is in the log.
  if (!isNew && !isAmong(membersOf(node.confState()))) return IN_PROGRESS;
  const address = isNew ? { at: null, to: endpoints } : { at: endpoints };
  return writeEntry(server, { ...address, ...(copy && { copy }), voting: { replicasMin } }, conf, options);
}

/** The entries of all current members, which the first change copies from the configuration into the state. */
function adopted(conf: ConfState, addressBook: AddressBook): Record<string, ServerEntry> {
  const members = new Set(membersOf(conf).map(serverOf));
  const known = [...addressBook.servers].filter(([server]) => members.has(server));
  return Object.fromEntries(known.map(([server, at]) => [server, { at }]));
}

/** The server's new entry in the state, or the response if there is nothing to write. */
function entryFor(
  change: AddressChange,
  conf: ConfState,
  { node, addressBook }: ChangeOptions,
): ServerEntry | ChangeAnswer {
  const { server, place: endpoints } = change;
  const entry = addressBook.entryOf(server);
  const isMember = membersOf(conf).some((member) => serverOf(member) === server);
  const isExpected = entry?.to !== undefined && isSameEndpoints(entry.to, endpoints);
  const isThere = entry?.to === undefined && entry?.at != null && isSameEndpoints(entry.at, endpoints);
  if (change.kind === 'add') {
    const copies = entry?.copy === true;
    if ((isExpected || isThere) && copies === change.copy) return DONE;
    if (isMember)
      return refused(`server ${server} is already a member: to change its address, use kvraft member move`);
    return { at: null, to: endpoints, ...(change.copy && { copy: true }) };
  }
  if (isExpected || isThere) return DONE;
  if (!isMember && entry === undefined) {
    return refused(`the cluster has no server ${server}: to add it, use kvraft member add`);
  }
  const at = entry?.at ?? addressBook.servers.get(server) ?? null;
  // A voter whose removal is already in the log does not count.
  const others = node.confState().voters.filter((voter) => serverOf(voter) !== server);
  if (at !== null && others.length === 0 && entry?.copy !== true) {
    return refused(
      `server ${server} is the only voter, and cannot move until another server has its data: ` +
        'add a server at the new address, then remove this one',
    );
  }
  // A move to the current address cancels the pending move.
  const isBack = at !== null && isSameEndpoints(at, endpoints);
  const { to: _to, ...flags } = entry ?? {};
  return { ...flags, at, ...(!isBack && { to: endpoints }) };
}

/** Returns an error message if another server already uses one of these ports on the same host, or else null. */
export function takenBy(
  server: number,
  endpoints: ServerEndpoints,
  addresses: Iterable<readonly [number, readonly (ServerEndpoints | null | undefined)[]]>,
): string | null {
  const ports = portsOf(endpoints);
  for (const [other, known] of addresses) {
    for (const each of known) {
      if (each == null) continue;
      const port = portsOf(each).find((taken) => ports.includes(taken));
      if (other !== server && each.host === endpoints.host && port !== undefined)
        return `server ${other} already uses port ${port} on ${each.host}`;
    }
  }
  return null;
}

/**
 * Returns an error message if a server has a loopback address that servers on other machines cannot reach, or
 * else null.
 */
function foreignLoopback(change: AddressChange, addressBook: AddressBook): string | null {
  const others = [...addressBook.servers].filter(([server]) => server !== change.server);
  const hosts = others.map(([, { host }]) => host);
  if (change.kind === 'add') hosts.push(change.place.host);
  const local = others.find(([, { host }]) => isLoopback(host));
  if (local === undefined || hosts.every(isLoopback)) return null;
  const [server, { host }] = local;
  return (
    `the leader's configuration has server ${server} at ${host}, which other machines cannot reach: ` +
    'give it a reachable host name in that configuration or with kvraft member move'
  );
}

const portsOf = ({ logPort, clients }: ServerEndpoints): number[] => [logPort, ...clients.map(portOf)];

/** Removes all incarnations of a server in one configuration change. */
function remove(
  server: number,
  { node, known, addressBook, recorder, logTimeMs }: ChangeOptions,
): ChangeAnswer {
  const isOther = (member: MemberId): boolean => serverOf(member) !== server;
  const conf = node.confStateAt(node.appliedIndex);
  const members = membersOf(conf);
  if (members.every(isOther)) {
    if (!known.every(isOther)) return { state: 'removed', voters: serversOf(conf.voters) };
    return refused(`the cluster has no server ${server}; its servers are ${serversOf(members).join(', ')}`);
  }
  const active = node.confState();
  if (membersOf(active).every(isOther)) return BEGUN;
  if (node.role !== 'leader' || active !== conf || recorder.isInFlight) return IN_PROGRESS;
  const staying = conf.voters.filter(isOther);
  const [last, ...others] = serversOf(staying);
  if (last === undefined) return refused(`server ${server} is the only voter: add another one first`);
  if (others.length === 0 && addressBook.entryOf(last)?.to !== undefined) {
    return notYet(
      `server ${last} has a pending move, which it cannot complete as the only voter: wait until it has moved, ` +
        'or cancel the move with kvraft member move',
    );
  }
  // Otherwise the remaining voters could commit neither this change nor one that reverts it.
  const ready = node.progress().filter((peer) => keepsUp(peer, node.lastIndex));
  const missing = staying.filter((voter) => !ready.some(({ member }) => member === voter));
  if (missing.length * 2 >= staying.length) {
    const ids = serversOf(missing).join(', ');
    return notYet(`a majority of the remaining voters must be running and caught up; these are not: ${ids}`);
  }
  const steps = members
    .filter((member) => !isOther(member))
    .map((member) => ({ type: 'remove', member }) as const);
  const result = node.proposeConfChange({ steps, context: new Uint8Array(0) }, logTimeMs);
  return typeof result === 'number' ? BEGUN : IN_PROGRESS;
}

const serversOf = (members: readonly MemberId[]): number[] =>
  [...new Set(members.map(serverOf))].sort((a, b) => a - b);

/** Cancels a pending addition. Also succeeds if the server is not expected. */
function forget(server: number, conf: ConfState, { addressBook, recorder }: ChangeOptions): ChangeAnswer {
  if (membersOf(conf).some((member) => serverOf(member) === server))
    return refused(`server ${server} has already joined the cluster: remove it instead`);
  if (addressBook.entryOf(server) === undefined) return DONE;
  recorder.write({ [server]: null });
  return BEGUN;
}

function transfer(server: number, { node, addressBook, prefer }: ChangeOptions): ChangeAnswer {
  if (serverOf(node.id) === server) return DONE;
  const entry = addressBook.entryOf(server);
  const isManaged = entry?.voting !== undefined;
  const { voters, learners } = node.confState();
  const successor = voters.findLast((voter) => serverOf(voter) === server);
  const spare = learners.findLast((learner) => serverOf(learner) === server);
  if (successor === undefined && spare !== undefined && isManaged && entry.copy !== true) {
    prefer(spare);
    return notYet(`server ${server} needs a vote first, and must have caught up for that`);
  }
  if (successor === undefined) return refused(`server ${server} is not a voter and cannot become the leader`);
  if (isManaged && entry.copy === true)
    return refused(
      `server ${server} cannot become the leader, because it has replica-priority 0 or is stopping`,
    );
  const peer = node.progress().find(({ member }) => member === successor);
  if (peer?.recentActive !== true) return notYet(`server ${server} is not responding to the leader`);
  // Writes wait until the successor has the whole log, and these servers ask by themselves.
  if (isManaged && !keepsUp(peer, node.lastIndex)) return notYet(`server ${server} is catching up`);
  return node.transferLeadership(successor) ? BEGUN : notYet('a leadership change is in progress');
}
