import { SPACE_LEVELS } from '../../common/state-machine.ts';
import { bufferOf } from '../../base/buffer-of.ts';
import { assert } from '../../base/assert.ts';
import { limits } from '../../common/limits.ts';
import { Slabs } from '../../base/slabs.ts';
import type { Incarnation, Prepare, ServerMessage } from '../primary-backup/types.ts';
import type { AppendEntries, AppendEntriesResponse, Entry, EntryType, Message } from '../raft/types.ts';
import { PeerFields } from './peer-fields.ts';
import { checksumOf, deriveChecksum } from '../../base/checksum.ts';
import { FRAME_HEADER_BYTES, FrameTail, packFrame, sealFrame } from '../../common/frame.ts';
import { arrayHead, bytesHead, pack, packOpen, unpack } from '../../common/msgpack.ts';
import { protocolError } from '../../common/errors.ts';
import { DEFECTS, type ForwardRefused, type PeerMessage } from './transport.ts';

const ENTRY_TYPES: readonly EntryType[] = ['normal', 'conf-change'];
const REFUSALS: readonly ForwardRefused['reason'][] = ['not-leader', 'overloaded', 'no-space'];

interface MessageCodec<M> {
  /** The type number, which is the first field of the message. Numbers are never reused. */
  readonly type: number;
  /** Returns the fields that follow the type number. */
  readonly fields: (message: M) => unknown[];
  /** Reads the same fields in the same order. */
  readonly parse: (fields: PeerFields) => M;
}

type Codecs = {
  readonly [T in PeerMessage['type']]: MessageCodec<Extract<PeerMessage, { readonly type: T }>>;
};

const envelope = (message: Message): number[] => [message.from, message.to, message.term];
const parseEnvelope = (f: PeerFields): { from: number; to: number; term: number } => ({
  from: f.member(),
  to: f.member(),
  term: f.uint(),
});

const viewEnvelope = (message: ServerMessage): number[] => [message.from, message.to, message.view];
const parseViewEnvelope = (f: PeerFields): { from: number; to: number; view: number } => ({
  from: f.member(),
  to: f.member(),
  view: f.uint(),
});
const incarnationFields = (incarnation: Incarnation | null): unknown[] =>
  incarnation === null ? [] : [incarnation.server, incarnation.folder, incarnation.boot];
function parseIncarnation(value: unknown): Incarnation | null {
  if (Array.isArray(value) && value.length === 0) return null;
  const f = new PeerFields(value, 'incarnation');
  const incarnation = { server: f.member(), folder: f.hex(16), boot: f.uint() };
  f.end();
  return incarnation;
}
type SyncReport = Pick<AppendEntriesResponse, 'syncMs' | 'isWatched'>;
/** Optional trailing fields, which version 0.6.0 omits at cluster version 1. The sync duration is sent in whole microseconds. */
const syncReportFields = ({ syncMs, isWatched = false }: SyncReport): unknown[] =>
  syncMs === undefined ? [] : [Math.round(syncMs * 1_000), ...(isWatched ? [true] : [])];
const parseSyncReport = (f: PeerFields): SyncReport =>
  f.hasMore ? { syncMs: f.uint() / 1_000, isWatched: f.hasMore && f.bool() } : {};

/** The maximum length of a view service's waiting reason and of a disk error message. */
const REASON_CHARS_MAX = 1_000;

