/** Runs the commands that take keys, and suggests `--db` for a name that matches only Redis keys. */
import type { Command } from 'commander';
import { databaseOf, databasePrefixes, DATABASES_MAX, DEFAULT_DATABASES } from '../../api/redis/request.ts';
import { prefixEnd } from '../../api/transaction.ts';
import { bytesOf, encodeUtf8, textOf } from '../../base/byte-strings.ts';
import { databaseCount, requireDatabase } from '../../client/databases.ts';
import type { Client, ReadOptions } from '../../client/index.ts';
import { KvraftError } from '../../common/errors.ts';
import { printNotice } from '../program/errors.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { KeyNaming, type DatabaseOptions } from './key-naming.ts';
import type { ClientSession } from '../connection/session.ts';

/** The timeout of each request for a hint. A rate quota would otherwise hold up a command that already has its result. */
const HINT_MS_MAX = 1_000;

/** A name that the user has typed. */
interface Typed {
  readonly name: string;
  readonly isPrefix: boolean;
}

/** The keys of one run of a command. It remembers the names that the user has typed, for `hint`. */
export class CommandKeys extends KeyNaming {
  readonly #client: Client;
  readonly #signal: AbortSignal;
  readonly #wantsHints: boolean;
  readonly #typed: Typed[] = [];

  constructor(client: Client, signal: AbortSignal, database: number | undefined, isJson: boolean) {
    super(database);
    this.#client = client;
    this.#signal = signal;
    this.#wantsHints = database === undefined && !isJson;
  }

  /** The key in the store for a name that the user has typed. */
  key(name: string): string {
    this.#typed.push({ name, isPrefix: false });
    return this.stored(name);
  }

  /** The prefix in the store for one that the user has typed. */
  prefix(name = ''): string {
    this.mayMean(name);
    return this.stored(name);
  }

  /** Notes a prefix that the command would use if it had `--db`. */
  mayMean(prefix: string): void {
    if (prefix !== '') this.#typed.push({ name: prefix, isPrefix: true });
  }

  /**
   * Prints a notice for each typed name that matches only Redis keys, now or at the version `at`. It uses ordinary ranges, which skip
   * the keys that the user cannot read. It is silent if they fail.
   */
  async hint(at?: number): Promise<void> {
    if (!this.#wantsHints) return;
    const options: ReadOptions = {
      signal: this.#signal,
      timeout: HINT_MS_MAX,
      ...(at === undefined ? { consistency: 'stale' } : { at }),
    };
    try {
      const distinct = new Map(
        this.#typed.splice(0).map((typed) => [`${typed.isPrefix} ${typed.name}`, typed]),
      );
      for (const typed of distinct.values()) {
        const databases = await databasesWith(this.#client, typed, options);
        if (databases.length === 0 || (await existsAsTyped(this.#client, typed, options))) continue;
        const flags = databases.map((database) => `--db ${database}`).join(' or ');
        printNotice(`${JSON.stringify(typed.name)} matches only Redis keys: add ${flags}`, {});
      }
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
    }
  }
}

export type KeyAction = (client: Client, signal: AbortSignal, keys: CommandKeys) => Promise<number | void>;

/**
 * Like `session.run`, for a command that has `databaseOption`. It calls `hint` if a key is missing or forbidden. An action for which
 * an empty result is a success has to call it itself.
 */
export function runOnKeys(
  session: ClientSession,
  command: Command,
  action: KeyAction,
  database = command.opts<DatabaseOptions>().db,
): Promise<void> {
  return session.run(command, async (client, signal) => {
    if (database !== undefined) await requireDatabase(client, database, { signal });
    const keys = new CommandKeys(client, signal, database, command.opts()['json'] === true);
    try {
      const exitCode = await action(client, signal, keys);
      if (exitCode === exitCodes.failed) await keys.hint();
      return exitCode;
    } catch (error) {
      if (error instanceof KvraftError && ['NOT_FOUND', 'PERMISSION_DENIED'].includes(error.code))
        await keys.hint();
      throw keys.inError(error);
    }
  });
}

/** The functions below take and return keys with one byte per character. */
const matches = (key: string | null, wanted: string, { isPrefix }: Typed): boolean =>
  isPrefix ? key?.startsWith(wanted) === true : key === wanted;

async function firstKey(
  client: Client,
  start: string,
  last: string,
  options: ReadOptions,
): Promise<string | null> {
  const end = prefixEnd(last);
  const range = { start: bytesOf(start), ...(end !== null && { end: bytesOf(end) }), limit: 1 };
  for await (const { keyBytes } of client.keys({ ...range, ...options })) return textOf(keyBytes);
  return null;
}

async function existsAsTyped(client: Client, typed: Typed, options: ReadOptions): Promise<boolean> {
  const name = encodeUtf8(typed.name);
  return matches(await firstKey(client, name, name, options), name, typed);
}

/** Each request skips the empty databases, so a cluster without Redis keys gets only one. */
async function databasesWith(client: Client, typed: Typed, options: ReadOptions): Promise<number[]> {
  const name = encodeUtf8(typed.name);
  // In the order of keys, `redis/10/` precedes `redis/2/`.
  const prefixes = databasePrefixes(DATABASES_MAX).sort();
  const last = `${prefixes.at(-1)}${name}`;
  const databases: number[] = [];
  let next: string | null = '';
  for (const prefix of prefixes) {
    const wanted = prefix + name;
    if (next < wanted) next = await firstKey(client, wanted, last, options);
    if (next === null) break;
    if (matches(next, wanted, typed)) databases.push(databaseOf(prefix, DATABASES_MAX) as number);
  }
  const hasFurther = databases.some((database) => database >= DEFAULT_DATABASES);
  const count = hasFurther ? await databaseCount(client, { timeout: HINT_MS_MAX }) : DEFAULT_DATABASES;
  return databases.filter((database) => database < count).sort((a, b) => a - b);
}
