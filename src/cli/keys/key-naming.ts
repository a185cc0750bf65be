/** The option `--db`, with which a command takes and prints Redis keys under the names that applications use. */
import { InvalidArgumentError, Option } from 'commander';
import { databasePrefix, DATABASES_MAX } from '../../api/redis/request.ts';
import { KvraftError } from '../../common/errors.ts';

export interface DatabaseOptions {
  readonly db?: number;
}

export function parseDatabase(text: string): number {
  if (/^\d+$/.test(text) && Number(text) < DATABASES_MAX) return Number(text);
  throw new InvalidArgumentError(`expected a database from 0 to ${DATABASES_MAX - 1}`);
}

export const databaseOption = (
  description = 'use the keys of this Redis database, under their Redis names',
): Option => new Option('--db <number>', description).argParser(parseDatabase);

/** Converts between the names that a user types and reads, and the keys of the store. Without a database, they are the same. */
export class KeyNaming {
  readonly database: number | undefined;
  /** What the store has before each name. It is ASCII, so its length is also its size. */
  readonly base: string;

  constructor(database?: number) {
    this.database = database;
    this.base = database === undefined ? '' : databasePrefix(database);
  }

  /** The key or prefix in the store. */
  stored(name: string): string {
    return this.base + name;
  }

  /** Whether a key or prefix of the store has a name. */
  contains(key: string | Uint8Array): boolean {
    return Buffer.from(key).toString('latin1').startsWith(this.base);
  }

  /** The name of a key or prefix that this naming contains. */
  nameOf(key: string): string;
  nameOf(key: Uint8Array): Uint8Array;
  nameOf(key: string | Uint8Array): string | Uint8Array;
  nameOf(key: string | Uint8Array): string | Uint8Array {
    return typeof key === 'string' ? key.slice(this.base.length) : key.subarray(this.base.length);
  }

  /** Renames the keys in a message. Clients and servers put them in double quotes. */
  inMessage(message: string): string {
    if (this.database === undefined) return message;
    return message
      .replaceAll(`the prefix "${this.base}"`, `all keys in Redis database ${this.database}`)
      .replaceAll(new RegExp(String.raw`(?<!\\)"${this.base}`, 'g'), '"');
  }

  /** Renames the keys in the message of an error, and returns the error. */
  inError(error: unknown): unknown {
    if (error instanceof KvraftError) error.message = this.inMessage(error.message);
    return error;
  }
}
