import { KvraftError } from '../../common/errors.ts';

export type Chunks = AsyncIterable<Uint8Array>;

export interface StoredObject {
  readonly name: string;
  readonly bytes: number;
  readonly modifiedAtMs: number;
}

/** A flat set of named objects: a directory, or a path in a bucket. Methods throw a `StorageError` or a system error. */
export interface Storage {
  /** Followed by an object's name, this is the path or URL of that object. */
  readonly prefix: string;
  /** Yields the objects whose names sort after `after`, without those in subdirectories. Most services sort them. */
  list(after?: string): AsyncIterable<StoredObject>;
  read(name: string): Chunks;
  /**
   * Creates or replaces an object durably and atomically: readers never see a part of it. If `chunks` throws,
   * nothing is stored, and the same error is thrown.
   */
  write(name: string, chunks: Chunks): Promise<void>;
  /** Also succeeds if the object does not exist. */
  remove(name: string): Promise<void>;
}

async function* recordText(): Chunks {
  yield Buffer.from('kvraft keeps a record about its backups in the name of this file.\n');
}

/** Writes an object whose name is all its information. */
export const writeRecord = (storage: Storage, name: string): Promise<void> =>
  storage.write(name, recordText());

/** A failure of the storage, as opposed to one of the cluster. */
export class StorageError extends KvraftError {}
