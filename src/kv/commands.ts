import { Packr } from 'msgpackr/pack';
import { RELEASE } from '../base/releases.ts';
import { decodeKey, encodeKey, isBytes, isUint } from './fields.ts';
import { decodeOp, encodeOp } from './op-codec.ts';
import { tooNew } from './operations.ts';
import { type BatchCommand, isKeyOp, type Op } from './ops.ts';
import { decodePlainBatch, encodePlainBatch, PLAIN_BATCH } from './plain-batch.ts';

/** Stands for the servers themselves where the id of a user is asked for. */
export const SERVER = 1;

/** What somebody asks of the store as a whole, and may ask for by his rights. From release 2 on. */
interface Managing {
  /** The version of users and roles when somebody looked whether the sender may do this; absent: there never were any. */
  readonly access?: number;
}

/** What fills an empty store with a backup. */
export type RestoreCommand = Managing & RestoreStep;

type RestoreStep =
  | {
      readonly command: 'restore-begin';
      /** The id of the backup. */
      readonly backup: string;
      /** Drawn by whoever begins. */
      readonly attempt: number;
      /** Versions go on above this one. */
      readonly version: number;
      /** The time that the ends of keys in the backup are counted from. */
      readonly logTimeMs: number;
    }
  /** The blocks are numbered from 0 on; one is as in backup-block.ts. */
  | {
      readonly command: 'restore-block';
      readonly backup: string;
      readonly number: number;
      readonly block: Uint8Array;
    }
  /** There were so many. */
  | { readonly command: 'restore-end'; readonly backup: string; readonly blocks: number }
  /** Gives up what is under way. */
  | { readonly command: 'restore-drop' };

export type ManagingCommand =
  | RestoreCommand
  /** Somebody has a backup of all that there was at this wall time. */
  | (Managing & { readonly command: 'note-backup'; readonly takenAtMs: number })
  /** Keys of another cluster are about to come: versions go on above this one, where they are not there yet. */
  | (Managing & { readonly command: 'raise-versions'; readonly above: number })
  /** Forgets what the keys were before this version. */
  | (Managing & { readonly command: 'compact'; readonly version: number });

export type Command =
  | BatchCommand
  | ManagingCommand
  /**
   * Makes a session. Where there are too many, one makes room that was not used for `sparedMs` of log time, or for its time to live.
   * It belongs to this user; absent or 0: to the first one who uses it.
   */
  | { readonly command: 'register'; readonly sparedMs?: number; readonly user?: number }
  /** Keeps a session from ending for want of use. */
  | { readonly command: 'keep-alive'; readonly session: number; readonly user?: number }
  | { readonly command: 'end-session'; readonly session: number; readonly user?: number }
  /** Drops what is due at the entry's stamp. */
  | {
      readonly command: 'expire';
      /** The leader's storage is not prepared for long walks: work that takes one waits for a later command. From release 2 on. */
      readonly walks?: false;
      /** What the keys were before this version is forgotten. From release 2 on. */
      readonly oldest?: number;
      /** Looks at no more than so many of the records that flushes left behind: fewer than it may. From release 2 on. */
      readonly purges?: number;
    };

export type ExpireCommand = Extract<Command, { command: 'expire' }>;

/** First element of an encoded command: in the log for good, so append only. */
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
} as const;

const BACKUP_ID_BYTES = 16;

const newFields = ['access', 'user', 'walks', 'oldest', 'purges'];

const newInRelease2: ReadonlySet<Command['command']> = new Set([
  'restore-begin',
  'restore-block',
  'restore-end',
  'restore-drop',
  'note-backup',
  'raise-versions',
  'compact',
]);

/**
 * Commands other than plain batches are MessagePack arrays of numbers, booleans, byte strings and arrays, with a fixed
 * meaning for each place. Strings are left out on purpose: decoders disagree over invalid UTF-8, and two replicas must not.
 */
const packr = new Packr({ useRecords: false });

