/**
 * Encodes and decodes replies. A reply is an array: 0 (success) or 1 (error), the request id, and the fields
 * of the request's type or of the error. Id 0 marks a notification. Bytes in a decoded reply alias its frame.
 */
import { textOf } from '../../base/byte-strings.ts';
import { collectionTypes, type CollectionType } from '../collections/commands.ts';
import { protocolError, type Outcome } from '../../common/errors.ts';
import { Fields } from '../../common/fields.ts';
import { packFrame } from '../../common/frame.ts';
import { unpack } from '../../common/msgpack.ts';
import type { ReleaseDraft } from '../../common/releases.ts';
import { encodeKey } from '../fields.ts';
import { parseResult, resultFields, type OpResult } from '../replies.ts';
import type { AccessPage } from '../wire/access-page.ts';
import { parseServers, serverFields, type RpcServerAddress } from './rpc-handshake.ts';
import { rpcLimits } from './rpc-limits.ts';

export type { AccessPage } from '../wire/access-page.ts';
export { typeOfMarks } from '../type-marks.ts';
export type { OpResult } from '../replies.ts';

const OK = 0;
const ERROR = 1;

/** The state machine's verdicts on a batch, sent as their index. Only `executed` comes with results. */
export const batchVerdicts = ['executed', 'session-expired', 'stale', 'window-full'] as const;
export type BatchVerdict = (typeof batchVerdicts)[number];

export interface RpcError {
  readonly code: string;
  readonly message: string;
  readonly outcome: Outcome;
  readonly retryable: boolean;
  /** The leader's id, if the server knows one that the client should use instead. */
  readonly leaderId: number | null;
  /** For a batch: the index of the refused operation. Sent only to clients with `clientFeature.refusalDetails`. */
  readonly index?: number;
}

export interface RpcRecord {
  readonly version: number;
  /** The remaining time to live, at least 1, or 0 if the key does not expire. */
  readonly ttlMs: number;
  readonly flags: number;
  readonly value: Uint8Array;
  /** Sent only to clients with `clientFeature.collections`. */
  readonly collection?: CollectionType;
}

/** Keys are bytes, one per character. */
export interface RpcRangeEntry extends RpcRecord {
  readonly key: string;
}

export interface RpcRangePage {
  /** The id with which to request the next page, or 0 if this page is the last. */
  readonly range: number;
  /** The store version that the range reads. */
  readonly version: number;
  readonly entries: readonly RpcRangeEntry[];
  /**
   * True if the range may omit keys that the client cannot read. Sent only to clients with
   * `clientFeature.refusalDetails`.
   */
  readonly isPartial?: boolean;
}

const eventTypes = ['put', 'delete', 'expire', 'flush'] as const;

export interface RpcEvent {
  readonly version: number;
  readonly type: (typeof eventTypes)[number];
  /** Empty for `flush`, which deletes all keys. */
  readonly key: string;
  /** The key's new record, for a `put`. */
  readonly record: RpcRecord | null;
  /** The key's previous record, or null if it did not exist. Present only on request, and never for a flush. */
  readonly previous?: RpcRecord | null;
}

/** A change of one key. */
export interface RpcKeyChange extends Omit<RpcEvent, 'key' | 'previous'> {
  /** The age of the change, in log time. */
  readonly agoMs: number;
  /** The key's previous record, or null if it did not exist. */
  readonly previous: RpcRecord | null;
}

export interface RpcWatchPage {
  /** The version from which to continue. */
  readonly next: number;
  readonly events: readonly RpcEvent[];
  /** Identifies the client's read scope. Sent only to a client that sent its own. */
  readonly scope?: number;
}

/** The reply that opens a backup. */
export interface RpcBackup {
  /** The id with which to request its blocks. */
  readonly backup: number;
  /** The version of the last change in the backup. */
  readonly version: number;
  /** The approximate number of keys. It includes expired keys that have not been removed yet. */
  readonly keys: number;
  /** The log time to which the expiry times of keys refer. */
  readonly logTimeMs: number;
  /** The cluster's wall-clock time at `logTimeMs`. Absent if the clock has not been set. */
  readonly wallTimeMs?: number;
}

/** A log entry, and a wall-clock time at which it was the last one. */
interface RpcLogPosition {
  readonly index: number;
  readonly term: number;
  readonly timeMs: number;
}

