/**
 * What a normal log entry holds. The first byte says what: client proposals, each under the name of the server
 * that made it, a slice of a long one, or one of the replica's own records as JSON (rare, so for people's eyes).
 */
import { bufferOf } from '../base/buffer-of.ts';
import { KvraftError } from '../base/errors.ts';
import { limits } from '../base/limits.ts';
import type { ReleaseNeed } from '../base/releases.ts';
import { Slabs } from '../base/slabs.ts';
import type { ServerEndpoints } from '../net/server-address.ts';
import type { Entry, MemberId } from '../raft/types.ts';

const KIND_PROPOSALS = 1;
const KIND_RECORD = 2;
const KIND_SLICE = 3;
const PROPOSAL_HEADER_BYTES = 20;
const SLICE_HEADER_BYTES = 25;

/** A leader keeps all of it in its log; a follower sends it on, and soon drops all of it. */
const slabs = new Slabs();

/** A command and who wants its reply: unique per member, start (`boot`, 32 random bits) and `id`. */
export interface Proposal {
  readonly origin: MemberId;
  readonly boot: number;
  readonly id: number;
  readonly command: Uint8Array;
}

/** A part of a long command, which is executed with its last one. From release 2 on. */
export interface Slice extends Omit<Proposal, 'command'> {
  /** Of the whole command. */
  readonly commandBytes: number;
  /** Where the slice begins in it. */
  readonly offset: number;
  readonly bytes: Uint8Array;
}

/** The first record of a cluster: makes it one. Later ones are ignored. */
export interface FoundRecord {
  readonly record: 'found';
  readonly clusterId: string;
  /** Server ids that the founding configuration names. */
  readonly servers: readonly number[];
}

/** Ties a member to the data folder that it was first seen with. The first record of a member counts. */
export interface BindRecord {
  readonly record: 'bind';
  readonly member: MemberId;
  readonly incarnation: string;
}

/** The cluster rises to a release, which every member knows. From release 2 on. */
export interface ReleaseRecord extends ReleaseNeed {
  readonly record: 'release';
}

/** What the replicated state says of one server. */
export interface ServerEntry {
  /** Where it is; null: it has not come yet. */
  readonly at: ServerEndpoints | null;
  /** Where it is expected, too. */
  readonly to?: ServerEndpoints;
  /** It only copies, and never votes. */
  readonly copy?: true;
}

/** Changes what the state says of servers, by their ids; null: nothing more. From release 2 on. */
export interface ServersRecord {
  readonly record: 'servers';
  readonly entries: Readonly<Record<string, ServerEntry | null>>;
}

/** What the engine executes. */
export type MembersRecord = FoundRecord | BindRecord | ServersRecord;

export type ReplicaRecord = MembersRecord | ReleaseRecord;

export type EntryContent =
  | { readonly kind: 'empty' }
  | { readonly kind: 'proposals'; readonly proposals: readonly Proposal[] }
  | { readonly kind: 'slice'; readonly slice: Slice }
  | { readonly kind: 'record'; readonly record: ReplicaRecord };

/** Bytes that a proposal takes in an entry. */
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

/** Reads what one of the functions above wrote; commands alias `data`. */
export function decodeEntry(data: Uint8Array): EntryContent {
  if (data.length === 0) return { kind: 'empty' };
  const bytes = bufferOf(data);
  if (bytes[0] === KIND_PROPOSALS) return { kind: 'proposals', proposals: decodeProposals(bytes) };
  if (bytes[0] === KIND_SLICE) return { kind: 'slice', slice: decodeSlice(bytes) };
  if (bytes[0] === KIND_RECORD) {
    return { kind: 'record', record: JSON.parse(bytes.toString('utf8', 1)) as ReplicaRecord };
  }
  throw new KvraftError('INTERNAL', `log entry of an unknown kind ${bytes[0]}: written by a newer version?`);
}

/** The newest release that is needed for these entries, or null where they raise none. */
export function releaseNeededBy(entries: readonly Entry[]): ReleaseNeed | null {
  let need: ReleaseNeed | null = null;
  for (const { type, data } of entries) {
    if (type !== 'normal' || data[0] !== KIND_RECORD) continue;
    const content = decodeEntry(data);
    if (content.kind !== 'record' || content.record.record !== 'release') continue;
    if (need === null || content.record.release > need.release) need = content.record;
  }
  return need;
}

function decodeSlice(data: Buffer): Slice {
  const commandBytes = data.length < SLICE_HEADER_BYTES ? 0 : data.readUInt32LE(17);
  const offset = commandBytes === 0 ? 0 : data.readUInt32LE(21);
  const bytes = data.subarray(SLICE_HEADER_BYTES);
  const isWithin = bytes.length > 0 && offset + bytes.length <= commandBytes;
  if (!isWithin || commandBytes > limits.entryBytesMax)
    throw new KvraftError('INTERNAL', 'log entry with a slice that fits no command');
  const [origin, boot, id] = [data.readUInt32LE(1), data.readUInt32LE(5), data.readDoubleLE(9)];
  return { origin, boot, id, commandBytes, offset, bytes };
}

function decodeProposals(bytes: Buffer): Proposal[] {
  const proposals: Proposal[] = [];
  let at = 1;
  while (at < bytes.length) {
    const end = at + PROPOSAL_HEADER_BYTES + bytes.readUInt32LE(at + 16);
    if (end > bytes.length) throw new KvraftError('INTERNAL', 'log entry with a cut proposal');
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
