import { packer } from '../base/packer.ts';
import { OLDEST_RELEASE, RELEASE, supports } from '../common/releases.ts';
import type { ClockReading, Outage } from '../common/state-machine.ts';
import { BACKUP_TOPICS, NOTE_CHARS_MAX, type BackupNote } from '../api/backup-notes.ts';
import { RESTORE_NOTE_BYTES_MAX, RESTORE_STEPS, type RestorePreparation } from '../api/restore-status.ts';
import { decodeKey, encodeKey, isBytes, isUint } from '../api/fields.ts';
import { decodeOp, encodeOp } from '../api/op-codec.ts';
import { tooNew } from '../api/operations.ts';
import { isKeyOp, type BatchCommand, type Op } from '../api/ops.ts';
import { decodePlainBatch, encodePlainBatch, isPlainBatch } from './format/plain-batch.ts';

/** The user id of the servers themselves. */
export const SERVER = 1;

/** A command that affects the whole store and needs management permission. */
interface Managing {
  /** The version of users and roles at which the sender was authorized. Absent if there have never been any. */
  readonly access?: number;
}

/** A key to evict, unless it has been written since. */
export type Victim = readonly [key: string, version: number];

/** The commands that restore a backup. */
export type RestoreCommand = Managing & RestoreStep;

type RestoreStep =
  /** From release 7. */
  | ({ readonly command: 'restore-prepare' } & RestorePreparation)
  | {
      readonly command: 'restore-begin';
      /** The id of the backup. */
      readonly backup: string;
      /** A random number that identifies this attempt, chosen by the client. */
      readonly attempt: number;
      /** New versions continue above this one. */
      readonly version: number;
      /** The log time that the expiry times in the backup are relative to. */
      readonly logTimeMs: number;
      /** The wall-clock time at `logTimeMs`, from which the TTLs of Redis keys continue to run. */
      readonly takenAtMs?: number;
      /** The id of the backup's cluster. It needs `takenAtMs`. */
      readonly source?: string;
    }
  /** Carries one block (backup-block.ts). Blocks are numbered from 0. */
  | {
      readonly command: 'restore-block';
      readonly backup: string;
      readonly number: number;
      readonly block: Uint8Array;
    }
  /** Completes the restore. `blocks` is the total number of blocks. */
  | { readonly command: 'restore-end'; readonly backup: string; readonly blocks: number }
  /** Aborts the restore in progress. */
  | { readonly command: 'restore-drop' };

export interface ArchiveProgress {
  /** The last log entry that is stored, or 0 if the backup has been discontinued. */
  readonly index: number;
  /** The wall-clock time up to which every write can be restored, or 0 if there is no complete snapshot yet. */
  readonly timeMs: number;
}

export type ManagingCommand =
  | RestoreCommand
  /** Records that a complete backup was taken at this wall-clock time. `everyMs` is the interval of its schedule. */
  | (Managing & { readonly command: 'note-backup'; readonly takenAtMs: number; readonly everyMs?: number })
  /** Records the progress of a continuous backup. */
  | (Managing & ArchiveProgress & { readonly command: 'note-archive' })
  /** Its text is a byte string. */
  | (Managing & BackupNote & { readonly command: 'note-backups' })
  /**
   * Makes new versions continue above `above`, if they do not already, before keys from another cluster are imported.
   */
  | (Managing & { readonly command: 'raise-versions'; readonly above: number })
  /** Discards the history before this version. */
  | (Managing & { readonly command: 'compact'; readonly version: number });

