import { isKeyOp, type Op } from '../../api/ops.ts';
import type { RedisRequest, RequestOrigin } from '../../api/redis/request.ts';
import { onlyKeyOf } from '../../api/transaction.ts';
import type { Prefetcher } from '../../storage/store/store.ts';
import type { Permissions } from '../access/permissions.ts';
import { decodeCommand } from '../commands.ts';
import { collectionId, contentBytes, isPagedString } from '../format/records.ts';
import { PAGE_BYTES, stringPageKey } from '../pages/string-pages.ts';
import type { Parts } from './parts.ts';
import { namedKeys, usesScripts } from '../redis/table.ts';
import { StandIn } from '../format/stand-in.ts';

/** A key whose value is about to be read, or a read-only Redis request. */
export type PlannedRead = string | RedisRequest;

/** The client for which reads are planned. */
export interface Reader {
  readonly permissions: Permissions | null;
  readonly origin: RequestOrigin;
  readonly stampMs: number;
}

/** The most keys of one read or command, and pages of one string, that are prefetched. */
const KEYS_MAX = 1_024;

type Trial = () => void;

/** Turns planned reads and unapplied commands into trials for the store's `Prefetcher`. It never changes the state. */
export class StatePrefetch {
  readonly #prefetcher: Prefetcher;
  readonly #parts: Pick<Parts, 'keys' | 'storage' | 'redisExecutor'>;

  constructor(prefetcher: Prefetcher, parts: Pick<Parts, 'keys' | 'storage' | 'redisExecutor'>) {
    this.#prefetcher = prefetcher;
    this.#parts = parts;
  }

  get isActive(): boolean {
    return this.#prefetcher.isActive;
  }

  /** See `Prefetcher.load`. Keys that the reader is not allowed to read are skipped, so that timing reveals nothing about them. */
  load(reads: Iterable<PlannedRead>, reader: Reader, waitMsMax: number, done: () => void): boolean {
    return this.#prefetcher.load(firstOf(this.#trialsOf(reads, reader)), waitMsMax, done);
  }

  /** Starts to fetch the records that a command will replace. */
  startCommand(bytes: Uint8Array): void {
    const command = decodeCommand(bytes);
    if (command?.command !== 'batch') return;
    const keys = firstOf(keysOf(command.ops));
    this.#prefetcher.start(keys.map((key) => () => this.#parts.keys.stored(key, true)));
  }

  *#trialsOf(reads: Iterable<PlannedRead>, reader: Reader): Generator<Trial, void> {
    const mayRead = (key: string): boolean => reader.permissions?.mayUse('read', key) !== false;
    for (const read of reads) {
      if (typeof read === 'string') {
        if (mayRead(read)) yield () => this.#tryValue(read);
        continue;
      }
      let isFirst = true;
      for (const { command, key } of namedKeys(read)) {
        if (!mayRead(key)) break;
        if (command.flags.has('whole_values')) yield () => this.#tryValue(key);
        else if (isFirst) yield () => this.#tryRequest(read, key, reader);
        else yield () => this.#parts.keys.stored(key);
        isFirst &&= command.flags.has('whole_values');
      }
    }
  }

  #tryValue(key: string): void {
    const { keys, storage } = this.#parts;
    const record = keys.visible(key);
    if (record instanceof StandIn) storage.expect(record);
    else if (record !== undefined && isPagedString(record)) this.#tryPages(record);
  }

  /** Fetches all pages of a string in one round. */
  #tryPages(record: Uint8Array): void {
    const { storage } = this.#parts;
    const pages = Math.min(Math.ceil(contentBytes(record) / PAGE_BYTES), KEYS_MAX);
    for (let index = 0; index < pages; index++) {
      this.#prefetcher.attempt(() => {
        const page = storage.lazyGet(stringPageKey(collectionId(record), index));
        if (page instanceof StandIn) storage.expect(page);
      });
    }
  }

  /** Only running a request shows which pages it needs. That is unnecessary if its first key has neither pages nor a value in a file. */
  #tryRequest(request: RedisRequest, key: string, { origin, stampMs, permissions }: Reader): void {
    const { keys, redisExecutor } = this.#parts;
    const record = keys.visible(key);
    const hasMore = record !== undefined && (record instanceof StandIn || collectionId(record) !== 0);
    if (!hasMore || usesScripts(request)) return;
    const statistics = redisExecutor.keyStatistics;
    const before = { ...statistics };
    try {
      redisExecutor.read({ ...request, tag: undefined }, origin, stampMs, permissions, true);
    } finally {
      Object.assign(statistics, before);
    }
  }
}

/** The keys that operations name. Of a transaction, these are the keys that its conditions compare and its first branch writes. */
function* keysOf(ops: readonly Op[]): Generator<string, void> {
  for (const op of ops) {
    if (isKeyOp(op)) yield op.key;
    else if (op.op === 'redis' && op.request !== null) for (const { key } of namedKeys(op.request)) yield key;
    else if (op.op === 'transaction' && op.transaction !== null) {
      for (const part of [...op.transaction.conditions, ...op.transaction.ifHeld]) {
        const key = 'key' in part ? part.key : 'range' in part ? onlyKeyOf(part.range) : null;
        if (key !== null) yield key;
      }
    }
  }
}

function firstOf<T>(items: Iterable<T>): T[] {
  const first: T[] = [];
  for (const item of items) if (first.push(item) === KEYS_MAX) break;
  return first;
}