/** The codec of each message type. `docs/internals/peer-protocol.md` describes the fields. */
const codecs: Codecs = {
  RequestVote: {
    type: 1,
    fields: (m) => [...envelope(m), m.preVote, m.transfer, m.lastLogIndex, m.lastLogTerm],
    parse: (f) => ({
      type: 'RequestVote',
      ...parseEnvelope(f),
      preVote: f.bool(),
      transfer: f.bool(),
      lastLogIndex: f.uint(),
      lastLogTerm: f.uint(),
    }),
  },
  RequestVoteResponse: {
    type: 2,
    fields: (m) => [...envelope(m), m.preVote, m.granted],
    parse: (f) => ({
      type: 'RequestVoteResponse',
      ...parseEnvelope(f),
      preVote: f.bool(),
      granted: f.bool(),
    }),
  },
  AppendEntries: {
    type: 3,
    // The entries follow these fields and are encoded separately (see `MessageEncoder`).
    fields: (m) => [...envelope(m), m.prevLogIndex, m.prevLogTerm, m.leaderCommit],
    parse: parseAppendEntries,
  },
  AppendEntriesResponse: {
    type: 4,
    fields: (m) => [...envelope(m), m.success, m.index, m.hintIndex, m.hintTerm, ...syncReportFields(m)],
    parse: (f) => ({
      type: 'AppendEntriesResponse',
      ...parseEnvelope(f),
      success: f.bool(),
      index: f.uint(),
      hintIndex: f.uint(),
      hintTerm: f.uint(),
      ...parseSyncReport(f),
    }),
  },
  Heartbeat: {
    type: 5,
    fields: (m) => [
      ...[...envelope(m), m.leaderCommit, m.readRound],
      ...(m.isLease === true ? [m.isSilent ?? false, true] : m.isSilent === undefined ? [] : [m.isSilent]),
    ],
    parse: (f) => ({
      type: 'Heartbeat',
      ...parseEnvelope(f),
      leaderCommit: f.uint(),
      readRound: f.uint(),
      ...(f.hasMore && { isSilent: f.bool() }),
      ...(f.hasMore && f.bool() && { isLease: true }),
    }),
  },
  HeartbeatResponse: {
    type: 6,
    fields: (m) => [...envelope(m), m.readRound],
    parse: (f) => ({ type: 'HeartbeatResponse', ...parseEnvelope(f), readRound: f.uint() }),
  },
  InstallSnapshot: {
    type: 7,
    fields: (m) => {
      const { index, term, stampMs, confState } = m.snapshot;
      const { voters, votersOutgoing, learners, learnersNext } = confState;
      return [...envelope(m), index, term, stampMs, voters, votersOutgoing, learners, learnersNext];
    },
    parse: (f) => ({
      type: 'InstallSnapshot',
      ...parseEnvelope(f),
      snapshot: {
        index: f.uint(),
        term: f.uint(),
        stampMs: f.uint(),
        confState: {
          voters: f.members(),
          votersOutgoing: f.members(),
          learners: f.members(),
          learnersNext: f.members(),
        },
      },
    }),
  },
  TimeoutNow: {
    type: 8,
    fields: envelope,
    parse: (f) => ({ type: 'TimeoutNow', ...parseEnvelope(f) }),
  },
  ReadIndex: {
    type: 9,
    fields: (m) => [...envelope(m), m.context],
    parse: (f) => ({ type: 'ReadIndex', ...parseEnvelope(f), context: f.uint() }),
  },
  ReadIndexResponse: {
    type: 10,
    fields: (m) => [...envelope(m), m.context, m.index, m.stampMs],
    parse: (f) => ({
      type: 'ReadIndexResponse',
      ...parseEnvelope(f),
      context: f.uint(),
      index: f.uint(),
      stampMs: f.uint(),
    }),
  },
  Forward: {
    type: 16,
    fields: (m) => [m.proposal, m.data],
    parse: (f) => ({ type: 'Forward', proposal: f.uint(), data: kept(f.bytes()) }),
  },
  ForwardRefused: {
    type: 17,
    fields: (m) => [m.proposal, REFUSALS.indexOf(m.reason), m.detail.slice(0, REASON_CHARS_MAX)],
    parse: (f) => ({
      type: 'ForwardRefused',
      proposal: f.uint(),
      reason: f.choice(REFUSALS),
      detail: f.text(REASON_CHARS_MAX),
    }),
  },
  SnapshotChunk: {
    type: 18,
    fields: (m) => [
      ...[m.transfer, m.seq, m.term, m.index, m.indexTerm, m.stampMs, m.conf, m.data, m.last],
      ...(m.diskBytes === undefined ? [] : [m.diskBytes]),
    ],
    parse: (f) => ({
      type: 'SnapshotChunk',
      transfer: f.uint(),
      seq: f.uint(),
      term: f.uint(),
      index: f.uint(),
      indexTerm: f.uint(),
      stampMs: f.uint(),
      conf: f.bytes(),
      data: f.bytes(),
      last: f.bool(),
      ...(f.hasMore && { diskBytes: f.uint() }),
    }),
  },
  SnapshotAck: {
    type: 19,
    fields: (m) => [m.transfer, m.next, m.failed],
    parse: (f) => ({ type: 'SnapshotAck', transfer: f.uint(), next: f.uint(), failed: f.bool() }),
  },
  Join: {
    type: 20,
    fields: () => [],
    parse: () => ({ type: 'Join' }),
  },
  LogTime: {
    type: 21,
    fields: (m) => [m.term, m.logTimeMs, m.isContinuous, m.slowestIndex].filter((it) => it !== undefined),
    parse: (f) => ({
      type: 'LogTime',
      term: f.uint(),
      logTimeMs: f.uint(),
      ...(f.hasMore && { isContinuous: f.bool() }),
      ...(f.hasMore && { slowestIndex: f.uint() }),
    }),
  },
  ClockRequest: {
    type: 22,
    fields: (m) => [m.term, m.logTimeMs],
    parse: (f) => ({ type: 'ClockRequest', term: f.uint(), logTimeMs: f.uint() }),
  },
  ClockResponse: {
    type: 23,
    fields: (m) => [m.term, m.logTimeMs, m.wallMs],
    parse: (f) => ({ type: 'ClockResponse', term: f.uint(), logTimeMs: f.uint(), wallMs: f.uint() }),
  },
  Stalled: {
    type: 24,
    fields: (m) => [m.elapsedMs],
    parse: (f) => ({ type: 'Stalled', elapsedMs: f.uint() }),
  },
  DiskSpace: {
    type: 25,
    fields: (m) =>
      [SPACE_LEVELS.indexOf(m.level), m.isFreeing, m.changeBytesMax].filter((it) => it !== undefined),
    parse: (f) => ({
      type: 'DiskSpace',
      level: f.choice(SPACE_LEVELS),
      ...(f.hasMore && { isFreeing: f.bool() }),
      ...(f.hasMore && { changeBytesMax: f.uint() }),
    }),
  },
  ForwardOverdue: {
    type: 28,
    fields: (m) => [m.proposal],
    parse: (f) => ({ type: 'ForwardOverdue', proposal: f.uint() }),
  },
  FitnessRequest: { type: 26, fields: () => [], parse: () => ({ type: 'FitnessRequest' }) },
  FitnessReport: {
    type: 27,
    fields: (m) => [DEFECTS.indexOf(m.defect), m.syncMs, m.pausedPercent, m.awaitsEntries, m.receivedBytes],
    parse: (f) => ({
      type: 'FitnessReport',
      defect: f.choice(DEFECTS),
      syncMs: f.uint(),
      pausedPercent: f.uint(),
      awaitsEntries: f.bool(),
      receivedBytes: f.uint(),
    }),
  },
  Prepare: {
    type: 32,
    // The operations follow these fields and are encoded separately, like the entries of AppendEntries.
    fields: (m) => [...viewEnvelope(m), m.prevIndex, m.prevView, m.committed],
    parse: parsePrepare,
  },
  PrepareOk: {
    type: 33,
    fields: (m) => [
      ...[...viewEnvelope(m), m.folder, m.boot, m.accepted, m.index, m.hintIndex, m.hintView],
      ...syncReportFields(m),
    ],
    parse: (f) => ({
      type: 'PrepareOk',
      ...parseViewEnvelope(f),
      folder: f.hex(16),
      boot: f.uint(),
      accepted: f.bool(),
      index: f.uint(),
      hintIndex: f.uint(),
      hintView: f.uint(),
      ...parseSyncReport(f),
    }),
  },
  Commit: {
    type: 34,
    fields: (m) => [...viewEnvelope(m), m.committed, m.round],
    parse: (f) => ({ type: 'Commit', ...parseViewEnvelope(f), committed: f.uint(), round: f.uint() }),
  },
  CommitOk: {
    type: 35,
    fields: (m) => [...viewEnvelope(m), m.folder, m.boot, m.round],
    parse: (f) => ({
      type: 'CommitOk',
      ...parseViewEnvelope(f),
      folder: f.hex(16),
      boot: f.uint(),
      round: f.uint(),
    }),
  },
  Deposed: {
    type: 36,
    fields: viewEnvelope,
    parse: (f) => ({ type: 'Deposed', ...parseViewEnvelope(f) }),
  },
  AskRead: {
    type: 37,
    fields: (m) => [...viewEnvelope(m), m.context],
    parse: (f) => ({ type: 'AskRead', ...parseViewEnvelope(f), context: f.uint() }),
  },
  ReadConfirmed: {
    type: 38,
    fields: (m) => [...viewEnvelope(m), m.context, m.index, m.stampMs],
    parse: (f) => ({
      type: 'ReadConfirmed',
      ...parseViewEnvelope(f),
      context: f.uint(),
      index: f.uint(),
      stampMs: f.uint(),
    }),
  },
  Ping: {
    type: 48,
    fields: (m) => [
      m.folder,
      m.boot,
      m.acknowledged,
      m.inSync,
      m.unreachable,
      m.leaving,
      m.answer,
      m.durableView,
      m.lastView,
      m.lastIndex,
    ],
    parse: (f) => ({
      type: 'Ping',
      folder: f.hex(16),
      boot: f.uint(),
      acknowledged: f.uint(),
      inSync: f.bool(),
      unreachable: f.bool(),
      leaving: f.bool(),
      answer: f.uint(),
      durableView: f.uint(),
      lastView: f.uint(),
      lastIndex: f.uint(),
    }),
  },
  ViewNotice: {
    type: 49,
    fields: ({ view, waiting, question, clusterId }) => [
      view.number,
      incarnationFields(view.primary),
      incarnationFields(view.backup),
      waiting.slice(0, REASON_CHARS_MAX),
      question,
      clusterId,
    ],
    parse: (f) => ({
      type: 'ViewNotice',
      view: { number: f.uint(), primary: parseIncarnation(f.list()), backup: parseIncarnation(f.list()) },
      waiting: f.text(REASON_CHARS_MAX),
      question: f.uint(),
      clusterId: f.hex(0, 32),
    }),
  },
};