export type Command =
  | BatchCommand
  | ManagingCommand
  /**
   * Creates a session. At the session limit, it evicts one that has been idle for `sparedMs` of log time (by
   * default, for the session TTL). The session belongs to `user` or, if that is absent or 0, to the first
   * user who uses it.
   */
  | { readonly command: 'register'; readonly sparedMs?: number; readonly user?: number }
  /** Prevents an idle session from expiring. `lowest` acknowledges replies like that of a batch. */
  | {
      readonly command: 'keep-alive';
      readonly session: number;
      readonly user?: number;
      readonly lowest?: number;
    }
  | { readonly command: 'end-session'; readonly session: number; readonly user?: number }
  /** Extends the leases that clients could not renew during an outage. */
  | ({ readonly command: 'resume' } & Outage)
  /** Sets the cluster's wall clock. */
  | ({ readonly command: 'clock' } & ClockReading)
  /** Records the memory that a member has for one request, or removes the member if `bytes` is 0. */
  | { readonly command: 'note-memory'; readonly server: number; readonly bytes: number }
  /** Records that the tokens with these ids are in use at the entry's timestamp. */
  | { readonly command: 'note-token-use'; readonly tokens: readonly string[] }
  /** Removes whatever has expired by the entry's timestamp. */
  | {
      readonly command: 'expire';
      /**
       * False if the leader's storage is not ready for long scans, which then wait for a later command.
       */
      readonly scans?: false;
      /** Discards the history before this version. */
      readonly oldest?: number;
      /** Discards the history of Redis keys before this version. */
      readonly oldestRedis?: number;
      /** Starts or stops refusing the writes that add data. */
      readonly isNearlyFull?: boolean;
      /** Lowers the number of records that the purge after a flush examines. */
      readonly purges?: number;
      /** The keys to evict. */
      readonly victims?: readonly Victim[];
      /** Limits what the Redis requests of one entry change, or lifts the limit with 0. */
      readonly changeBytesMax?: number;
      /** Sets `Quotas.diskLimit`. */
      readonly diskLimit?: number;
    };

export type ExpireCommand = Extract<Command, { command: 'expire' }>;

/** The first element of an encoded command. These codes are stored in logs, so never change or reuse one. */
const CODE = {
  batch: 1,
  register: 2,
  keepAlive: 3,
  endSession: 4,
  expire: 5,
  restoreBegin: 6,
  restoreBlock: 7,
  restoreEnd: 8,
  restoreDrop: 9,
  noteBackup: 10,
  compact: 11,
  raiseVersions: 12,
  resume: 13,
  clock: 20,
  /** Like `restoreBegin`, with `takenAtMs`. */
  restoreBeginAt: 21,
  noteArchive: 22,
  /** Like `noteBackup`, with `everyMs`. */
  noteScheduledBackup: 23,
  noteMemory: 30,
  /** Like `batch`, with `isServer`. */
  serverBatch: 32,
  /** Like `keepAlive`, with `lowest`. */
  acknowledge: 31,
  noteTokenUse: 36,
  /** Like `restoreBeginAt`, with `source`. */
  restoreBeginFrom: 37,
  noteBackups: 38,
  restorePrepare: 45,
} as const;

const BACKUP_ID_BYTES = 16;

/**
 * Commands other than plain batches are MessagePack arrays of numbers, booleans, byte strings and arrays,
 * with a fixed meaning for each position. Strings are deliberately excluded: decoders disagree about invalid
 * UTF-8, and replicas must not. The result is valid at the given cluster version and all later ones.
 */
