/**
 * The rules by which one of two voters continues alone (docs/adr/0088-sentinels-as-witnesses.md). Each of the two has every committed
 * entry, so a *witness* needs no log: it only promises to let at most one of them take over.
 */
import type { ConfState, MemberId } from '../../raft/types.ts';
import type { WitnessSet } from '../log/envelope.ts';

/** Bounds the record, and what a server remembers. */
export const WITNESSES_MAX = 32;
/** A false report must not use up the epochs. */
const EPOCH_STEP_MAX = 1_024;

/** A voter's request to continue alone. It covers all records that the other voter can consider current. */
export interface Claim {
  readonly member: MemberId;
  readonly firstEpoch: number;
  readonly lastEpoch: number;
}

/** The last claim that a witness has granted in a cluster. */
export interface Grant {
  readonly member: MemberId;
  readonly epoch: number;
}

/** What a witness sends to each server, about twice a second. */
export interface WitnessReport {
  /** A witness that may have forgotten a grant has a new id. */
  readonly id: string;
  /** The cluster to which `grant` refers, or empty if the witness does not know it yet. */
  readonly clusterId: string;
  readonly grant: Grant | null;
}

/** Whether one server would get a grant now. */
export interface WitnessCount {
  readonly recorded: number;
  /** Those of them that are in contact with the server, and have not granted this epoch to another. */
  readonly usable: number;
  readonly needed: number;
}

export interface WitnessReply {
  readonly clusterId: string;
  readonly claim: Claim | null;
  readonly isLeader: boolean;
  /** False for a voter that refuses its data, or is stopping. */
  readonly isAbleVoter: boolean;
  readonly voters: number;
  /** False until the cluster version has witnesses. */
  readonly isSupported: boolean;
  /** Null unless it is one of two voters, and witnesses are recorded. */
  readonly witnesses: WitnessCount | null;
}

/** The last grant of each witness that is in contact, by its id. */
export type Grants = ReadonlyMap<string, Grant | null>;

/** The rule of a witness. Returns null if it refuses. */
export function grantFor(last: Grant | null, { member, firstEpoch, lastEpoch }: Claim): Grant | null {
  const isFree =
    last === null || last.epoch < firstEpoch || (last.member === member && last.epoch <= lastEpoch);
  return isFree ? { member, epoch: lastEpoch } : null;
}

/** The other voter, if there is exactly one, and no entry can be committed without `own`. */
export function partnerOf({ voters, votersOutgoing }: ConfState, own: MemberId): MemberId | null {
  const others = new Set([...voters, ...votersOutgoing].filter((member) => member !== own));
  const isInEveryQuorum =
    voters.includes(own) && (votersOutgoing.length === 0 || votersOutgoing.includes(own));
  return isInEveryQuorum && others.size === 1 ? ([...others][0] ?? null) : null;
}

/** `sets` are the applied record and all later ones in the log. The other voter can lack the later ones, or have applied them. */
export function claimOf(sets: readonly WitnessSet[], member: MemberId): Claim | null {
  const [first, last] = [sets[0], sets.at(-1)];
  if (first === undefined || last === undefined || sets.some(({ ids }) => ids.length === 0)) return null;
  return { member, firstEpoch: first.epoch, lastEpoch: last.epoch };
}

/** The quorums of two members always have a witness in common. */
const neededBy = ({ ids, tieBreaker }: WitnessSet, member: MemberId): number =>
  member === tieBreaker ? Math.ceil(ids.length / 2) : Math.floor(ids.length / 2) + 1;

/** Whether a quorum of each set has granted the member's claim. */
export function isGranted(sets: readonly WitnessSet[], member: MemberId, grants: Grants): boolean {
  const claim = claimOf(sets, member);
  const hasGranted = (id: string): boolean =>
    grants.get(id)?.member === member && grants.get(id)?.epoch === claim?.lastEpoch;
  return claim !== null && sets.every((set) => set.ids.filter(hasGranted).length >= neededBy(set, member));
}

export function countOf(set: WitnessSet, member: MemberId, grants: Grants): WitnessCount {
  const claim = { member, firstEpoch: set.epoch, lastEpoch: set.epoch };
  const isUsable = (id: string): boolean =>
    grants.has(id) && grantFor(grants.get(id) ?? null, claim) !== null;
  return { recorded: set.ids.length, usable: set.ids.filter(isUsable).length, needed: neededBy(set, member) };
}

/**
 * The witnesses in contact, and as many silent ones as no new one replaces: those can return, or reach only the other voter.
 * An even number needs as large a majority as the next odd one, so it loses one. That also ends the overlap of old and new pods.
 */
export function withSilent(recorded: readonly string[], heard: readonly string[]): string[] {
  const silent = recorded.filter((id) => !heard.includes(id));
  const oddSize = recorded.length - Number(recorded.length % 2 === 0);
  return [...heard, ...silent.slice(0, Math.max(0, oddSize - heard.length))];
}

/** The record that a leader appends to have the witnesses `ids`, or null if `current` will do. A granted epoch serves only one member. */
export function nextSet(
  current: WitnessSet,
  ids: readonly string[],
  leader: MemberId,
  grants: Grants,
): WitnessSet | null {
  const granted = Math.max(0, ...ids.map((id) => grants.get(id)?.epoch ?? 0));
  const isOutdated = ids.length > 0 && (granted >= current.epoch || current.tieBreaker !== leader);
  if (!isOutdated && ids.join() === current.ids.join()) return null;
  return {
    epoch: Math.min(Math.max(current.epoch, granted), current.epoch + EPOCH_STEP_MAX) + 1,
    ids,
    tieBreaker: leader,
  };
}

const isGrant = (value: Partial<Grant> | null | undefined): boolean =>
  Number.isSafeInteger(value?.member) && Number.isSafeInteger(value?.epoch);

/** Reads a report from parsed JSON. Returns null for any other value. */
export function parseWitnessReport(value: unknown): WitnessReport | null {
  const { id, clusterId, grant } = (value ?? {}) as Partial<WitnessReport>;
  if (typeof id !== 'string' || !/^\w{1,40}$/.test(id) || typeof clusterId !== 'string') return null;
  if (grant === null) return { id, clusterId, grant };
  return grant !== undefined && isGrant(grant)
    ? { id, clusterId, grant: { member: grant.member, epoch: grant.epoch } }
    : null;
}
