/**
 * Encodes and decodes requests. A request is an array: its type, an id chosen by the client, and the fields
 * of the type. `docs/internals/rpc-protocol.md` specifies them. Bytes in a decoded request alias its frame.
 */
import { BACKUP_TOPICS, NOTE_CHARS_MAX, type BackupNote } from '../backup-notes.ts';
import { textOf } from '../../base/byte-strings.ts';
import { CLIENT_NAME_RULE, isClientName } from '../../common/client-name.ts';
import { Fields } from '../../common/fields.ts';
import { packFrame } from '../../common/frame.ts';
import { limits } from '../../common/limits.ts';
import { unpack } from '../../common/msgpack.ts';
import { decoded, protocolError } from '../../common/errors.ts';
import { encodeKey } from '../fields.ts';
import { decodeSentOp, encodeOp } from '../op-codec.ts';
import { rowOf } from '../operations.ts';
import type { Fence, Op } from '../ops.ts';
import * as redis from '../redis/request.ts';
import type { RedisRequest } from '../redis/request.ts';
import { RESTORE_NOTE_BYTES_MAX, RESTORE_STEPS, type RestorePreparation } from '../restore-status.ts';
import type { Credentials } from '../wire/credentials.ts';

export type { Fence } from '../ops.ts';
export type { Credentials } from '../wire/credentials.ts';
export { excessOf, type AccessChange, type UserChange } from '../access-change.ts';
export { countOp } from '../counting.ts';
export { isUrgent, readsBack } from '../operations.ts';
export type { Op } from '../ops.ts';
export { prefixEnd } from '../transaction.ts';
export { requestBytes } from '../redis/request.ts';

export interface BatchRequest {
  readonly type: 'batch';
  readonly session: number;
  readonly number: number;
  readonly lowest: number;
  readonly atomic: boolean;
  readonly ops: readonly Op[];
  readonly fence: Fence | null;
  /**
   * True if the batch restores keys and values that a store held before. Those written through other
   * protocols can exceed `keyBytesMax`.
   */
  readonly bringsBack?: boolean;
}

/**
 * An earlier state, identified by its version, its age, or a Unix time on the cluster's clock. With `beforeDeletion`, a version
 * that splits a transaction next to a deletion means the state before that transaction.
 */
export type Past =
  | { readonly version: number; readonly beforeDeletion?: true }
  | { readonly agoMs: number }
  | { readonly timeMs: number };

/** Keys are bytes, one per character. */
export interface GetRequest {
  readonly type: 'get';
  readonly stale: boolean;
  readonly keys: readonly string[];
  /** If absent, the current state is read. */
  readonly past?: Past;
}

/** Requests the latest changes to a key, each with its previous record. */
export interface HistoryRequest {
  readonly type: 'history';
  readonly key: string;
  /** Return only lower versions. 0 means no bound. */
  readonly before: number;
  readonly changesMax: number;
}

export interface RangeRequest {
  readonly type: 'range';
  readonly stale: boolean;
  readonly start: string;
  /** The exclusive end of the range, or null if it is unbounded. */
  readonly end: string | null;
  readonly reverse: boolean;
  readonly entriesMax: number;
  /** Return empty values. */
  readonly keysOnly: boolean;
  /** If absent, the current state is read. */
  readonly past?: Past;
}

export interface WatchRequest {
  readonly type: 'watch';
  readonly prefix: string;
  /** The first version to return, or 0 to start at the next change. */
  readonly from: number;
  /** The scope from the watch's previous page, or 0 for a new watch. Without it, the pages have no scope. */
  readonly scope?: number;
  /** If true, events include the previous record. */
  readonly previous?: boolean;
}

/** Waits until the key does not exist and earlier waiters on the same server have been woken. */
export interface TurnRequest {
  readonly type: 'turn';
  readonly key: string;
}

/** Authenticates the connection. */
export type LoginRequest = { readonly type: 'login' } & Credentials;

/** Requests the users and roles that the client is allowed to see. */
export interface AccessRequest {
  readonly type: 'access';
  /** The cursor from the previous page, or empty for the first page. */
  readonly after: string;
}

/**
 * The steps that restore a backup; see `RestoreCommand`. `backup` is the backup's hexadecimal id.
 */