export function encodeCommand(command: Command, clusterRelease = OLDEST_RELEASE): Uint8Array {
  switch (command.command) {
    case 'batch':
      return encodePlainBatch(command, clusterRelease) ?? encodeBatch(command);
    case 'register': {
      const { sparedMs, user = 0 } = command;
      if (user !== 0) return packer.pack([CODE.register, sparedMs ?? null, user]);
      return packer.pack(sparedMs === undefined ? [CODE.register] : [CODE.register, sparedMs]);
    }
    case 'keep-alive':
      return command.lowest === undefined
        ? packer.pack([CODE.keepAlive, command.session, ...userFields(command)])
        : packer.pack([CODE.acknowledge, command.lowest, command.session, ...userFields(command)]);
    case 'end-session':
      return packer.pack([CODE.endSession, command.session, ...userFields(command)]);
    case 'expire':
      return packer.pack([CODE.expire, ...expireFields(command)]);
    case 'resume':
      return packer.pack([CODE.resume, command.lastStampMs, command.durationMs]);
    case 'clock':
      return packer.pack([CODE.clock, command.epochMsMin, command.epochMsMax, command.isAfterDowntime]);
    case 'note-memory':
      return packer.pack([CODE.noteMemory, command.server, command.bytes]);
    case 'note-token-use':
      return packer.pack([CODE.noteTokenUse, ...command.tokens.map(encodeKey)]);
    case 'restore-prepare': {
      const { step, attempt, after, note } = command;
      const fields = [RESTORE_STEPS.indexOf(step), attempt, after, encodeKey(note)];
      return encodeManaging(command, CODE.restorePrepare, ...fields);
    }
    case 'restore-begin': {
      const { backup, attempt, version, logTimeMs, takenAtMs, source } = command;
      const fields = [idBytes(backup), attempt, version, logTimeMs];
      if (source !== undefined)
        return encodeManaging(command, CODE.restoreBeginFrom, ...fields, takenAtMs, idBytes(source));
      return takenAtMs === undefined
        ? encodeManaging(command, CODE.restoreBegin, ...fields)
        : encodeManaging(command, CODE.restoreBeginAt, ...fields, takenAtMs);
    }
    case 'restore-block':
      return encodeManaging(
        command,
        CODE.restoreBlock,
        idBytes(command.backup),
        command.number,
        command.block,
      );
    case 'restore-end':
      return encodeManaging(command, CODE.restoreEnd, idBytes(command.backup), command.blocks);
    case 'restore-drop':
      return encodeManaging(command, CODE.restoreDrop);
    case 'note-backup':
      return command.everyMs === undefined
        ? encodeManaging(command, CODE.noteBackup, command.takenAtMs)
        : encodeManaging(command, CODE.noteScheduledBackup, command.takenAtMs, command.everyMs);
    case 'note-archive':
      return encodeManaging(command, CODE.noteArchive, command.index, command.timeMs);
    case 'note-backups': {
      const { topic, number, text } = command;
      return encodeManaging(command, CODE.noteBackups, BACKUP_TOPICS.indexOf(topic), number, encodeKey(text));
    }
    case 'raise-versions':
      return encodeManaging(command, CODE.raiseVersions, command.above);
    case 'compact':
      return encodeManaging(command, CODE.compact, command.version);
  }
}

const idBytes = (backup: string): Uint8Array => Buffer.from(backup, 'hex');

const encodeManaging = ({ access }: Managing, ...fields: readonly unknown[]): Uint8Array =>
  packer.pack(access === undefined ? fields : [...fields, access]);

const EXPIRE_DEFAULTS = [true, null, null, null, null, null, null, null];

/** Omits the trailing fields that have their default values, because the decoder rejects them. */
function expireFields({
  scans,
  oldest,
  purges,
  oldestRedis,
  isNearlyFull,
  victims,
  changeBytesMax,
  diskLimit,
}: ExpireCommand): unknown[] {
  const evicted = victims?.map(([key, version]) => [encodeKey(key), version]);
  const fields = [scans, oldest, purges, oldestRedis, isNearlyFull, evicted, changeBytesMax, diskLimit];
  const count = fields.findLastIndex((field) => field !== undefined) + 1;
  return EXPIRE_DEFAULTS.slice(0, count).map((byDefault, at) => fields[at] ?? byDefault);
}

const userFields = ({ user = 0 }: { readonly user?: number }): number[] => (user === 0 ? [] : [user]);