/** The reply that opens a snapshot. */
export interface RpcSnapshot extends RpcLogPosition, ReleaseDraft, Pick<RpcBackup, 'backup' | 'version'> {
  /** The log time of the entry. */
  readonly stampMs: number;
}

/** Log entries, and the position of the last one. */
export interface RpcLogPage extends RpcLogPosition {
  readonly entries: Uint8Array;
  /** The state after these entries, or null if more entries follow. */
  readonly state: { readonly version: number; readonly hash: string } | null;
}

const HASH_CHARS_MAX = 128;

/** The progress of a restore. */
export interface RpcRestore {
  /** The number of the next block, or the total once the restore is complete. */
  readonly next: number;
  readonly isOver: boolean;
}

export interface RpcStatus {
  readonly clusterId: string;
  readonly serverId: number;
  readonly leaderId: number | null;
  readonly term: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  readonly version: number;
  readonly keys: number;
  readonly stateHash: string;
  readonly servers: readonly RpcServerAddress[];
}

/** What a server sends unasked, when something from its welcome has changed. */
export interface RpcNotice {
  readonly servers: readonly RpcServerAddress[];
  /** Sent only to clients with `clientFeature.sizes`. */
  readonly sizes: { readonly keyBytesMax: number; readonly valueBytesMax: number } | null;
}

const ok = (id: number, ...fields: unknown[]): Buffer => packFrame([OK, id, ...fields]);

const recordFields = ({ version, ttlMs, flags, value, collection }: RpcRecord): unknown[] =>
  collection === undefined ? [version, ttlMs, flags, value] : [version, ttlMs, flags, value, collection];

/** The encoders of replies, by request type. */
export const encodeReply = {
  register: (id: number, session: number, ttlMs: number): Buffer => ok(id, session, ttlMs),
  keepAlive: (id: number, alive: boolean): Buffer => ok(id, alive),
  batch: (id: number, verdict: BatchVerdict, results: readonly OpResult[]): Buffer =>
    ok(id, batchVerdicts.indexOf(verdict), results.map(resultFields)),
  get: (id: number, records: readonly (RpcRecord | null)[]): Buffer =>
    ok(
      id,
      records.map((record) => (record === null ? null : recordFields(record))),
    ),
  range: (id: number, { range, version, entries, isPartial }: RpcRangePage): Buffer =>
    ok(
      id,
      range,
      version,
      entries.map((entry) => [encodeKey(entry.key), ...recordFields(entry)]),
      ...(isPartial === undefined ? [] : [isPartial]),
    ),
  watch: (id: number, { next, events, scope }: RpcWatchPage): Buffer =>
    ok(id, next, events.map(eventFields), ...(scope === undefined ? [] : [scope])),
  status: (id: number, status: RpcStatus): Buffer =>
    ok(
      id,
      status.clusterId,
      status.serverId,
      status.leaderId,
      status.term,
      status.commitIndex,
      status.lastApplied,
      status.version,
      status.keys,
      status.stateHash,
      serverFields(status.servers),
    ),
  ping: (id: number, leaderId: number | null): Buffer => ok(id, leaderId),
  describe: (id: number, description: string): Buffer => ok(id, description),
  admin: (id: number, response: unknown): Buffer => ok(id, JSON.stringify(response)),
  access: (id: number, page: AccessPage): Buffer => ok(id, JSON.stringify(page)),
  notice: ({ servers, sizes }: RpcNotice): Buffer =>
    ok(0, serverFields(servers), ...(sizes === null ? [] : [sizes.keyBytesMax, sizes.valueBytesMax])),
  backup: (id: number, { backup, version, keys, logTimeMs, wallTimeMs }: RpcBackup): Buffer =>
    ok(id, backup, version, keys, logTimeMs, ...(wallTimeMs === undefined ? [] : [wallTimeMs])),
  snapshot: (
    id: number,
    { backup, index, term, timeMs, stampMs, version, release, draft = 0 }: RpcSnapshot,
  ): Buffer => ok(id, backup, index, term, timeMs, stampMs, version, release, draft),
  logPage: (id: number, { entries, index, term, timeMs, state }: RpcLogPage): Buffer =>
    ok(id, entries, index, term, timeMs, ...(state === null ? [] : [state.version, state.hash])),
  /** `block` is null after the last block. */
  backupBlock: (id: number, block: Uint8Array | null): Buffer => ok(id, block),
  restore: (id: number, { next, isOver }: RpcRestore): Buffer => ok(id, next, isOver),
  history: (id: number, changes: readonly RpcKeyChange[]): Buffer =>
    ok(
      id,
      changes.map(({ version, type, agoMs, record, previous }) => [
        ...[version, eventTypes.indexOf(type), agoMs],
        ...[record, previous].map((one) => (one === null ? null : recordFields(one))),
      ]),
    ),
  /** `reply` is null if the commands are not all read-only, and were not executed. */
  redis: (id: number, reply: Uint8Array | null): Buffer => ok(id, reply),
  done: (id: number): Buffer => ok(id),
  error: (id: number, { code, message, outcome, retryable, leaderId, index }: RpcError): Buffer => {
    const text = message.slice(0, rpcLimits.messageCharsMax);
    const fields = [code, text, outcome === 'unknown', retryable, leaderId];
    return packFrame([ERROR, id, ...fields, ...(index === undefined ? [] : [index])]);
  },
};

