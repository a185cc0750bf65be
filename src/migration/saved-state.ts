/**
 * The source of an export: a backup in a temporary file. Unlike a range read, it has users, flags and TTLs in the same
 * state as the keys, it can be read several times, and it does not expire if the other store is slow.
 */
import type { FileHandle } from 'node:fs/promises';
import { decodeUtf8 } from '../base/byte-strings.ts';
import type { Grants } from '../api/access-change.ts';
import type { User } from '../state/access/access.ts';
import type { BackupEntry } from '../state/backup/backup-block.ts';
import { namespaces } from '../state/format/namespaces.ts';
import { decodeRecord } from '../state/format/records.ts';
import { isHidden } from '../api/export/own-keys.ts';
import { BackupFile } from '../backup/reader.ts';
import { failTemporaryWrite } from '../common/own-directories.ts';
import { openUnnamedFile } from './spool.ts';

export interface SavedKey {
  readonly key: Buffer;
  readonly value: Uint8Array;
  readonly flags: number;
  /** The store's own id of the key's lease, or 0 for none. */
  readonly lease: number;
  /** The time that the key or its lease had left when the state was saved, or Infinity. */
  readonly ttlMs: number;
  /** True for a Redis list, hash or other collection, whose record is not a plain value. */
  readonly isCollection: boolean;
}

/** Everything in a state except its keys. Names are UTF-8 and prefixes are latin1. */
export interface SavedSettings {
  readonly users: Map<string, User>;
  readonly roles: Map<string, Grants>;
  readonly quotas: string[];
}

const CHUNK_BYTES = 1024 * 1024;

export class SavedState implements AsyncDisposable {
  /** When the backup began to arrive, from `performance.now`. TTLs count from then. */
  savedMs = 0;
  /** The version of the last change in the state. */
  version = 0;
  /** Complete once `keys` has been read to its end. */
  settings: SavedSettings = { users: new Map(), roles: new Map(), quotas: [] };
  readonly #file: FileHandle;
  readonly #prefix: string;

  private constructor(file: FileHandle, prefix: string) {
    this.#file = file;
    this.#prefix = namespaces.record + prefix;
  }

  /** `prefix` selects the keys, as a latin1 string. */
  static async create(prefix: string): Promise<SavedState> {
    return new SavedState(await openUnnamedFile(), prefix);
  }

  /** Stores a backup, in place of any earlier attempt. */
  async save(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    await this.#file.truncate();
    this.savedMs = 0;
    for await (const chunk of chunks) {
      this.savedMs ||= performance.now();
      await this.#file.appendFile(chunk).catch(failTemporaryWrite);
    }
  }

  /** Starts a pass over the backup. */
  open(): Promise<BackupFile> {
    return BackupFile.open(this.#chunks(), 'the snapshot');
  }

  /** Yields the keys in order, in chunks. The progress records of loads and imports are omitted. */
  async *keys(): AsyncGenerator<SavedKey[], undefined> {
    const backup = await this.open();
    const { version, logTimeMs } = backup.head;
    const settings: SavedSettings = { users: new Map(), roles: new Map(), quotas: [] };
    this.version = version;
    for await (const { entries } of backup.blocks()) {
      for (const entry of entries) addSetting(settings, entry);
      yield entries
        .filter(([key]) => key.startsWith(this.#prefix) && !isHidden(key.slice(1)))
        .map((entry) => savedKey(entry, logTimeMs));
    }
    this.settings = settings;
    return undefined;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#file.close();
  }

  async *#chunks(): AsyncGenerator<Buffer, undefined> {
    for (let position = 0; ;) {
      const { buffer, bytesRead } = await this.#file.read({
        buffer: Buffer.allocUnsafe(CHUNK_BYTES),
        position,
      });
      if (bytesRead === 0) return undefined;
      position += bytesRead;
      yield buffer.subarray(0, bytesRead);
    }
  }
}

function savedKey([key, record]: BackupEntry, logTimeMs: number): SavedKey {
  const view = decodeRecord(record);
  const { value, flags, lease, expiresAtMs } = view;
  const ttlMs = expiresAtMs === 0 ? Infinity : expiresAtMs - logTimeMs;
  const isCollection = view.collection !== undefined;
  return { key: Buffer.from(key.slice(1), 'latin1'), value, flags, lease, ttlMs, isCollection };
}

function addSetting({ users, roles, quotas }: SavedSettings, [key, bytes]: BackupEntry): void {
  const name = (): string => decodeUtf8(key.slice(1));
  const value = (): unknown => JSON.parse(Buffer.from(bytes).toString());
  if (key.startsWith(namespaces.user)) users.set(name(), value() as User);
  else if (key.startsWith(namespaces.role)) roles.set(name(), value() as Grants);
  else if (key.startsWith(namespaces.quota)) quotas.push(key.slice(1));
}