function encodeBatch({
  session,
  number,
  lowest,
  atomic,
  ops,
  fence,
  access,
  isServer,
}: BatchCommand): Uint8Array {
  const code = isServer === true ? CODE.serverBatch : CODE.batch;
  const fields: unknown[] = [code, session, number, lowest, atomic, ops.map(encodeOp)];
  if (fence !== undefined) fields.push(encodeKey(fence.lock), fence.token);
  else if (access !== undefined) fields.push(null, 0);
  if (access !== undefined) fields.push(access.user, access.version);
  return packer.pack(fields);
}

/**
 * Returns null if the bytes are not a valid command. Its values are views of `bytes`, so copy any that are
 * kept. A command that is newer than the cluster version is invalid, as it is to servers of that
 * release.
 */
export function decodeCommand(bytes: Uint8Array, clusterRelease = RELEASE): Command | null {
  if (isPlainBatch(bytes)) return decodePlainBatch(bytes, clusterRelease);
  let fields: unknown;
  try {
    fields = packer.unpack(bytes);
  } catch {
    // The bytes are truncated, not MessagePack, or nested too deeply for the stack.
    return null;
  }
  const command = Array.isArray(fields) ? parseCommand(fields) : null;
  return command === null || isKnownAt(clusterRelease, command) ? command : null;
}

function isKnownAt(release: number, command: Command): boolean {
  if (command.command === 'batch') return tooNew(command.ops, release) === null;
  return command.command !== 'restore-prepare' || supports(release, 'replacingRestores');
}

function parseCommand(fields: readonly unknown[]): Command | null {
  switch (fields[0]) {
    case CODE.batch:
    case CODE.serverBatch:
      return parseBatch(fields);
    case CODE.register:
      return parseRegister(fields);
    case CODE.keepAlive:
      return parseSession('keep-alive', fields);
    case CODE.acknowledge:
      return parseAcknowledge(fields);
    case CODE.endSession:
      return parseSession('end-session', fields);
    case CODE.expire:
      return parseExpire(fields.slice(1));
    case CODE.resume:
      return parseResume(fields);
    case CODE.clock:
      return parseClock(fields);
    case CODE.noteMemory:
      return parseMemory(fields);
    case CODE.noteTokenUse:
      return parseTokenUse(fields);
    default:
      return managingFields.has(fields[0]) ? parseManaging(fields) : null;
  }
}

function parseExpire(fields: readonly unknown[]): Command | null {
  const [scans = true, oldest = null, purges = null, oldestRedis = null, isNearlyFull = null] = fields;
  if (typeof scans !== 'boolean' || !(oldest === null || isUint(oldest))) return null;
  if (!(isNearlyFull === null || typeof isNearlyFull === 'boolean')) return null;
  if (!(purges === null || isId(purges)) || !(oldestRedis === null || isUint(oldestRedis))) return null;
  const [evicted = null, changeBytesMax = null, diskLimit = null] = fields.slice(5);
  const victims = evicted === null ? undefined : parseVictims(evicted);
  if (victims === null || !(changeBytesMax === null || isUint(changeBytesMax))) return null;
  if (!(diskLimit === null || isUint(diskLimit))) return null;
  const command: ExpireCommand = {
    command: 'expire',
    ...(!scans && { scans }),
    ...(oldest !== null && { oldest }),
    ...(purges !== null && { purges }),
    ...(oldestRedis !== null && { oldestRedis }),
    ...(isNearlyFull !== null && { isNearlyFull }),
    ...(victims !== undefined && { victims }),
    ...(changeBytesMax !== null && { changeBytesMax }),
    ...(diskLimit !== null && { diskLimit }),
  };
  // Trailing fields with their default values are invalid, as are unknown ones.
  return expireFields(command).length === fields.length ? command : null;
}

function parseVictims(field: unknown): Victim[] | null {
  if (!Array.isArray(field)) return null;
  const victims: Victim[] = [];
  for (const pair of field as readonly unknown[]) {
    const [name, version, ...more] = Array.isArray(pair) ? (pair as readonly unknown[]) : [];
    const key = decodeKey(name);
    if (key === null || !isUint(version) || more.length > 0) return null;
    victims.push([key, version]);
  }
  return victims;
}