function eventFields({ version, type, key, record, previous }: RpcEvent): unknown[] {
  const fields: unknown[] = [version, eventTypes.indexOf(type), encodeKey(key)];
  if (record !== null) fields.push(...recordFields(record));
  if (previous !== undefined) fields.push(previous && recordFields(previous));
  return fields;
}

export type DecodedReply =
  | { readonly id: number; readonly fields: Fields; readonly error: null }
  | { readonly id: number; readonly fields: null; readonly error: RpcError };

/** Throws `PROTOCOL`. The fields depend on the request type: see `parseReply`. */
export function decodeReply(payload: Buffer): DecodedReply {
  const fields = new Fields(unpack(payload), 'reply');
  const kind = fields.uint();
  const id = fields.uint();
  if (kind === OK) return { id, fields, error: null };
  if (kind !== ERROR) throw protocolError(`unknown reply kind ${kind}`);
  const error = {
    code: fields.text(64),
    message: fields.text(rpcLimits.messageCharsMax),
    outcome: fields.bool() ? 'unknown' : 'not-applied',
    retryable: fields.bool(),
    leaderId: fields.optional(() => fields.uint()),
    ...(fields.hasMore && { index: fields.uint() }),
  } as const;
  fields.end();
  return { id, fields: null, error };
}

