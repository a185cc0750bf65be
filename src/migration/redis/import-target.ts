/** The databases of kvraft during a live import. `api/redis/import.ts` describes the requests. */
import { randomUUID } from 'node:crypto';
import { IMPORT, START_OVER, type ImporterReport, type ImportStatus } from '../../api/redis/import.ts';
import {
  call,
  ReplyError,
  type Commands,
  type RedisReply,
  type Send,
} from '../../api/collections/commands.ts';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import { hasCode, KvraftError, messageOf } from '../../common/errors.ts';
import type { RedisAccess } from '../../client/collections.ts';
import { parseCheckpoint, type Checkpoint } from './follow/checkpoint.ts';
import type { Selection } from './selection.ts';

/** This much of a fault fits in an argument in any language. */
const FAULT_CHARS_MAX = 320;

/** After a very long outage, the client cannot find out whether a write was applied. It will not be applied later. */
export const isSessionLost = (error: unknown): boolean =>
  error instanceof KvraftError && error.code === 'SESSION_EXPIRED';

export async function importStatus(send: Send): Promise<ImportStatus> {
  return JSON.parse((await call(send, 0, [IMPORT.status]))[0] as string) as ImportStatus;
}

export async function databaseSizes(send: Send, databases: readonly number[]): Promise<number[]> {
  const replies = await call(
    send,
    0,
    ...databases.flatMap((database) => [['SELECT', String(database)], ['DBSIZE']]),
  );
  return replies.filter((reply) => typeof reply === 'number');
}

/** Takes the database numbers of Redis. */
export class ImportTarget implements RedisAccess {
  readonly databases: readonly number[];
  readonly send: Send;
  /** The checkpoint that kvraft has stored, or null before the first. */
  checkpoint: Checkpoint | null = null;
  /** True once the databases are read-only for applications. */
  hasBegun = false;
  readonly #selection: Selection;
  readonly #write: Send;
  readonly #token = randomUUID();

  constructor(kvraft: RedisAccess, selection: Selection) {
    const { send, write } = selection.translating(kvraft);
    this.send = send;
    this.#write = write;
    this.#selection = selection;
    this.databases = selection.databases;
  }

  /** From now on, kvraft refuses the writes of applications and of any earlier importer, even those that are in flight. */
  async begin(startsOver = false): Promise<void> {
    const args = [...(startsOver ? [START_OVER] : []), ...this.#selection.targets.map(String)];
    let reply: RedisReply | undefined = null;
    while (reply === null) [reply] = await this.#call(0, [[IMPORT.begin, this.#token, ...args]]);
    this.hasBegun = true;
    this.checkpoint = parseCheckpoint(reply as string);
  }

  /** Rejects, and changes nothing, if any command fails. Replies other than integers become `OK`. */
  readonly write: Send = async (database, commands, purpose) =>
    (await this.#call(database, [[IMPORT.apply, this.#token], ...commands], purpose)).slice(1);

  /** Like `write` in database 0, and stores the checkpoint in the same transaction. The replies are missing if the session was lost. */
  async advance(next: Checkpoint, commands: Commands = []): Promise<readonly RedisReply[]> {
    const checkpoint = { ...next, databaseMap: this.#selection.map.toString() };
    let replies: readonly RedisReply[] = [];
    try {
      replies = await this.#call(0, [[IMPORT.apply, this.#token, JSON.stringify(checkpoint)], ...commands]);
    } catch (error) {
      if (!isSessionLost(error)) throw error;
      const stored = parseCheckpoint((await importStatus(this.send)).checkpoint);
      if (JSON.stringify(stored) === JSON.stringify(this.checkpoint))
        return this.advance(checkpoint, commands);
    }
    this.checkpoint = checkpoint;
    return replies.slice(1);
  }

  /** The request that stores a report. */
  reportOf({ state, fault }: ImporterReport): string[] {
    return [IMPORT.apply, this.#token, state, encodeUtf8(fault.slice(0, FAULT_CHARS_MAX))];
  }

  /** Throws unless the user can run FLUSHDB, with which a snapshot begins. The invalid option keeps it from running. */
  async requireFlush(): Promise<void> {
    await call(this.#write, this.databases[0] ?? 0, ['FLUSHDB', 'probe']).catch((error: unknown) => {
      if (error instanceof ReplyError && error.message.startsWith('ERR syntax')) return;
      if (!hasCode(error, 'PERMISSION_DENIED')) throw error;
      const message = `${messageOf(error)}; --follow replaces whole databases: run it as an administrator`;
      throw new KvraftError('PERMISSION_DENIED', message, { cause: error });
    });
  }

  /** Makes the databases writable, and lets their keys expire. */
  async end(): Promise<void> {
    await this.#call(0, [[IMPORT.end, this.#token]]);
  }

  async #call(...request: Parameters<Send>): Promise<readonly RedisReply[]> {
    try {
      const replies = await this.#write(...request);
      if (replies[0] instanceof ReplyError) throw replies[0];
      return replies;
    } catch (error) {
      if (!(error instanceof ReplyError && error.message.startsWith('FENCED '))) throw error;
      throw new KvraftError('LOCK_LOST', error.message.slice('FENCED '.length));
    }
  }
}