const parseResume = ([, lastStampMs, durationMs, ...more]: readonly unknown[]): Command | null =>
  isUint(lastStampMs) && isUint(durationMs) && more.length === 0
    ? { command: 'resume', lastStampMs, durationMs }
    : null;

const parseMemory = ([, server, bytes, ...more]: readonly unknown[]): Command | null =>
  isUint(server) && isUint(bytes) && more.length === 0 ? { command: 'note-memory', server, bytes } : null;

function parseTokenUse([, ...ids]: readonly unknown[]): Command | null {
  const tokens = ids.map(decodeKey);
  return tokens.every((id) => id !== null) ? { command: 'note-token-use', tokens } : null;
}

function parseClock([
  ,
  epochMsMin,
  epochMsMax,
  isAfterDowntime,
  ...more
]: readonly unknown[]): Command | null {
  if (!isUint(epochMsMin) || typeof isAfterDowntime !== 'boolean') return null;
  if (!(epochMsMax === null || isUint(epochMsMax))) return null;
  return more.length === 0 ? { command: 'clock', epochMsMin, epochMsMax, isAfterDowntime } : null;
}

/** The number of fields in each management command, excluding its code and `access`. */
const managingFields: ReadonlyMap<unknown, number> = new Map([
  [CODE.restorePrepare, 4],
  [CODE.restoreBegin, 4],
  [CODE.restoreBeginAt, 5],
  [CODE.restoreBeginFrom, 6],
  [CODE.restoreBlock, 3],
  [CODE.restoreEnd, 2],
  [CODE.restoreDrop, 0],
  [CODE.noteBackup, 1],
  [CODE.noteScheduledBackup, 2],
  [CODE.noteArchive, 2],
  [CODE.noteBackups, 3],
  [CODE.raiseVersions, 1],
  [CODE.compact, 1],
]);

function parseManaging([code, ...fields]: readonly unknown[]): ManagingCommand | null {
  const count = managingFields.get(code) ?? 0;
  const [access, ...more] = fields.slice(count);
  const command = fields.length < count || more.length > 0 ? null : parseManaged(code, fields);
  if (command === null || access === undefined) return command;
  return isId(access) ? { ...command, access } : null;
}

function parseManaged(code: unknown, [first, number, ...more]: readonly unknown[]): ManagingCommand | null {
  if (code === CODE.restoreDrop) return { command: 'restore-drop' };
  if (code === CODE.noteBackup) return isUint(first) ? { command: 'note-backup', takenAtMs: first } : null;
  if (code === CODE.noteScheduledBackup)
    return isUint(first) && isUint(number)
      ? { command: 'note-backup', takenAtMs: first, everyMs: number }
      : null;
  if (code === CODE.noteArchive)
    return isUint(first) && isUint(number) ? { command: 'note-archive', index: first, timeMs: number } : null;
  if (code === CODE.noteBackups) return parseNote(first, number, more[0]);
  if (code === CODE.restorePrepare) return parsePreparation(first, number, more[0], more[1]);
  if (code === CODE.raiseVersions) return isUint(first) ? { command: 'raise-versions', above: first } : null;
  if (code === CODE.compact) return isUint(first) ? { command: 'compact', version: first } : null;
  if (!isBytes(first) || first.length !== BACKUP_ID_BYTES || !isUint(number)) return null;
  const backup = Buffer.from(first).toString('hex');
  if (code === CODE.restoreEnd) return { command: 'restore-end', backup, blocks: number };
  const [second, third, takenAtMs, source] = more;
  if (code === CODE.restoreBlock)
    return isBytes(second) ? { command: 'restore-block', backup, number, block: second } : null;
  if (!isUint(second) || !isUint(third)) return null;
  const begin = {
    command: 'restore-begin',
    backup,
    attempt: number,
    version: second,
    logTimeMs: third,
  } as const;
  if (code === CODE.restoreBegin) return begin;
  if (!isUint(takenAtMs)) return null;
  if (code === CODE.restoreBeginAt) return { ...begin, takenAtMs };
  const isCluster = isBytes(source) && source.length === BACKUP_ID_BYTES;
  return isCluster ? { ...begin, takenAtMs, source: Buffer.from(source).toString('hex') } : null;
}

