import type { Command } from 'commander';
import { KvraftError } from '../../base/errors.ts';
import type { Client, Moment, StoredValue, Entry, Range, KeyEntry } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { REDIS_PREFIX } from '../../api/redis/request.ts';
import { reportError } from '../errors.ts';
import { exitCodes } from '../exit-codes.ts';
import { atOption, jsonOption } from './arguments.ts';
import { wrongType } from './collections.ts';
import { isHidden } from '../../base/own-keys.ts';
import { writeVersion } from './output.ts';
import type { ClientSession } from './session.ts';

/** The maximum number of writes in flight. */
const WRITES_MAX = 100;
/** The maximum number of keys listed in an error message. */
const NAMED_MAX = 3;

interface UndoOptions {
  readonly prefix?: string;
  readonly to?: Moment;
  readonly json?: true;
}

export function registerUndo(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('undo'))
    .summary('revert a change')
    .description('revert the last change to a key with a new write; fails if the key is changed concurrently')
    .argument('[key]')
    .option('--prefix <prefix>', 'revert all keys with this prefix; requires --to')
    .addOption(atOption('--to'))
    .addOption(jsonOption())
    .action((key: string | undefined, { prefix, to, json }: UndoOptions, command: Command) =>
      session.run(command, async (client, signal) => {
        if (key !== undefined && prefix === undefined)
          return undoKey(session, client, { key, to, json, signal });
        if (key !== undefined || prefix === undefined || to === undefined)
          throw new KvraftError('INVALID_ARGUMENT', 'specify either a key, or both --prefix and --to');
        const undone = await undoPrefix(client, prefix, to, signal);
        const { restored, deleted, version } = undone;
        const text = `OK ${restored} brought back, ${deleted} deleted; before that was version ${version}`;
        return session.write(`${json ? JSON.stringify(undone) : text}\n`);
      }),
    );
}

interface KeyToUndo {
  readonly key: string;
  readonly to: Moment | undefined;
  readonly json: true | undefined;
  readonly signal: AbortSignal;
}

async function undoKey(
  session: ClientSession,
  client: Client,
  { key, to, json, signal }: KeyToUndo,
): Promise<number | void> {
  const now = await client.get(key, { signal });
  const before =
    to === undefined
      ? (await client.history(key, { signal, limit: 1 }))[0]?.previous
      : await client.get(key, { signal, at: to });
  if (before === undefined) {
    // Unlike a compacted version, this is a negative result.
    reportError(
      new KvraftError('COMPACTED', `the history contains no change to ${JSON.stringify(key)}`),
      json === true,
    );
    return exitCodes.failed;
  }
  checkRevertible(key, before, now);
  const written = await revertKey(client, key, before, now, signal);
  if (written === null) return session.write(json ? '{"deleted":true}\n' : 'OK deleted\n');
  return writeVersion(session, written, json);
}

/** The history has no elements, so an undo can neither bring a collection back nor be undone after removing one. */
function checkRevertible(key: string, before: StoredValue | null, now: KeyEntry | null): void {
  if (before?.collection !== undefined) {
    const message = `${JSON.stringify(key)} was a Redis ${before.collection}, and the history does not keep its elements: nothing was changed; use kvraft restore --prefix`;
    throw new KvraftError('WRONG_TYPE', message);
  }
  if (now?.collection !== undefined)
    throw wrongType(
      key,
      now.collection,
      'its elements could not be brought back, so nothing was changed; delete it first',
    );
}

interface Undone {
  readonly restored: number;
  readonly deleted: number;
  /** The store's version before the undo, which can be used to revert the undo. */
  readonly version: number;
}

/**
 * Reverts all keys with a prefix to their values at an earlier point, and deletes keys that did not exist
 * then. Keys that change concurrently are skipped, and cause a `VERSION_MISMATCH` at the end.
 */
async function undoPrefix(client: Client, prefix: string, at: Moment, signal: AbortSignal): Promise<Undone> {
  if (prefix.startsWith(REDIS_PREFIX) || REDIS_PREFIX.startsWith(prefix)) {
    const range = { prefix: prefix.length > REDIS_PREFIX.length ? prefix : REDIS_PREFIX, signal };
    for await (const [before, now] of pairs(client.range({ ...range, at }), client.range(range)))
      if (before?.version !== now?.version) checkRevertible(((before ?? now) as Entry).key, before, now);
  }
  const present = client.range({ prefix, signal });
  const version = await present.version;
  const counts = { restored: 0, deleted: 0 };
  const conflicts: string[] = [];
  let writes: Promise<unknown>[] = [];
  for await (const [before, now] of pairs(client.range({ prefix, at, signal }), present)) {
    const key = (before ?? now) as Entry;
    if (before?.version === now?.version || isHidden(key.key, prefix)) continue;
    // The check above has passed, so another client has changed this key since.
    if ((before?.collection ?? now?.collection) !== undefined) {
      conflicts.push(JSON.stringify(key.key));
      continue;
    }
    const noted = revertKey(client, key.keyBytes, before, now, signal).then(
      (written) => counts[written === null ? 'deleted' : 'restored']++,
      (error: unknown) => {
        if (!isConflict(error)) throw error;
        conflicts.push(JSON.stringify(key.key));
      },
    );
    if (writes.push(noted) < WRITES_MAX) continue;
    await Promise.all(writes);
    writes = [];
  }
  await Promise.all(writes);
  if (conflicts.length === 0) return { ...counts, version };
  const names = `${conflicts.slice(0, NAMED_MAX).join(', ')}${conflicts.length > NAMED_MAX ? ', …' : ''}`;
  const message = `another client changed ${conflicts.length} of the keys during the undo, so these were not reverted: ${names}`;
  throw new KvraftError('VERSION_MISMATCH', message);
}

const isConflict = (error: unknown): boolean =>
  error instanceof KvraftError && ['VERSION_MISMATCH', 'EXISTS', 'NOT_FOUND'].includes(error.code);

/** Merges two ranges in key order, pairing the entries that have the same key. */
async function* pairs(
  before: Range,
  now: Range,
): AsyncGenerator<[before: Entry | null, now: Entry | null], void> {
  const [left, right] = [before[Symbol.asyncIterator](), now[Symbol.asyncIterator]()];
  const next = async (entries: AsyncIterator<Entry>): Promise<Entry | null> => {
    const { done, value } = await entries.next();
    return done === true ? null : value;
  };
  let [a, b] = await Promise.all([next(left), next(right)]);
  while (a !== null || b !== null) {
    const order = a === null ? 1 : b === null ? -1 : Buffer.compare(a.keyBytes, b.keyBytes);
    yield [order <= 0 ? a : null, order >= 0 ? b : null];
    if (order <= 0) a = await next(left);
    if (order >= 0) b = await next(right);
  }
}

/**
 * Restores a key to an earlier value, or deletes it if `before` is null. Fails if the key has changed since
 * `now` was read. Resolves with the new version, or with null if the key was deleted.
 */
async function revertKey(
  client: Client,
  key: string | Uint8Array,
  before: StoredValue | null,
  now: KeyEntry | null,
  signal: AbortSignal,
): Promise<{ readonly version: number } | null> {
  if (before === null) {
    if (now !== null) await client.delete(key, { signal, ifVersion: now.version });
    return null;
  }
  const condition = now === null ? ({ ifAbsent: true } as const) : { ifVersion: now.version };
  return KvClient.bringingBack(client).put(key, before.value, { signal, flags: before.flags, ...condition });
}