const parsers = new Map<number, (fields: PeerFields) => PeerMessage>();
for (const { type, parse } of Object.values(codecs)) {
  assert(!parsers.has(type), 'type numbers are unique');
  parsers.set(type, parse);
}

/**
 * Decodes the payload of a frame. Throws `PROTOCOL` unless it contains exactly one message. Snapshot data
 * aliases the payload.
 */
export function decodeMessage(payload: Buffer): PeerMessage {
  const fields = new PeerFields(unpack(payload), 'message');
  const type = fields.uint();
  const parse = parsers.get(type);
  if (parse === undefined) throw protocolError(`unknown message type ${type}`);
  const message = parse(fields);
  fields.end();
  const last = 'entries' in message ? message.entries.at(-1) : undefined;
  // The log will need this entry's checksum, which is cheap to derive from the frame's.
  if (last !== undefined) deriveChecksum(payload, last.data);
  return message;
}

/**
 * Encodes messages into frames. A leader sends the same entries to every follower, so their encoding is
 * cached until `forget`. Each additional follower then costs only a message header.
 */
export class MessageEncoder {
  /** The first and the last entry identify a slice of the log. */
  #tails: { readonly first: Entry; readonly last: Entry; readonly tail: FrameTail }[] = [];

  /** Returns the parts of the frame, which must be sent consecutively and not modified. */
  encode(message: PeerMessage): readonly Buffer[] {
    if (message.type === 'AppendEntries') {
      const { type, fields } = codecs.AppendEntries;
      return this.#encodeEntries([type, ...fields(message)], message.prevLogIndex, message.entries);
    }
    if (message.type === 'Prepare') {
      const { type, fields } = codecs.Prepare;
      return this.#encodeEntries([type, ...fields(message)], message.prevIndex, message.entries);
    }
    const codec = codecs[message.type] as MessageCodec<PeerMessage>;
    const frame = packFrame([codec.type, ...codec.fields(message)]);
    assertFits(frame.length - FRAME_HEADER_BYTES);
    return [frame];
  }

