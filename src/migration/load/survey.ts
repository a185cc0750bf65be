import { DATABASES_MAX } from '../../api/collections/commands.ts';
import {
  missingDatabase,
  lostLibrary,
  type KeyPart,
  type LibraryItem,
  type RdbItem,
} from '../../api/redis/rdb/items.ts';
import { invalid } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import type { DatabaseMap } from '../database-map.ts';
import { Losses } from '../rdb/losses.ts';

/** Where the keys of a load go. */
export interface Destination {
  readonly map: DatabaseMap;
  /** The number of databases in the cluster. */
  readonly count: number;
}

export const hasDatabase = ({ map, count }: Destination, { database }: KeyPart): boolean =>
  map.targetOf(database) < count;

/** Finds what would stop a load, before anything is written. */
export class Survey {
  readonly libraries: LibraryItem[] = [];
  readonly #nowMs: number;
  readonly #losses = new Losses();
  readonly #databases = new Set<number>();
  readonly #destination: Destination;
  /** The number of databases that the keys need, if the cluster has fewer. */
  #neededCount = 0;
  #hasUnsupportedCommands = false;
  #libraryBytes = 0;

  constructor(nowMs: number, destination: Destination) {
    this.#destination = destination;
    this.#nowMs = nowMs;
  }

  get hasLosses(): boolean {
    return !this.#losses.isEmpty;
  }

  add(items: readonly RdbItem[]): void {
    for (const item of items)
      if (item.kind === 'loss') {
        this.#losses.add(item);
        if (item.what === 'database') this.#need(item.database as number);
        this.#hasUnsupportedCommands ||= item.what === 'command';
      } else if (item.kind === 'library') this.#addLibrary(item);
      else if (item.kind === 'key' && (item.expiresAtMs ?? Infinity) > this.#nowMs) this.#addKey(item);
  }

  #addLibrary(library: LibraryItem): void {
    const { length } = library.code;
    if (
      length > limits.redisScriptTextBytesMax ||
      (this.#libraryBytes += length) > limits.redisLibrariesBytesMax
    )
      this.#losses.add(lostLibrary(library.name, 'too large'));
    else this.libraries.push(library);
  }

  #addKey(part: KeyPart): void {
    const { count } = this.#destination;
    const { database, name } = part;
    if (hasDatabase(this.#destination, part)) this.#databases.add(database);
    else if (part.isFirst) {
      this.#losses.add({ kind: 'loss', ...missingDatabase(count), database, name, isSkipped: true });
      this.#need(database);
    }
  }

  #need(database: number): void {
    const count = this.#destination.map.targetOf(database) + 1;
    if (count <= DATABASES_MAX) this.#neededCount = Math.max(this.#neededCount, count);
  }

  /** Throws if the data cannot be loaded with these options. Otherwise, it returns the warnings. */
  check(skipUnsupported: boolean): string[] {
    const { map } = this.#destination;
    const sources = new Map<number, number>();
    for (const database of this.#databases) {
      const target = map.targetOf(database);
      const other = sources.get(target);
      if (other !== undefined)
        throw invalid(
          `databases ${other} and ${database} would both go to database ${target}: add --map-db ${target}:<another database>`,
        );
      sources.set(target, database);
    }
    const lines = this.#losses.lines();
    if (lines.length === 0 || skipUnsupported) return lines.map((line) => `not supported: ${line}`);
    const head = 'kvraft cannot represent the following; use --skip-unsupported to load the rest';
    if (this.#neededCount > 0)
      lines.push(
        `to load all databases, set redisDatabases (databases in a redis.conf) to at least ${this.#neededCount}`,
      );
    if (this.#hasUnsupportedCommands)
      lines.push(
        'to keep the keys that these commands wrote, unless a module owns them, start Redis with these files, ' +
          'and run BGREWRITEAOF and then SHUTDOWN once the rewrite has finished',
      );
    throw invalid([head, ...lines].join('\n  '));
  }
}
