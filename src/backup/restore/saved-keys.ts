/** Selects the keys of a backup by their prefix, and gives them the names under which they are restored. */
import { databaseOf, databasePrefix, DEFAULT_DATABASES, REDIS_PREFIX } from '../../api/redis/request.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { redisKeyOf, type CollectionType, type RedisKey } from '../../api/collections/commands.ts';
import { BATCH, type KeySource, type SavedKey } from '../../api/transfer/key-source.ts';
import { jsonOf } from '../../client/key-store.ts';
import { invalid } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { decodeReserved, RESERVED_KEY } from '../../state/backup/backup-block.ts';
import { wallTimeOf, type BackupHead } from '../../state/backup/format.ts';
import { decodeRecord } from '../../state/format/records.ts';
import { namespaces } from '../../state/format/namespaces.ts';
import type { BackupFile } from '../reader.ts';
import { SavedCollections } from '../saved-collections.ts';

export interface Selection {
  readonly prefix: string;
  /** Replaces `prefix` in the restored keys. */
  readonly into?: string | undefined;
}

/** One pass over a backup. Its private members take keys with one byte per character. */
export class SavedKeys implements KeySource {
  expired = 0;
  /** The first Redis database in which the name of a key that is not selected has the prefix. */
  matchingDatabase: number | null = null;
  readonly #file: BackupFile;
  readonly #prefix: string;
  readonly #into: string;
  readonly #databases: number;
  #savedDatabases = DEFAULT_DATABASES;

  /** `databases` is the number of Redis databases in the cluster. */
  constructor(file: BackupFile, { prefix, into = prefix }: Selection, databases: number) {
    this.#databases = databases;
    this.#file = file;
    this.#prefix = Buffer.from(prefix).toString('latin1');
    this.#into = Buffer.from(into).toString('latin1');
  }

  /**
   * The collections of a batch can be read only until the next batch is requested. Throws `INVALID_ARGUMENT` for a key that cannot
   * have its new name.
   */
  async *batches(): AsyncGenerator<SavedKey[], undefined> {
    const needsPages = this.#prefix.startsWith(REDIS_PREFIX) || REDIS_PREFIX.startsWith(this.#prefix);
    using collections = new SavedCollections(this.#file.head);
    const batch: SavedKey[] = [];
    let recordBytes = 0;
    for await (const { entries } of this.#file.blocks()) {
      for (const entry of entries) {
        const [key, record] = entry;
        if (key === RESERVED_KEY) this.#savedDatabases = decodeReserved(record) ?? DEFAULT_DATABASES;
        // The pages of a collection precede its record.
        if (needsPages && key.startsWith(namespaces.page)) collections.addPage(entry);
        if (!key.startsWith(namespaces.record)) continue;
        const saved = this.#select(key.slice(1), record, collections);
        if (saved !== null) batch.push(saved);
        recordBytes += record.length;
        if (batch.length < BATCH.keys && recordBytes + collections.bytes < BATCH.bytes) continue;
        if (batch.length > 0) yield batch.splice(0);
        collections.dropPages();
        recordBytes = 0;
      }
    }
    if (batch.length > 0) yield batch;
    return undefined;
  }

  #select(key: string, record: Uint8Array, collections: SavedCollections): SavedKey | null {
    if (!key.startsWith(this.#prefix)) {
      const redisKey = redisKeyOf(key, this.#savedDatabases);
      if (redisKey?.name.startsWith(this.#prefix) === true) this.matchingDatabase ??= redisKey.database;
      return null;
    }
    const { value, flags, expiresAtMs, collection: type } = decodeRecord(record);
    const isRedisKey = databaseOf(key, this.#savedDatabases) !== null;
    const leftMs = (): number => remainingMs(isRedisKey, expiresAtMs, this.#file.head);
    if (expiresAtMs !== 0 && leftMs() <= 0) {
      this.expired++;
      return null;
    }
    const destination = this.#into + key.slice(this.#prefix.length);
    checkDestination(key, destination);
    if (isRedisKey) checkDatabase(key, destination, type, this.#databases);
    return {
      key: destination,
      value: jsonOf(value),
      flags,
      ttlMs: () => (expiresAtMs === 0 ? null : Math.max(1, leftMs())),
      collection: type && {
        ...(redisKeyOf(destination) as RedisKey),
        type,
        send: collections.sendTo(record),
      },
    };
  }
}

/** Only the TTL of a Redis key continues to run after the backup. */
function remainingMs(isRedisKey: boolean, expiresAtMs: number, head: BackupHead): number {
  const ageMs = isRedisKey ? Math.max(0, Date.now() - wallTimeOf(head)) : 0;
  return expiresAtMs - head.logTimeMs - ageMs;
}

function refuse(key: string, fault: string): never {
  throw invalid(`--into would turn ${quoted(key)} into ${fault}; nothing was restored`);
}

function checkDestination(key: string, destination: string): void {
  if (destination === '') refuse(key, 'an empty key');
  if (destination.length > limits.keyBytesCeiling)
    refuse(key, `a key of ${destination.length} bytes, but the limit is ${limits.keyBytesCeiling}`);
}

/** Checks the destination of a Redis key. */
function checkDatabase(
  key: string,
  destination: string,
  type: CollectionType | undefined,
  count: number,
): void {
  if (databaseOf(destination, count) !== null) return;
  // A string can leave the Redis databases, but a destination such as redis/16/ is a mistake.
  if (type === undefined && !destination.startsWith(REDIS_PREFIX)) return;
  const databases = `${databasePrefix(0)} to ${databasePrefix(count - 1)}`;
  if (destination === key)
    throw invalid(
      `the backup has the Redis key ${quoted(key)}, but the cluster has only the databases ${databases}: ` +
        'raise the setting redisDatabases, or use --db with --into-db; nothing was restored',
    );
  refuse(key, `${quoted(destination)}, but this ${type ?? 'string'} needs a Redis database (${databases})`);
}

const quoted = (key: string): string => JSON.stringify(decodeUtf8(key));