export function encodeCommand(command: Command): Uint8Array {
  switch (command.command) {
    case 'batch':
      return encodePlainBatch(command) ?? encodeBatch(command);
    case 'register': {
      const { sparedMs, user = 0 } = command;
      if (user !== 0) return packr.pack([CODE.register, sparedMs ?? null, user]);
      return packr.pack(sparedMs === undefined ? [CODE.register] : [CODE.register, sparedMs]);
    }
    case 'keep-alive':
      return packr.pack([CODE.keepAlive, command.session, ...userFields(command)]);
    case 'end-session':
      return packr.pack([CODE.endSession, command.session, ...userFields(command)]);
    case 'expire':
      return packr.pack([CODE.expire, ...expireFields(command)]);
    case 'restore-begin': {
      const { backup, attempt, version, logTimeMs } = command;
      return encodeManaging(command, CODE.restoreBegin, idBytes(backup), attempt, version, logTimeMs);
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
      return encodeManaging(command, CODE.noteBackup, command.takenAtMs);
    case 'raise-versions':
      return encodeManaging(command, CODE.raiseVersions, command.above);
    case 'compact':
      return encodeManaging(command, CODE.compact, command.version);
  }
}

const idBytes = (backup: string): Uint8Array => Buffer.from(backup, 'hex');

const encodeManaging = ({ access }: Managing, ...fields: readonly unknown[]): Uint8Array =>
  packr.pack(access === undefined ? fields : [...fields, access]);

function expireFields({ walks, oldest, purges }: ExpireCommand): unknown[] {
  if (purges !== undefined) return [walks ?? true, oldest ?? null, purges];
  if (oldest !== undefined) return [walks ?? true, oldest];
  return walks === undefined ? [] : [walks];
}

const userFields = ({ user = 0 }: { readonly user?: number }): number[] => (user === 0 ? [] : [user]);

function encodeBatch({ session, number, lowest, atomic, ops, fence, access }: BatchCommand): Uint8Array {
  const fields: unknown[] = [CODE.batch, session, number, lowest, atomic, ops.map(encodeOp)];
  if (fence !== undefined) fields.push(encodeKey(fence.lock), fence.token);
  else if (access !== undefined) fields.push(null, 0);
  if (access !== undefined) fields.push(access.user, access.version);
  return packr.pack(fields);
}

/**
 * Null if the bytes are no command. Values in it alias `bytes`: what is kept must be copied. An operation that is newer than the
 * release at which the cluster stands makes it none, as it is none to servers of that release.
 */
export function decodeCommand(bytes: Uint8Array, clusterRelease = RELEASE): Command | null {
  if (bytes[0] === PLAIN_BATCH) return known(decodePlainBatch(bytes), clusterRelease);
  let fields: unknown;
  try {
    fields = packr.unpack(bytes);
  } catch {
    // Cut or foreign bytes, or nested deeper than the stack: no command is.
    return null;
  }
  const command = Array.isArray(fields) ? parseCommand(fields) : null;
  return command?.command === 'batch' && tooNew(command.ops, clusterRelease) !== null
    ? null
    : known(command, clusterRelease);
}

/** Users, backups, the history and the fields of expire commands came with release 2. */
function known(command: Command | null, clusterRelease: number): Command | null {
  const isNewer =
    command !== null && (newFields.some((name) => name in command) || newInRelease2.has(command.command));
  return isNewer && clusterRelease < 2 ? null : command;
}

function parseCommand(fields: readonly unknown[]): Command | null {
  switch (fields[0]) {
    case CODE.batch:
      return parseBatch(fields);
    case CODE.register:
      return parseRegister(fields);
    case CODE.keepAlive:
      return parseSession('keep-alive', fields);
    case CODE.endSession:
      return parseSession('end-session', fields);
    case CODE.expire:
      return parseExpire(fields.slice(1));
    case CODE.restoreBegin:
    case CODE.restoreBlock:
    case CODE.restoreEnd:
    case CODE.restoreDrop:
    case CODE.noteBackup:
    case CODE.raiseVersions:
    case CODE.compact:
      return parseManaging(fields);
    default:
      return null;
  }
}

function parseExpire([walks, oldest, purges, ...more]: readonly unknown[]): Command | null {
  if (walks === undefined) return { command: 'expire' };
  if (typeof walks !== 'boolean' || more.length > 0) return null;
  const command: Command = walks ? { command: 'expire' } : { command: 'expire', walks };
  if (oldest === undefined) return walks ? null : command;
  if (purges === undefined) return isUint(oldest) ? { ...command, oldest } : null;
  if (!isUint(purges) || purges === 0) return null;
  if (oldest === null) return { ...command, purges };
  return isUint(oldest) ? { ...command, oldest, purges } : null;
}

/** How many fields each has, without its code and `access`. */
const managingFields: ReadonlyMap<unknown, number> = new Map([
  [CODE.restoreBegin, 4],
  [CODE.restoreBlock, 3],
  [CODE.restoreEnd, 2],
  [CODE.restoreDrop, 0],
  [CODE.noteBackup, 1],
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
  if (code === CODE.raiseVersions) return isUint(first) ? { command: 'raise-versions', above: first } : null;
  if (code === CODE.compact) return isUint(first) ? { command: 'compact', version: first } : null;
  if (!isBytes(first) || first.length !== BACKUP_ID_BYTES || !isUint(number)) return null;
  const backup = Buffer.from(first).toString('hex');
  if (code === CODE.restoreEnd) return { command: 'restore-end', backup, blocks: number };
  const [second, third] = more;
  if (code === CODE.restoreBlock)
    return isBytes(second) ? { command: 'restore-block', backup, number, block: second } : null;
  if (!isUint(second) || !isUint(third)) return null;
  return { command: 'restore-begin', backup, attempt: number, version: second, logTimeMs: third };
}

/** Without a field in logs that were written when only sessions that were due made room. */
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

const isId = (field: unknown): field is number => isUint(field) && field > 0;

function parseBatch(fields: readonly unknown[]): BatchCommand | null {
  const [, session, number, lowest, atomic, encodedOps] = fields;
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
  const batch = { command: 'batch', session, number, lowest, atomic, ops, ...fence } as const;
  if (fields.length === 6 || (fields.length === 8 && lock !== null)) return batch;
  return isUint(user) && isId(version) ? { ...batch, access: { user, version } } : null;
}

/** Empty where there is none; null if the fields are not what `encodeBatch` made. */
function parseFence(lock: unknown, token: unknown): Pick<BatchCommand, 'fence'> | null {
  if (lock === undefined || (lock === null && token === 0)) return {};
  const key = decodeKey(lock);
  return key !== null && isUint(token) ? { fence: { lock: key, token } } : null;
}