export type RestoreRequest =
  | ({ readonly type: 'restore-prepare' } & RestorePreparation)
  | {
      readonly type: 'restore-begin';
      readonly backup: string;
      readonly attempt: number;
      readonly version: number;
      readonly logTimeMs: number;
      readonly takenAtMs?: number;
      /** The cluster of the backup. It needs `takenAtMs`. */
      readonly source?: string;
    }
  | {
      readonly type: 'restore-block';
      readonly backup: string;
      readonly number: number;
      readonly block: Uint8Array;
    }
  | { readonly type: 'restore-end'; readonly backup: string; readonly blocks: number }
  | { readonly type: 'restore-drop' };

export type RpcRequest =
  | LoginRequest
  | AccessRequest
  /** Names the client of this connection, for operators. */
  | { readonly type: 'set-name'; readonly name: string }
  | { readonly type: 'register' }
  /** `lowest` acknowledges replies like that of a batch. */
  | { readonly type: 'keep-alive'; readonly session: number; readonly lowest?: number }
  | { readonly type: 'end-session'; readonly session: number }
  | BatchRequest
  | GetRequest
  | RangeRequest
  | HistoryRequest
  /** Runs a block of read-only Redis commands. */
  | { readonly type: 'redis'; readonly request: RedisRequest | null }
  | { readonly type: 'range-next'; readonly range: number; readonly entriesMax: number }
  | { readonly type: 'range-close'; readonly range: number }
  | WatchRequest
  | TurnRequest
  | { readonly type: 'status' }
  | { readonly type: 'ping' }
  | { readonly type: 'describe' }
  /** An administrative request of the command line, with its fields as a JSON object. */
  | { readonly type: 'admin'; readonly name: string; readonly json: string }
  /** Pins the state for a backup, which is identified by this request's id. */
  | { readonly type: 'backup'; readonly stale: boolean }
  | { readonly type: 'backup-next'; readonly backup: number }
  | { readonly type: 'backup-close'; readonly backup: number }
  /** Records that a backup was taken at this wall clock time. */
  | { readonly type: 'backup-taken'; readonly takenAtMs: number; readonly everyMs?: number }
  /** Like `backup`, for a snapshot of the whole replicated state, from which the log can be replayed. */
  | { readonly type: 'backup-snapshot' }
  /** Reads the committed entries after this one. With null, returns only the end of the log. */
  | { readonly type: 'backup-log'; readonly after: { readonly index: number; readonly term: number } | null }
  /** Records that the log is stored up to this index, and that every write up to this wall-clock time can be restored. */
  | { readonly type: 'backup-progress'; readonly index: number; readonly timeMs: number }
  | ({ readonly type: 'backup-note' } & BackupNote)
  /** Raises the store's version above `above`, before keys are imported from another cluster. */
  | { readonly type: 'raise-versions'; readonly above: number }
  | RestoreRequest
  | { readonly type: 'restore-status' }
  /**
   * Cancels the request with the same id, which fails with `ABORTED` unless it was already answered. It has
   * no reply of its own.
   */
  | { readonly type: 'cancel' };

export type RpcRequestType = RpcRequest['type'];

interface Codec<R> {
  /** The type's number on the wire, which is never reused. */
  readonly code: number;
  encode(request: R): unknown[];
  /** Throws `PROTOCOL`. */
  decode(fields: Fields): R;
}

const adminNameCharsMax = 64;
const adminJsonCharsMax = 64 * 1_024;
const credentialCharsMax = 1_024;
/** The limit on an access cursor: one letter followed by a name or key prefix. */
const cursorCharsMax = 1_025;

const bytesOf = (fields: Fields): string => textOf(fields.bytes());