function parsePreparation(
  index: unknown,
  attempt: unknown,
  after: unknown,
  note: unknown,
): ManagingCommand | null {
  const step = isUint(index) ? RESTORE_STEPS[index] : undefined;
  if (step === undefined || !isUint(attempt) || !isUint(after)) return null;
  if (!isBytes(note) || note.length > RESTORE_NOTE_BYTES_MAX) return null;
  return { command: 'restore-prepare', step, attempt, after, note: Buffer.from(note).toString('latin1') };
}

function parseNote(index: unknown, number: unknown, text: unknown): ManagingCommand | null {
  const topic = isUint(index) ? BACKUP_TOPICS[index] : undefined;
  if (topic === undefined || !isUint(number) || !isBytes(text) || text.length > 3 * NOTE_CHARS_MAX)
    return null;
  return { command: 'note-backups', topic, number, text: Buffer.from(text).toString('latin1') };
}

function parseRegister(fields: readonly unknown[]): Command | null {
  const [, sparedMs, user] = fields;
  if (fields.length === 1) return { command: 'register' };
  if (fields.length === 3 && isId(user)) {
    if (sparedMs === null) return { command: 'register', user };
    return isUint(sparedMs) ? { command: 'register', sparedMs, user } : null;
  }
  return fields.length === 2 && isUint(sparedMs) ? { command: 'register', sparedMs } : null;
}

function parseSession(
  command: 'keep-alive' | 'end-session',
  [, session, user, ...rest]: readonly unknown[],
): Command | null {
  if (!isUint(session) || rest.length > 0) return null;
  if (user === undefined) return { command, session };
  return isId(user) ? { command, session, user } : null;
}

function parseAcknowledge([code, lowest, ...rest]: readonly unknown[]): Command | null {
  const command = parseSession('keep-alive', [code, ...rest]);
  return command?.command === 'keep-alive' && isId(lowest) ? { ...command, lowest } : null;
}

const isId = (field: unknown): field is number => isUint(field) && field > 0;

function parseBatch(fields: readonly unknown[]): BatchCommand | null {
  const [code, session, number, lowest, atomic, encodedOps] = fields;
  if (!isUint(session) || typeof atomic !== 'boolean') return null;
  if (!isUint(number) || !isUint(lowest) || lowest < 1 || lowest > number) return null;
  if (!Array.isArray(encodedOps)) return null;
  const ops: Op[] = [];
  for (const encoded of encodedOps) {
    const op = decodeOp(encoded);
    if (op === null) return null;
    ops.push(op);
  }
  if (atomic && !ops.every(isKeyOp)) return null;
  const [lock, token, user, version, ...rest] = fields.slice(6);
  const fence = parseFence(lock, token);
  if (fence === null || rest.length > 0) return null;
  const batch: BatchCommand =
    code === CODE.serverBatch
      ? { command: 'batch', session, number, lowest, atomic, ops, isServer: true, ...fence }
      : { command: 'batch', session, number, lowest, atomic, ops, ...fence };
  if (fields.length === 6 || (fields.length === 8 && lock !== null)) return batch;
  return isUint(user) && isId(version) ? { ...batch, access: { user, version } } : null;
}

/** Returns an empty object if the batch has no fence, or null if the fields are malformed. */
function parseFence(lock: unknown, token: unknown): Pick<BatchCommand, 'fence'> | null {
  if (lock === undefined || (lock === null && token === 0)) return {};
  const key = decodeKey(lock);
  return key !== null && isUint(token) ? { fence: { lock: key, token } } : null;
}
