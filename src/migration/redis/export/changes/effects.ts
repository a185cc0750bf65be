/** Converts a batch of tracked changes to the commands of one Redis transaction. */
import { randomUUID } from 'node:crypto';
import { textOf } from '../../../../base/byte-strings.ts';
import { redisKeyOf, type Commands, type RedisKey } from '../../../../api/collections/commands.ts';
import type { StateKey, StateStorage } from '../../../../storage/store/store.ts';
import {
  collectionId,
  collectionType,
  contentBytes,
  pagedBytes,
  recordValue,
  typeMarks,
} from '../../../../state/format/records.ts';
import { pageKey, PageStore } from '../../../../state/pages/pages.ts';
import { PAGE_BYTES, stringPageKey } from '../../../../state/pages/string-pages.ts';
import { Collection } from '../../../../state/redis/collection.ts';
import { PagedString } from '../../../../state/redis/paged-string.ts';
import { Work } from '../../../../state/redis/work.ts';
import { StateHash } from '../../../../state/format/state-hash.ts';
import { ComparisonNeeded } from '../failures.ts';
import {
  canExpire,
  expiryOf,
  TRANSACTION_BYTES_MAX,
  type Base,
  type ChangeTracker,
} from './change-tracker.ts';
import { patchDictionary, patchHash, patchList, variadic } from './patches.ts';
import { StreamPatch } from './stream-patch.ts';

const oversized = (): ComparisonNeeded =>
  new ComparisonNeeded('a change in kvraft is too large for one transaction');

/** The budget of a request protects servers. A local read needs none. */
class UnlimitedWork extends Work {
  constructor() {
    super(() => undefined);
  }

  override charge(): void {}
  override collect(): void {}
}

/** A page counts at least this much, because its decoded entries take more memory than their text. */
const PAGE_BYTES_MIN = 4 * 1024;
/** A renamed key passes through a name with this suffix, because its new name may still be in use. */
const MOVING = `:kvraft-moving:${randomUUID()}:`;

/** The old records of keys, by the key of the store that is to be derived from each. */
export type Bases = ReadonlyMap<string, Base>;

/** Finds the keys that can be patched. Their pages identify collections that have been renamed. */
export function basesOf({ keys, machine }: ChangeTracker): Bases {
  const byId = new Map<number, Base>();
  for (const base of keys.values()) if (base !== null) byId.set(collectionId(base.record), base);
  const bases = new Map<string, Base>();
  for (const [key, own] of byId.size === 0 ? [] : keys) {
    const record = machine.records.visible(key);
    if (record === undefined) continue;
    const id = collectionId(record);
    const base = (id === 0 ? null : byId.get(id)) ?? (own && collectionId(own.record) === 0 ? own : null);
    if (base !== null && typeMarks(base.record) === typeMarks(record)) bases.set(key, base);
  }
  return bases;
}

/** The commands select their databases. Redis must have all `bases`. Throws `ComparisonNeeded` if the changes are too large. */
export function effectsOf(changes: ChangeTracker, bases: Bases): Commands {
  if (changes.hasOverflowed) throw oversized();
  return new Effects(changes).build(bases);
}

class Effects {
  readonly #changes: ChangeTracker;
  readonly #oldPages: PageStore;
  readonly #newPages: PageStore;
  readonly #work = new UnlimitedWork();
  readonly #commands: (readonly string[])[] = [];
  #database: number | null = null;
  #bytes = 0;

  constructor(changes: ChangeTracker) {
    this.#changes = changes;
    this.#oldPages = this.#pageStore((key) => changes.pages.get(key) ?? changes.feed.page(key));
    this.#newPages = this.#pageStore((key) => changes.feed.page(key));
  }