export const codecs: { readonly [Type in RpcRequestType]: Codec<Extract<RpcRequest, { type: Type }>> } = {
  register: { code: 1, encode: () => [], decode: () => ({ type: 'register' }) },
  'keep-alive': {
    code: 2,
    encode: ({ session, lowest }) => (lowest !== undefined ? [session, lowest] : [session]),
    decode: (fields) => ({
      type: 'keep-alive',
      session: fields.uint(),
      ...(fields.hasMore && { lowest: fields.uint() }),
    }),
  },
  'end-session': {
    code: 3,
    encode: ({ session }) => [session],
    decode: (fields) => ({ type: 'end-session', session: fields.uint() }),
  },
  batch: {
    code: 4,
    encode: ({ session, number, lowest, atomic, ops, fence, bringsBack }) => [
      session,
      number,
      lowest,
      atomic,
      ops.map(encodeOp),
      fence === null ? null : [encodeKey(fence.lock), fence.token],
      ...(bringsBack !== undefined ? [bringsBack] : []),
    ],
    decode: (fields) => ({
      type: 'batch',
      session: fields.uint(),
      number: fields.uint(),
      lowest: fields.uint(),
      atomic: fields.bool(),
      ops: fields.list().map(opOf),
      fence: fields.optional(() => fenceOf(fields.list())),
      ...(fields.hasMore && { bringsBack: fields.bool() }),
    }),
  },
  get: {
    code: 5,
    encode: ({ stale, keys, past }) => [stale, keys.map(encodeKey), ...pastFields(past)],
    decode(fields) {
      const stale = fields.bool();
      const list = fields.list();
      const keys = new Fields(list, 'keys');
      return { type: 'get', stale, keys: list.map(() => bytesOf(keys)), ...pastOf(fields) };
    },
  },
  range: {
    code: 6,
    encode: ({ stale, start, end, reverse, entriesMax, keysOnly, past }) => [
      stale,
      encodeKey(start),
      end === null ? null : encodeKey(end),
      reverse,
      entriesMax,
      ...(keysOnly || past !== undefined ? [keysOnly] : []),
      ...pastFields(past),
    ],
    decode: (fields) => ({
      type: 'range',
      stale: fields.bool(),
      start: bytesOf(fields),
      end: fields.optional(() => bytesOf(fields)),
      reverse: fields.bool(),
      entriesMax: fields.uint(),
      keysOnly: fields.hasMore && fields.bool(),
      ...pastOf(fields),
    }),
  },
  'range-next': {
    code: 7,
    encode: ({ range, entriesMax }) => [range, entriesMax],
    decode: (fields) => ({ type: 'range-next', range: fields.uint(), entriesMax: fields.uint() }),
  },
  'range-close': {
    code: 8,
    encode: ({ range }) => [range],
    decode: (fields) => ({ type: 'range-close', range: fields.uint() }),
  },
  watch: {
    code: 9,
    encode({ prefix, from, scope, previous }) {
      const fields = [encodeKey(prefix), from];
      if (previous !== undefined) return [...fields, scope ?? 0, previous];
      return scope !== undefined ? [...fields, scope] : fields;
    },
    decode: (fields) => ({
      type: 'watch',
      prefix: bytesOf(fields),
      from: fields.uint(),
      ...(fields.hasMore && { scope: fields.uint() }),
      ...(fields.hasMore && { previous: fields.bool() }),
    }),
  },
  status: { code: 10, encode: () => [], decode: () => ({ type: 'status' }) },
  ping: { code: 11, encode: () => [], decode: () => ({ type: 'ping' }) },
  cancel: { code: 12, encode: () => [], decode: () => ({ type: 'cancel' }) },
  describe: { code: 13, encode: () => [], decode: () => ({ type: 'describe' }) },
  admin: {
    code: 32,
    encode: ({ name, json }) => [name, json],
    decode: (fields) => ({
      type: 'admin',
      name: fields.text(adminNameCharsMax),
      json: fields.text(adminJsonCharsMax),
    }),
  },
  turn: {
    code: 14,
    encode: ({ key }) => [encodeKey(key)],
    decode: (fields) => ({ type: 'turn', key: bytesOf(fields) }),
  },
  login: {
    code: 15,
    encode: (request) => ('token' in request ? [request.token] : [request.user, request.password]),
    decode(fields) {
      const first = fields.text(credentialCharsMax);
      if (!fields.hasMore) return { type: 'login', token: first };
      return { type: 'login', user: first, password: fields.text(credentialCharsMax) };
    },
  },
  'set-name': {
    code: 28,
    encode: ({ name }) => [name],
    decode(fields) {
      const name = fields.text(limits.clientNameCharsMax);
      if (!isClientName(name)) throw protocolError(`a client name must have ${CLIENT_NAME_RULE}`);
      return { type: 'set-name', name };
    },
  },
  access: {
    code: 16,
    encode: ({ after }) => [after],
    decode: (fields) => ({ type: 'access', after: fields.text(cursorCharsMax) }),
  },
  backup: {
    code: 17,
    encode: ({ stale }) => [stale],
    decode: (fields) => ({ type: 'backup', stale: fields.bool() }),
  },
  'backup-next': {
    code: 18,
    encode: ({ backup }) => [backup],
    decode: (fields) => ({ type: 'backup-next', backup: fields.uint() }),
  },
  'backup-close': {
    code: 19,
    encode: ({ backup }) => [backup],
    decode: (fields) => ({ type: 'backup-close', backup: fields.uint() }),
  },
  'backup-taken': {
    code: 20,
    encode: ({ takenAtMs, everyMs }) => [takenAtMs, ...(everyMs !== undefined ? [everyMs] : [])],
    decode: (fields) => ({
      type: 'backup-taken',
      takenAtMs: fields.uint(),
      ...(fields.hasMore && { everyMs: fields.uint() }),
    }),
  },
  'backup-snapshot': { code: 29, encode: () => [], decode: () => ({ type: 'backup-snapshot' }) },
  'backup-log': {
    code: 30,
    encode: ({ after }) => (after === null ? [] : [after.index, after.term]),
    decode: (fields) => ({
      type: 'backup-log',
      after: fields.hasMore ? { index: fields.uint(), term: fields.uint() } : null,
    }),
  },
  'backup-progress': {
    code: 31,
    encode: ({ index, timeMs }) => [index, timeMs],
    decode: (fields) => ({ type: 'backup-progress', index: fields.uint(), timeMs: fields.uint() }),
  },
  'backup-note': {
    code: 33,
    encode: ({ topic, number, text }) => [BACKUP_TOPICS.indexOf(topic), number, text],
    decode: (fields) => ({
      type: 'backup-note',
      topic: fields.choice(BACKUP_TOPICS),
      number: fields.uint(),
      text: fields.text(NOTE_CHARS_MAX),
    }),
  },
  'raise-versions': {
    code: 26,
    encode: ({ above }) => [above],
    decode: (fields) => ({ type: 'raise-versions', above: fields.uint() }),
  },
  'restore-begin': {
    code: 21,
    encode: ({ backup, attempt, version, logTimeMs, takenAtMs, source }) => [
      ...[backup, attempt, version, logTimeMs],
      ...(takenAtMs !== undefined ? [takenAtMs] : []),
      ...(takenAtMs !== undefined && source !== undefined ? [source] : []),
    ],
    decode: (fields) => ({
      type: 'restore-begin',
      backup: fields.hex(32),
      attempt: fields.uint(),
      version: fields.uint(),
      logTimeMs: fields.uint(),
      ...(fields.hasMore && { takenAtMs: fields.uint() }),
      ...(fields.hasMore && { source: fields.hex(32) }),
    }),
  },
  'restore-block': {
    code: 22,
    encode: ({ backup, number, block }) => [backup, number, block],
    decode: (fields) => ({
      type: 'restore-block',
      backup: fields.hex(32),
      number: fields.uint(),
      block: fields.bytes(),
    }),
  },
  'restore-end': {
    code: 23,
    encode: ({ backup, blocks }) => [backup, blocks],
    decode: (fields) => ({ type: 'restore-end', backup: fields.hex(32), blocks: fields.uint() }),
  },
  'restore-drop': { code: 24, encode: () => [], decode: () => ({ type: 'restore-drop' }) },
  'restore-status': { code: 34, encode: () => [], decode: () => ({ type: 'restore-status' }) },
  'restore-prepare': {
    code: 35,
    encode: ({ step, attempt, after, note }) => [RESTORE_STEPS.indexOf(step), attempt, after, note],
    decode: (fields) => ({
      type: 'restore-prepare',
      step: fields.choice(RESTORE_STEPS),
      attempt: fields.uint(),
      after: fields.uint(),
      note: fields.text(RESTORE_NOTE_BYTES_MAX),
    }),
  },
  redis: {
    code: 27,
    encode: ({ request }) => [
      request === null ? new Uint8Array() : redis.encodeRequest(request),
      ...(request?.at === undefined ? [] : [request.at]),
    ],
    decode(fields) {
      const request = redis.decodeRequest(fields.bytes());
      const past = fields.hasMore && { at: fields.uint() };
      return { type: 'redis', request: request && { ...request, ...past } };
    },
  },
  history: {
    code: 25,
    encode: ({ key, before, changesMax }) => [encodeKey(key), before, changesMax],
    decode: (fields) => ({
      type: 'history',
      key: bytesOf(fields),
      before: fields.uint(),
      changesMax: fields.uint(),
    }),
  },
};

