/** Reads the collections of a backup with the commands of the state machine, as if they were in a cluster. */
import { closeSync, readSync, appendFileSync, ftruncateSync } from 'node:fs';
import { parseAnswer, ReplyError, type CollectionType, type Send } from '../api/collections/commands.ts';
import { KvraftError } from '../common/errors.ts';
import { RELEASE } from '../common/releases.ts';
import type { BackupEntry } from '../state/backup/backup-block.ts';
import type { Args } from '../state/redis/arguments.ts';
import type { Collection } from '../state/redis/collection.ts';
import type { Command } from '../state/redis/command.ts';
import { hashExpiryCommands } from '../state/redis/commands/hash-expiry.ts';
import { hashCommands } from '../state/redis/commands/hashes.ts';
import { listCommands } from '../state/redis/commands/lists.ts';
import { setCommands } from '../state/redis/commands/sets.ts';
import { sortedSetCommands } from '../state/redis/commands/sorted-sets.ts';
import { streamInfoCommands } from '../state/redis/commands/stream-info.ts';
import { streamCommands } from '../state/redis/commands/streams.ts';
import { NO_OFFSETS } from '../state/format/records.ts';
import { Database } from '../state/redis/database.ts';
import { openCollection } from '../state/redis/saved-pages.ts';
import { Malformed } from '../api/redis/encoding.ts';
import { encodeReply, type Reply } from '../api/redis/reply.ts';
import { RedisState } from '../state/redis/state.ts';
import { Aborted } from '../state/redis/aborted.ts';
import { Work } from '../state/redis/work.ts';
import { StateHash } from '../state/format/state-hash.ts';
import type { StateKey, StateStorage } from '../storage/store/store.ts';
import type { FieldClock } from '../state/redis/expiring-hash.ts';
import { wallTimeOf, type BackupHead } from '../state/backup/format.ts';
import { openTemporaryFile } from '../common/own-directories.ts';

/** The whole table would bring Lua into the client package. */
const rows = [
  hashCommands,
  hashExpiryCommands,
  listCommands,
  setCommands,
  sortedSetCommands,
  streamCommands,
  streamInfoCommands,
].flat();
const byName = new Map(rows.map((row) => [row.name.toUpperCase(), row]));

const run = (db: Database, args: readonly string[]): Reply =>
  ((byName.get(args[0] ?? '') ?? byName.get(`${args[0]}|${args[1]}`)) as Command).run(db, args as Args);

/** The pages of one batch of collections at a time. They are in a temporary file, because a collection can be larger than memory. */
export class SavedCollections implements Disposable {
  readonly #head: BackupHead;
  readonly #pages = new Map<StateKey, readonly [offset: number, length: number]>();
  readonly #state: RedisState;
  #file: number | null = null;
  #bytes = 0;

  constructor(head: BackupHead) {
    this.#head = head;
    // Read-only commands only look up pages.
    const storage: Pick<StateStorage, 'get'> = { get: (key) => this.#read(key) };
    this.#state = new RedisState(storage as StateStorage, new StateHash());
  }

  /** Hides the fields that had expired when the backup was taken. */
  get clock(): FieldClock {
    const { logTimeMs } = this.#head;
    return { epochMs: wallTimeOf(this.#head) - logTimeMs, offsets: NO_OFFSETS, hiddenThroughMs: logTimeMs };
  }

  /** The size of the pages. */
  get bytes(): number {
    return this.#bytes;
  }

  addPage([key, bytes]: BackupEntry): void {
    this.#file ??= openTemporaryFile();
    appendFileSync(this.#file, bytes);
    this.#pages.set(key, [this.#bytes, bytes.length]);
    this.#bytes += bytes.length;
  }

  dropPages(): void {
    if (this.#file !== null) ftruncateSync(this.#file);
    this.#pages.clear();
    this.#bytes = 0;
  }

  /** Decodes a record for reading without the limits of a request. Its pages must not have been dropped. */
  open(type: CollectionType, record: Uint8Array): Collection {
    return openCollection(type, this.#state.pages, record);
  }

  /** Runs commands on a record, whatever key they name. Its pages must not have been dropped. */
  sendTo(record: Uint8Array): Send {
    const context = {
      ...{ state: this.#state, stampMs: this.#head.logTimeMs, valueBytesMax: Infinity },
      ...{ release: RELEASE, permissions: null, user: '', record: () => record, scan: () => [] },
      ...this.clock,
      mayHaveDeletedIn: () => false,
      redisQuota: () => null,
      evictionOf: () => undefined,
      sharedKeysOf: () => [],
    };
    return async (database, commands) => {
      const db = new Database({ ...context, work: new Work(() => undefined) }, { database, resp: 2 }, 0);
      try {
        return commands.map((args) => parseAnswer(encodeReply(run(db, args), 2)));
      } catch (error) {
        if (error instanceof Aborted) throw new ReplyError(error.message);
        throw error instanceof Malformed
          ? new KvraftError('STORE_DAMAGED', 'a collection in the backup is damaged')
          : error;
      }
    };
  }

  [Symbol.dispose](): void {
    if (this.#file !== null) closeSync(this.#file);
  }

  #read(key: StateKey): Uint8Array | undefined {
    const [offset, length] = this.#pages.get(key) ?? [];
    if (this.#file === null || offset === undefined || length === undefined) return undefined;
    const bytes = Buffer.allocUnsafe(length);
    readSync(this.#file, bytes, 0, length, offset);
    return bytes;
  }
}