  /** Clears the cache. Call this after sending the messages of an event-loop iteration. */
  forget(): void {
    if (this.#tails.length > 0) this.#tails = [];
  }

  #encodeEntries(
    values: readonly unknown[],
    prevIndex: number,
    entries: readonly Entry[],
  ): readonly Buffer[] {
    assertContiguous(prevIndex, entries);
    const tail = this.#tail(entries);
    const head = packOpen(values, FRAME_HEADER_BYTES);
    assertFits(sealFrame(head, tail));
    return [head, ...tail.parts];
  }

  #tail(entries: readonly Entry[]): FrameTail {
    const first = entries[0];
    const last = entries.at(-1);
    if (first === undefined || last === undefined) return new FrameTail().add(arrayHead(0));
    const known = this.#tails.find((each) => each.first === first && each.last === last);
    if (known !== undefined) return known.tail;
    const tail = packEntries(entries);
    this.#tails.push({ first, last, tail });
    return tail;
  }
}

/** Larger entry data is not copied, but sent directly from the log's buffer. */
const COPIED_BYTES_MAX = 4_096;

/** Encodes entries as a MessagePack array. */
function packEntries(entries: readonly Entry[]): FrameTail {
  const tail = new FrameTail();
  if (entries.every(({ data }) => data.length <= COPIED_BYTES_MAX))
    return tail.add(pack(entries.map(rowOf), 0));
  tail.add(arrayHead(entries.length));
  for (const entry of entries) {
    const row = rowOf(entry);
    const { data } = entry;
    if (data.length <= COPIED_BYTES_MAX) tail.add(pack(row, 0));
    else {
      tail.add(packOpen(row.slice(0, -1), 0)).add(bytesHead(data.length));
      tail.add(bufferOf(data), checksumOf(data));
    }
  }
  return tail;
}

