/**
 * The payload of a normal log entry. The first byte gives its kind: client proposals, each tagged with the
 * server that proposed it; a slice of a large proposal; or one of the replica's own records. Records are
 * rare, so they use readable JSON.
 */
import { bufferOf } from '../../../base/buffer-of.ts';
import { KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import type { ReleaseNeed } from '../../../common/releases.ts';
import { Slabs } from '../../../base/slabs.ts';
import type { ServerEndpoints } from '../../net/server-address.ts';
import type { Entry, MemberId } from '../../raft/types.ts';

const KIND_PROPOSALS = 1;
const KIND_RECORD = 2;
const KIND_SLICE = 3;
const PROPOSAL_HEADER_BYTES = 20;
const SLICE_HEADER_BYTES = 25;

/**
 * Slab allocation suits entries: a leader keeps all of them in its log, and a follower forwards them and soon
 * frees all of them.
 */
const slabs = new Slabs();

/**
 * A command and the proposer that awaits its reply. `origin`, `boot` (32 random bits per process start) and
 * `id` identify it.
 */
export interface Proposal {
  readonly origin: MemberId;
  readonly boot: number;
  readonly id: number;
  readonly command: Uint8Array;
}

/** A part of a large command, which is applied when its last slice is. */
export interface Slice extends Omit<Proposal, 'command'> {
  /** The length of the whole command. */
  readonly commandBytes: number;
  /** The offset of this slice in the command. */
  readonly offset: number;
  readonly bytes: Uint8Array;
}

/** The first record of a cluster, which assigns its id. Later records of this kind are ignored. */
export interface FoundRecord {
  readonly record: 'found';
  readonly clusterId: string;
  /** The server ids in the bootstrap configuration. */
  readonly servers: readonly number[];
}

/** Binds a member to the data directory that it was first seen with. Only the first record for a member counts. */
export interface BindRecord {
  readonly record: 'bind';
  readonly member: MemberId;
  readonly incarnation: string;
}

/** Upgrades the cluster to a release that every member supports. */
export interface ReleaseRecord extends ReleaseNeed {
  readonly record: 'release';
}

/** The addresses and role of one server in the replicated state. */
export interface ServerEntry {
  /** The server's current endpoints, or null if it has not joined yet. */
  readonly at: ServerEndpoints | null;
  /** The target endpoints of a pending addition or move. */
  readonly to?: ServerEndpoints;
  /** Set for a read replica, which never votes. With `voting`, the server keeps a vote that it has until a spare can take it. */
  readonly copy?: true;
  /** Set if the leader decides whether the server votes. `replicasMin` is its `min-replicas-to-write`. */
  readonly voting?: { readonly replicasMin: number };
}

/** See `members/witnesses.ts`. */
export interface WitnessSet {
  /** Increases with each record. A witness grants an epoch to one member. */
  readonly epoch: number;
  readonly ids: readonly string[];
  /** The leader that has written the record. Exactly half of the witnesses suffice for it. */
  readonly tieBreaker: MemberId;
}

/** Updates the entries of servers by id. A null entry is deleted. */
export interface ServersRecord {
  readonly record: 'servers';
  readonly entries: Readonly<Record<string, ServerEntry | null>>;
  /** Replaces the witnesses. Since release 7. */
  readonly witnesses?: WitnessSet;
}

/** The records that the engine applies. */
export type MembersRecord = FoundRecord | BindRecord | ServersRecord;

export type ReplicaRecord = MembersRecord | ReleaseRecord;

export type EntryContent =
  | { readonly kind: 'empty' }
  | { readonly kind: 'proposals'; readonly proposals: readonly Proposal[] }
  | { readonly kind: 'slice'; readonly slice: Slice }
  | { readonly kind: 'record'; readonly record: ReplicaRecord };

/** The encoded size of a proposal in an entry. */
export const proposalBytes = (command: Uint8Array): number => PROPOSAL_HEADER_BYTES + command.length;

export function encodeProposals(proposals: readonly Proposal[]): Uint8Array {
  let bytes = 1;
  for (const { command } of proposals) bytes += proposalBytes(command);
  const data = slabs.allocate(bytes);
  data[0] = KIND_PROPOSALS;
  let at = 1;
  for (const { origin, boot, id, command } of proposals) {
    data.writeUInt32LE(origin, at);
    data.writeUInt32LE(boot, at + 4);
    data.writeDoubleLE(id, at + 8);
    data.writeUInt32LE(command.length, at + 16);
    data.set(command, at + PROPOSAL_HEADER_BYTES);
    at += proposalBytes(command);
  }
  return data;
}

export function encodeSlice({ origin, boot, id, commandBytes, offset, bytes }: Slice): Uint8Array {
  const data = slabs.allocate(SLICE_HEADER_BYTES + bytes.length);
  data[0] = KIND_SLICE;
  data.writeUInt32LE(origin, 1);
  data.writeUInt32LE(boot, 5);
  data.writeDoubleLE(id, 9);
  data.writeUInt32LE(commandBytes, 17);
  data.writeUInt32LE(offset, 21);
  data.set(bytes, SLICE_HEADER_BYTES);
  return data;
}

export function encodeRecord(record: ReplicaRecord): Uint8Array {
  return Buffer.concat([Buffer.of(KIND_RECORD), Buffer.from(JSON.stringify(record), 'utf8')]);
}

/** Decodes the payload of a normal entry. The returned commands share memory with `data`. */
export function decodeEntry(data: Uint8Array): EntryContent {
  if (data.length === 0) return { kind: 'empty' };
  const bytes = bufferOf(data);
  if (bytes[0] === KIND_PROPOSALS) return { kind: 'proposals', proposals: decodeProposals(bytes) };
  if (bytes[0] === KIND_SLICE) return { kind: 'slice', slice: decodeSlice(bytes) };
  if (bytes[0] === KIND_RECORD) {
    return { kind: 'record', record: JSON.parse(bytes.toString('utf8', 1)) as ReplicaRecord };
  }
  throw new KvraftError(
    'INTERNAL',
    `log entry of unknown kind ${bytes[0]}; it may have been written by a newer version`,
  );
}

/** The proposals in an entry, or none if it has another kind of content. */
export const proposalsOf = ({ type, data }: Entry): readonly Proposal[] =>
  type === 'normal' && data[0] === KIND_PROPOSALS ? decodeProposals(bufferOf(data)) : [];

/** Whether an entry is marked as a record of the replica. This decodes nothing. */
export const holdsRecord = ({ type, data }: Pick<Entry, 'type' | 'data'>): boolean =>
  type === 'normal' && data[0] === KIND_RECORD;

/** Whether an entry has proposals or a slice. This decodes nothing. */
export const holdsCommands = (entry: Entry): boolean =>
  entry.type === 'normal' && entry.data.length > 0 && !holdsRecord(entry);

/** The record in an entry, or null if it has another kind of content. */
export function recordOf(entry: Entry): ReplicaRecord | null {
  if (!holdsRecord(entry)) return null;
  const content = decodeEntry(entry.data);
  return content.kind === 'record' ? content.record : null;
}

/** The newest release that these entries upgrade to, or null if they contain no release record. */
export function releaseNeededBy(entries: readonly Entry[]): ReleaseNeed | null {
  let need: ReleaseNeed | null = null;
  for (const entry of entries) {
    const record = recordOf(entry);
    if (record?.record === 'release' && (need === null || record.release > need.release)) need = record;
  }
  return need;
}

function decodeSlice(data: Buffer): Slice {
  const commandBytes = data.length < SLICE_HEADER_BYTES ? 0 : data.readUInt32LE(17);
  const offset = commandBytes === 0 ? 0 : data.readUInt32LE(21);
  const bytes = data.subarray(SLICE_HEADER_BYTES);
  const isWithin = bytes.length > 0 && offset + bytes.length <= commandBytes;
  if (!isWithin || commandBytes > limits.entryBytesMax)
    throw new KvraftError('INTERNAL', 'log entry with an out-of-range slice');
  const [origin, boot, id] = [data.readUInt32LE(1), data.readUInt32LE(5), data.readDoubleLE(9)];
  return { origin, boot, id, commandBytes, offset, bytes };
}

function decodeProposals(bytes: Buffer): Proposal[] {
  const proposals: Proposal[] = [];
  let at = 1;
  while (at < bytes.length) {
    const end = at + PROPOSAL_HEADER_BYTES + bytes.readUInt32LE(at + 16);
    if (end > bytes.length) throw new KvraftError('INTERNAL', 'log entry with a truncated proposal');
    proposals.push({
      origin: bytes.readUInt32LE(at),
      boot: bytes.readUInt32LE(at + 4),
      id: bytes.readDoubleLE(at + 8),
      command: bytes.subarray(at + PROPOSAL_HEADER_BYTES, end),
    });
    at = end;
  }
  return proposals;
}