/** The decoders of reply fields, by request type. All throw `PROTOCOL`. */
export const parseReply = {
  register: (fields: Fields): { readonly session: number; readonly ttlMs: number } =>
    whole(fields, () => ({ session: fields.uint(), ttlMs: fields.uint() })),
  keepAlive: (fields: Fields): boolean => whole(fields, () => fields.bool()),
  batch: (fields: Fields): { readonly verdict: BatchVerdict; readonly results: readonly OpResult[] } =>
    whole(fields, () => ({
      verdict: fields.choice(batchVerdicts),
      results: fields.list().map((encoded) => {
        const result = parseResult(encoded);
        if (result === null) throw protocolError('invalid operation result');
        return result;
      }),
    })),
  get: (fields: Fields): (RpcRecord | null)[] =>
    whole(fields, () =>
      fields.list().map((row) => {
        if (row === null) return null;
        const record = new Fields(row, 'record');
        return whole(record, () => parseRecord(record));
      }),
    ),
  range: (fields: Fields): RpcRangePage =>
    whole(fields, () => ({
      range: fields.uint(),
      version: fields.uint(),
      entries: fields.list().map((row) => {
        const entry = new Fields(row, 'entry');
        return whole(entry, () => ({ key: keyOf(entry), ...parseRecord(entry) }));
      }),
      ...(fields.hasMore && { isPartial: fields.bool() }),
    })),
  watch: (fields: Fields): RpcWatchPage =>
    whole(fields, () => ({
      next: fields.uint(),
      events: fields.list().map(parseEvent),
      ...(fields.hasMore && { scope: fields.uint() }),
    })),
  history: (fields: Fields): RpcKeyChange[] =>
    whole(fields, () =>
      fields.list().map((row) => {
        const change = new Fields(row, 'change');
        return whole(change, () => ({
          version: change.uint(),
          type: change.choice(eventTypes),
          agoMs: change.uint(),
          record: change.optional(() => recordIn(change.list())),
          previous: change.optional(() => recordIn(change.list())),
        }));
      }),
    ),
  status: (fields: Fields): RpcStatus =>
    whole(fields, () => ({
      clusterId: fields.hex(0, 32),
      serverId: fields.uint(),
      leaderId: fields.optional(() => fields.uint()),
      term: fields.uint(),
      commitIndex: fields.uint(),
      lastApplied: fields.uint(),
      version: fields.uint(),
      keys: fields.uint(),
      stateHash: fields.text(64),
      servers: parseServers(fields.list()),
    })),
  ping: (fields: Fields): number | null => whole(fields, () => fields.optional(() => fields.uint())),
  describe: (fields: Fields): string => whole(fields, () => fields.text(rpcLimits.descriptionCharsMax)),
  admin: (fields: Fields): string => whole(fields, () => fields.text(rpcLimits.frameBytesMax)),
  access: (fields: Fields): AccessPage =>
    whole(fields, () => parseAccessPage(fields.text(rpcLimits.frameBytesMax))),
  notice: (fields: Fields): RpcNotice =>
    whole(fields, () => ({
      servers: parseServers(fields.list()),
      sizes: fields.hasMore ? { keyBytesMax: fields.uint(), valueBytesMax: fields.uint() } : null,
    })),
  backup: (fields: Fields): RpcBackup =>
    whole(fields, () => ({
      backup: fields.uint(),
      version: fields.uint(),
      keys: fields.uint(),
      logTimeMs: fields.uint(),
      ...(fields.hasMore && { wallTimeMs: fields.uint() }),
    })),
  snapshot: (fields: Fields): RpcSnapshot =>
    whole(fields, () => ({
      backup: fields.uint(),
      ...logPositionOf(fields),
      stampMs: fields.uint(),
      version: fields.uint(),
      ...releaseDraftOf(fields),
    })),
  logPage: (fields: Fields): RpcLogPage =>
    whole(fields, () => ({
      entries: fields.bytes(),
      ...logPositionOf(fields),
      state: fields.hasMore ? { version: fields.uint(), hash: fields.text(HASH_CHARS_MAX) } : null,
    })),
  backupBlock: (fields: Fields): Uint8Array | null =>
    whole(fields, () => fields.optional(() => fields.bytes())),
  restore: (fields: Fields): RpcRestore =>
    whole(fields, () => ({ next: fields.uint(), isOver: fields.bool() })),
  redis: (fields: Fields): Uint8Array | null => whole(fields, () => fields.optional(() => fields.bytes())),
  done: (fields: Fields): void => fields.end(),
};

const logPositionOf = (fields: Fields): RpcLogPosition => ({
  index: fields.uint(),
  term: fields.uint(),
  timeMs: fields.uint(),
});

/** A final release is sent as draft 0. */
function releaseDraftOf(fields: Fields): ReleaseDraft {
  const [release, draft] = [fields.uint(), fields.uint()];
  return draft === 0 ? { release } : { release, draft };
}

function whole<T>(fields: Fields, parse: () => T): T {
  const value = parse();
  fields.end();
  return value;
}

function parseAccessPage(text: string): AccessPage {
  try {
    return JSON.parse(text) as AccessPage;
  } catch {
    throw protocolError('the list of users and roles is not valid JSON');
  }
}

const keyOf = (fields: Fields): string => textOf(fields.bytes());

function parseRecord(fields: Fields): RpcRecord {
  const record = {
    version: fields.uint(),
    ttlMs: fields.uint(),
    flags: fields.uint(),
    value: fields.bytes(),
  };
  if (!fields.isAtText) return record;
  const name = fields.text(16);
  const collection = collectionTypes.find((type) => type === name);
  if (collection === undefined) throw protocolError('unknown type of collection');
  return { ...record, collection };
}

function recordIn(list: readonly unknown[]): RpcRecord {
  const fields = new Fields(list, 'record');
  return whole(fields, () => parseRecord(fields));
}

function parseEvent(row: unknown): RpcEvent {
  const fields = new Fields(row, 'event');
  const version = fields.uint();
  const type = fields.choice(eventTypes);
  const key = keyOf(fields);
  const record = type === 'put' ? parseRecord(fields) : null;
  const previous = fields.hasMore && { previous: fields.optional(() => recordIn(fields.list())) };
  fields.end();
  return { version, type, key, record, ...previous };
}
