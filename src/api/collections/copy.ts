/** Copies a collection from any source to any destination. */
import type { RedisKey, Send } from './commands.ts';
import { readPages, readParts, withTimesOf, type Source } from './read.ts';
import { CollectionWriter } from './write.ts';

/** Whether an earlier state of a hash has only fields whose time has passed by the Unix time `nowMs`. A copy of it would delete its destination. */
export async function hasExpiredWhole(source: Source, nowMs: number): Promise<boolean> {
  if (source.type !== 'hash') return false;
  for await (const page of readPages(source))
    if ((await withTimesOf(source, page)).some(([, , atMs = Infinity]) => Number(atMs) > nowMs)) return false;
  return true;
}

interface Destination extends RedisKey {
  readonly write: Send;
  readonly replaces: boolean;
  /** Called right before the last request. */
  readonly ttlMs: () => number | null;
  /** Leaves out the expiry times of a hash's fields. */
  readonly persistsFields?: boolean;
}

/** Resolves with false if the source no longer exists, or the destination exists and is not to be replaced. */
export async function copyCollection(source: Source, to: Destination): Promise<boolean> {
  const writer = new CollectionWriter(to.write, to, source.type);
  let isReadingMore = false;
  try {
    for await (const { rows: read, hasMore } of readParts(source)) {
      const rows = to.persistsFields === true ? read.map((row) => row.slice(0, 2)) : read;
      isReadingMore = false;
      if (!hasMore) return await writer.finishWith(rows, to.ttlMs, to.replaces);
      await writer.add(rows);
      isReadingMore = true;
    }
  } finally {
    // The writer handles its own failures.
    if (isReadingMore) await writer.discard();
  }
  return false;
}

/** Copies the rows to the writer's temporary key, which the caller must finish or discard. Resolves with false if the source no longer exists. */
export async function stageCollection(source: Source, writer: CollectionWriter): Promise<boolean> {
  for await (const { rows, hasMore } of readParts(source)) {
    await writer.add(rows);
    if (!hasMore) return true;
  }
  return false;
}