function pastFields(past: Past | undefined): unknown[] {
  if (past === undefined) return [];
  if (!('version' in past)) return 'agoMs' in past ? [past.agoMs, true] : [past.timeMs, true, true];
  return [past.version, false, ...(past.beforeDeletion ? [true] : [])];
}

function pastOf(fields: Fields): { readonly past?: Past } {
  if (!fields.hasMore) return {};
  const number = fields.uint();
  const isTime = fields.bool();
  const isVariant = fields.hasMore && fields.bool();
  if (isTime) return { past: isVariant ? { timeMs: number } : { agoMs: number } };
  return { past: { version: number, ...(isVariant && { beforeDeletion: true }) } };
}

function opOf(encoded: unknown): Op {
  const op = decodeSentOp(encoded);
  if (op === null) throw protocolError('invalid operation');
  return op;
}

function fenceOf(list: readonly unknown[]): Fence {
  const fields = new Fields(list, 'fence');
  const fence = { lock: bytesOf(fields), token: fields.uint() };
  fields.end();
  return fence;
}

const byCode = new Map<number, Codec<RpcRequest>>(
  Object.values(codecs).map((codec) => [codec.code, codec as unknown as Codec<RpcRequest>]),
);

export function encodeRequest(id: number, request: RpcRequest): Buffer {
  const codec = codecs[request.type] as unknown as Codec<RpcRequest>;
  return packFrame([codec.code, id, ...codec.encode(request)]);
}

