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
  /** Yields the objects in any order, without those in subdirectories. */
  list(): AsyncIterable<StoredObject>;
  read(name: string): Chunks;
  /**
   * Creates or replaces an object durably and atomically: readers never see a part of it. If `chunks` throws,
   * nothing is stored, and the same error is thrown.
   */
  write(name: string, chunks: Chunks): Promise<void>;
  /** Also succeeds if the object does not exist. */
  remove(name: string): Promise<void>;
}

/** A failure of the storage, as opposed to one of the cluster. */
export class StorageError extends KvraftError {}