/**
 * The fields of an entry, with the data last. The index is omitted because entries follow `prevLogIndex` without gaps.
 */
const rowOf = ({ term, type, stampMs, data }: Entry): unknown[] => [
  term,
  ENTRY_TYPES.indexOf(type),
  stampMs,
  data,
];

function parseAppendEntries(f: PeerFields): AppendEntries {
  const { from, to, term } = parseEnvelope(f);
  const prevLogIndex = f.uint();
  const prevLogTerm = f.uint();
  const leaderCommit = f.uint();
  const entries = parseEntries(f.list(), prevLogIndex, prevLogTerm);
  const lastTerm = entries.at(-1)?.term ?? prevLogTerm;
  if (lastTerm > term) throw protocolError("entries have a later term than their leader's");
  return { type: 'AppendEntries', from, to, term, prevLogIndex, prevLogTerm, entries, leaderCommit };
}

function parsePrepare(f: PeerFields): Prepare {
  const { from, to, view } = parseViewEnvelope(f);
  const prevIndex = f.uint();
  const prevView = f.uint();
  const committed = f.uint();
  const entries = parseEntries(f.list(), prevIndex, prevView);
  if ((entries.at(-1)?.term ?? prevView) > view)
    throw protocolError("operations have a later view than their primary's");
  return { type: 'Prepare', from, to, view, prevIndex, prevView, entries, committed };
}

const slabs = new Slabs();

/** A larger frame has its own allocation, which is returned to the operating system as a whole. */
const SMALL_FRAME_BYTES_MAX = 256 * 1024;

/**
 * Copies entry data out of a small frame, so that the log does not pin the whole buffer. A large frame is
 * nearly all entry data and is not copied.
 */
const kept = (data: Uint8Array): Uint8Array =>
  data.buffer.byteLength > SMALL_FRAME_BYTES_MAX ? data : slabs.copy(data);

function parseEntries(rows: readonly unknown[], prevLogIndex: number, prevLogTerm: number): Entry[] {
  if (prevLogIndex + rows.length > Number.MAX_SAFE_INTEGER)
    throw protocolError('entry index exceeds the maximum');
  let lastTerm = prevLogTerm;
  return rows.map((row, i) => {
    const f = new PeerFields(row, 'entry');
    const term = f.uint();
    const type = f.choice(ENTRY_TYPES);
    const stampMs = f.uint();
    const data = kept(f.bytes());
    const entry: Entry = { index: prevLogIndex + 1 + i, term, type, stampMs, data };
    f.end();
    if (term < lastTerm) throw protocolError('entry terms decrease');
    lastTerm = term;
    return entry;
  });
}

function assertContiguous(prevIndex: number, entries: readonly Entry[]): void {
  for (let i = 0; i < entries.length; i++) {
    assert(entries[i]?.index === prevIndex + 1 + i, 'the entries of a message are contiguous');
  }
}

function assertFits(payloadBytes: number): void {
  assert(payloadBytes <= limits.frameBytesMax, `a message of ${payloadBytes} bytes fits into a frame`);
}
