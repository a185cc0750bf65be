/**
 * Redis replicates some commands whose result it leaves to the platform: stored distances depend on the C library, and the order of
 * equal weights on the sorting algorithm. The keys that such a command writes are therefore copied from Redis afterwards.
 */
import { call, ReplyError, type RedisKey, type Send } from '../../../api/collections/commands.ts';
import { inParts, type Row } from '../../../api/collections/read.ts';
import { CollectionWriter } from '../../../api/collections/write.ts';
import { copyText } from '../../../api/redis/encoding.ts';
import { decodePayload } from '../../../api/redis/rdb/payload.ts';
import { databaseOf, databasePrefix, DATABASES_MAX } from '../../../api/redis/request.ts';
import { bytesOf } from '../../../base/byte-strings.ts';
import type { RedisAccess } from '../../../client/collections.ts';
import type { Reporter } from '../../../common/reporter.ts';
import { namedKeys } from '../../../state/redis/table.ts';
import { parseInfo, type RedisInfo } from '../redis-info.ts';
import { isTransient } from '../transient.ts';
import { positionOf } from './checkpoint.ts';
import { destinationOf, indexOfWord, wordOf, type Write } from './translate.ts';

/** Redis runs a short pipeline without serving other clients in between. */
const PIPELINE_KEYS_MAX = 200;

/** Keys as Redis had them at the offset in `info`. */
export interface Originals {
  readonly info: RedisInfo;
  readonly dumps: readonly (RedisKey & { readonly payload: string | null })[];
}

export class InexactKeys {
  /** With the prefixes of their databases. */
  readonly #keys = new Set<string>();
  readonly #reporter: Reporter;
  #canRead = true;

  constructor(reporter: Reporter) {
    this.#reporter = reporter;
  }

  /** Oldest first. */
  *[Symbol.iterator](): Generator<RedisKey, void> {
    for (const key of this.#keys) {
      const database = databaseOf(key, DATABASES_MAX) as number;
      yield { database, name: key.slice(databasePrefix(database).length) };
    }
  }

  has(database: number, name: string): boolean {
    return this.#keys.has(databasePrefix(database) + name);
  }

  /** Records the keys that an applied command has made inexact, either itself or by using an inexact key. */
  add({ database, args }: Write): void {
    const name = wordOf(args[0]);
    const isInexact = INEXACT.get(name)?.(args) === true;
    if (!this.#canRead || (!isInexact && this.#keys.size === 0)) return;
    const named = [...namedKeys({ database, resp: 2, commands: [args] })];
    if (name === 'del' || name === 'unlink') for (const { key } of named) this.#keys.delete(key);
    if (!isInexact && !named.some(({ key }) => this.#keys.has(key))) return;
    const other = destinationOf(name, args);
    const written =
      other === null
        ? named.filter(({ right }) => right === 'write').map(({ key }) => key)
        : [databasePrefix(other) + args[name === 'move' ? 1 : 2]];
    for (const key of written) this.#keys.add(copyText(key));
  }

  /** Reads INFO and the oldest keys. It returns no keys if Redis has written between them. */
  async read(source: Send): Promise<Originals> {
    const keys: RedisKey[] = [];
    for (const key of this)
      if (key.database === (keys[0] ?? key).database && keys.push(key) === PIPELINE_KEYS_MAX) break;
    const dumps = keys.map(({ name }) => ['DUMP', name]);
    const replies = await source(keys[0]?.database ?? 0, [
      ['INFO'],
      ...(keys.length > 0 ? [...dumps, ['INFO']] : []),
    ]);
    const refusal = replies.find((reply) => reply instanceof ReplyError);
    if (refusal !== undefined) {
      if (isTransient(refusal) || refusal === replies[0]) throw refusal;
      this.#reporter.warn(
        `stored distances and sorted lists can differ from those of Redis: ${refusal.message}`,
      );
      this.#canRead = false;
      this.#keys.clear();
      return this.read(source);
    }
    const info = parseInfo(replies[0] as string);
    const isAtomic =
      keys.length > 0 && positionOf(parseInfo(replies.at(-1) as string)).offset === positionOf(info).offset;
    return {
      info,
      dumps: isAtomic ? keys.map((key, at) => ({ ...key, payload: replies[at + 1] as string | null })) : [],
    };
  }

  /** Call this when kvraft has the stream exactly up to the offset of the originals. */
  async replace({ dumps }: Originals, target: RedisAccess): Promise<void> {
    await Promise.all(dumps.map(({ payload, ...key }) => replaceKey(key, payload, target)));
    for (const { database, name } of dumps) this.#keys.delete(databasePrefix(database) + name);
  }
}

const storesDistances = (args: readonly string[]): boolean => indexOfWord(args, 'storedist', 3) !== -1;

const INEXACT = new Map<string, (args: readonly string[]) => boolean>([
  ['geosearchstore', storesDistances],
  ['georadius', storesDistances],
  ['georadiusbymember', storesDistances],
  ['sort', (args) => indexOfWord(args, 'by', 2) !== -1],
  ['zrangestore', (args) => indexOfWord(args, 'bylex', 5) !== -1],
]);

/** Keeps the expiry time, which the stream has set. */
async function replaceKey(key: RedisKey, dump: string | null, { send, write }: RedisAccess): Promise<void> {
  const payload = dump === null ? null : decodePayload(bytesOf(dump));
  if (payload?.type !== 'zset' && payload?.type !== 'list') return;
  const rows: Row[] = [];
  // kvraft has computed the same key, so it can represent all of it.
  payload.read({ nowMs: 0, add: (row) => void rows.push(row), lose: () => undefined, skip: () => undefined });
  const [expiresAtMs] = await call(send, key.database, ['PEXPIRETIME', key.name]);
  const writer = new CollectionWriter(write, key, payload.type);
  for await (const part of inParts([rows])) await writer.add(part.rows);
  await writer.finishAt(Number(expiresAtMs) < 0 ? null : Number(expiresAtMs));
}