/** A decoded request, or the error for a malformed one whose id could be read. */
export type DecodedRequest =
  | { readonly id: number; readonly request: RpcRequest }
  | { readonly id: number; readonly request: null; readonly fault: string; readonly isTooLarge?: true };

/** The items of the Redis requests in an unpacked request: a read has one as its first field, and a batch in its operations. */
function countRedisItems([code, , ...fields]: readonly unknown[]): number {
  const opCode = rowOf({ op: 'redis', request: null }).code;
  const ops = code === codecs.batch.code ? fields.filter(Array.isArray).flat() : [];
  const logged = ops.map((op): unknown => Array.isArray(op) && op[0] === opCode && op[2]);
  return [code === codecs.redis.code && fields[0], ...logged].reduce<number>(
    (sum, bytes) => sum + (bytes instanceof Uint8Array ? redis.countItems(bytes) : 0),
    0,
  );
}

/**
 * Throws `PROTOCOL` if not even the request id can be read. A request with more Redis arguments than `argumentsMax` is refused before they
 * are decoded, because a short one takes many times its size.
 */
export function decodeRequest(payload: Buffer, argumentsMax = Infinity): DecodedRequest {
  const unpacked = unpack(payload);
  const fields = new Fields(unpacked, 'request');
  const code = fields.uint();
  const id = fields.uint();
  const codec = byCode.get(code);
  if (id === 0) throw protocolError('request ids must start at 1');
  if (codec === undefined) return { id, request: null, fault: `unknown request type ${code}` };
  if (payload.length > argumentsMax && countRedisItems(unpacked as unknown[]) > argumentsMax) {
    const fault = `the Redis commands exceed the limit of ${argumentsMax} arguments, which follows redisRequestMemoryBytesMax`;
    return { id, request: null, fault, isTooLarge: true };
  }
  const request = decoded(() => {
    const request = codec.decode(fields);
    fields.end();
    return request;
  });
  return request instanceof Error ? { id, request: null, fault: request.message } : { id, request };
}