  build(bases: Bases): Commands {
    this.#rename(bases);
    const deleted: string[][] = [];
    for (const key of this.#changes.keys.keys()) {
      const { database, name } = redisKeyOf(key) as RedisKey;
      const record = this.#changes.machine.records.visible(key);
      if (record === undefined) (deleted[database] ??= []).push(name);
      else this.#emit(database, this.#write(name, record, bases.get(key)?.record));
    }
    deleted.forEach((names, database) => this.#emit(database, variadic(['UNLINK'], names)));
    return this.#commands;
  }

  #emit(database: number, commands: Commands): void {
    if (database !== this.#database) this.#commands.push(['SELECT', String((this.#database = database))]);
    for (const command of commands) this.#commands.push(command);
  }

  #rename(bases: Bases): void {
    const moves = [...bases]
      .map(([key, from], at) => ({ from, to: redisKeyOf(key) as RedisKey, via: from.name + MOVING + at }))
      .filter(({ from, to }) => from.name !== to.name || from.database !== to.database);
    for (const { from, to, via } of moves) {
      this.#emit(from.database, [['RENAME', from.name, via]]);
      if (from.database !== to.database) this.#emit(from.database, [['MOVE', via, String(to.database)]]);
    }
    for (const { to, via } of moves) this.#emit(to.database, [['RENAME', via, to.name]]);
  }

  /** The expiry comes last, because a time in the past deletes the key. */
  #write(name: string, record: Uint8Array, old: Uint8Array | undefined): Commands {
    this.#count(record.length);
    const commands = this.#contents(name, record, old);
    const atMs = expiryOf(this.#changes.machine, record);
    if (atMs !== null) return [...commands, ['PEXPIREAT', name, String(atMs)]];
    return old !== undefined && canExpire(old) ? [...commands, ['PERSIST', name]] : commands;
  }

  #contents(name: string, record: Uint8Array, old?: Uint8Array): Commands {
    const type = collectionType(record);
    if (type === undefined) {
      if (old !== undefined) return this.#patchString(name, record, old);
      this.#count(pagedBytes(record));
      return [['SET', name, textOf(recordValue(record))]];
    }
    const before = new Collection(type, this.#oldPages, this.#work, old);
    const after = new Collection(type, this.#newPages, this.#work, record);
    const isShared = (page: number): boolean =>
      before.id === after.id && !this.#changes.pages.has(pageKey(after.id, page));
    const versions = { before, after, isShared };
    if (type === 'stream') {
      const patch = new StreamPatch(name, versions);
      return old === undefined
        ? [['UNLINK', name], ...patch.create()]
        : (patch.update() ?? this.#contents(name, record));
    }
    const patch =
      type === 'hash'
        ? patchHash(name, versions, this.#changes.feed.fieldClock)
        : type === 'list'
          ? patchList(name, versions)
          : patchDictionary(name, type, versions);
    return old === undefined ? [['UNLINK', name], ...patch] : patch;
  }

  /** A paged string never shrinks. It can grow by zeros, which take no page. */
  #patchString(name: string, record: Uint8Array, old: Uint8Array): Commands {
    const string = new PagedString(this.#newPages, this.#work, record);
    const commands =
      string.length > contentBytes(old) ? [['SETRANGE', name, String(string.length - 1), '\0']] : [];
    for (let at = 0; at < string.length; at += PAGE_BYTES)
      if (this.#changes.pages.has(stringPageKey(string.id, at / PAGE_BYTES)))
        commands.push(['SETRANGE', name, String(at), string.slice(at, at + PAGE_BYTES)]);
    return commands;
  }

  #pageStore(read: (key: StateKey) => Uint8Array | undefined): PageStore {
    const get: StateStorage['get'] = (key) => {
      const page = read(key);
      this.#count(Math.max(page?.length ?? 0, PAGE_BYTES_MIN));
      return page;
    };
    // Reading a collection only looks up pages.
    return new PageStore({ get } as StateStorage, new StateHash());
  }

  #count(bytes: number): void {
    if ((this.#bytes += bytes) > TRANSACTION_BYTES_MAX) throw oversized();
  }
}
