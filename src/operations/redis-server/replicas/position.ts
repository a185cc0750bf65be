/**
 * Decides whether a replica's Redis files have changes that the primary's files lack, as after a failover by Sentinel.
 *
 * A snapshot has the id of its replication history and its offset in it. A replica at or before the primary's offset has nothing new. A
 * larger offset proves nothing, because PINGs and the messages of Sentinels count too, and neither does the new id of a promoted replica.
 * An append-only file has no id, so only the time of its last write shows that it is older. In all other cases, the keys are compared.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { DATABASES_MAX } from '../../../api/collections/commands.ts';
import { ageText } from '../../../base/age-text.ts';
import { counted } from '../../../base/counted.ts';
import { KvraftError } from '../../../common/errors.ts';
import { silentReporter } from '../../../common/reporter.ts';
import { DatabaseMap } from '../../../migration/database-map.ts';
import { DataFile } from '../../../migration/load/data-file.ts';
import { selectFiles } from '../../../migration/load/select-files.ts';
import type { FileNames } from '../settings.ts';
import { DigestBuilder, lastingSums, type Digest } from './content-digest.ts';

export interface Position {
  /** The time at which a snapshot was taken, or of the last write to an append-only file. */
  readonly writtenMs: number;
  readonly history: { readonly id: string; readonly offset: number } | null;
  /** Without it, all keys of a replica count as different. */
  readonly digest?: Digest;
}

export interface ReplicaFiles {
  readonly file: string | null;
  readonly directory: string;
  readonly names: FileNames;
}

/**
 * Reads only headers and metadata. `file` is the result of `fileToLoad`, and `digest` is from a `DigestBuilder` that has received the
 * items of its load.
 */
export async function positionOf(
  file: string | null,
  directory: string,
  names: FileNames,
  digest?: Digest,
): Promise<Position | null> {
  if (file === null) return null;
  const snapshot = join(directory, names.snapshot);
  const position = file === snapshot ? await snapshotPosition(file) : await logPosition(file, snapshot);
  return { ...position, ...(digest !== undefined && { digest }) };
}

async function snapshotPosition(path: string): Promise<Position> {
  await using file = await DataFile.open({ path, name: path });
  const [fields, savedMs] = [await file.metadata(), await file.savedMs()];
  const [id, offset] = [fields.get('repl-id'), Number(fields.get('repl-offset'))];
  return {
    // The snapshot's own time survives a copy, but has no fraction of a second.
    writtenMs:
      savedMs === null ? file.modifiedMs : Math.min(Math.max(savedMs, file.modifiedMs), savedMs + 999),
    history: id !== undefined && Number.isSafeInteger(offset) ? { id, offset } : null,
  };
}

/** A snapshot from after the last write, as from a shutdown, has the history that the append-only file lacks. */
async function logPosition(path: string, snapshot: string): Promise<Position> {
  let writtenMs = 0;
  for (const part of await partsOf(path)) {
    await using file = await DataFile.open({ path: part, name: part });
    const partMs = part.endsWith('.base.rdb') ? (await snapshotPosition(part)).writtenMs : file.modifiedMs;
    if (file.size > 0) writtenMs = Math.max(writtenMs, partMs);
  }
  const saved = existsSync(snapshot) ? await snapshotPosition(snapshot) : null;
  return { writtenMs, history: saved !== null && saved.writtenMs >= writtenMs ? saved.history : null };
}

async function partsOf(path: string): Promise<string[]> {
  const { files } = await selectFiles({ path, name: path }, silentReporter);
  return files.map((file) => file.path);
}

/**
 * Returns null if the replica's files have nothing that the loaded files lack, and otherwise the reason as a clause about them ("they
 * have ..."). It can read the files in full, and replays an append-only file in the directory for temporary files.
 */
export async function laterChanges(replica: ReplicaFiles, loaded: Position | null): Promise<string | null> {
  const { file, directory, names } = replica;
  try {
    const own = await positionOf(file, directory, names);
    if (file === null || own === null) return null;
    const reason = suspicion(own, loaded);
    if (reason === null) return null;
    const digest = await digestOf(file, loaded?.digest?.startMs ?? Date.now());
    const nowMs = Date.now();
    const sums = lastingSums(digest, nowMs);
    const isSame = loaded?.digest !== undefined && String(sums) === String(lastingSums(loaded.digest, nowMs));
    return isSame || isEmpty(sums) ? null : reason;
  } catch (error) {
    if (!(error instanceof KvraftError && error.code === 'INVALID_ARGUMENT')) throw error;
    return `they cannot be compared with the primary's (${error.message})`;
  }
}

const isEmpty = (sums: readonly number[]): boolean => sums.every((sum) => sum === 0);

/** Returns null if the positions show that the replica is not ahead, and otherwise what to report if its keys differ. */
function suspicion(own: Position, loaded: Position | null): string | null {
  if (loaded === null) return 'they have keys, and the primary had no files';
  if (own.history !== null && loaded.history !== null) {
    if (own.history.id !== loaded.history.id)
      return 'they have other keys and another replication id, as after a failover';
    const ahead = own.history.offset - loaded.history.offset;
    return ahead > 0
      ? `they have other keys, and their replication offset is ${counted(ahead, 'byte')} ahead`
      : null;
  }
  // A primary that has lost its volume has newer files than its replicas.
  if (loaded.digest !== undefined && isEmpty(loaded.digest.sums))
    return "they have keys, and the primary's files had none";
  const laterMs = own.writtenMs - loaded.writtenMs;
  if (laterMs < 0) return null;
  return `they have other keys, and were written ${ageText(laterMs)} after the primary's`;
}

/** Reads the keys as a load does. */
export async function digestOf(path: string, startMs: number): Promise<Digest> {
  const { openKeys } = await import('../../../migration/load/key-source.ts');
  const builder = new DigestBuilder(startMs);
  const files: DataFile[] = [];
  try {
    for (const part of await partsOf(path)) files.push(await DataFile.open({ path: part, name: part }));
    await using keys = await openKeys(files, {
      nowMs: startMs,
      destination: { map: new DatabaseMap(), count: DATABASES_MAX },
      signal: new AbortController().signal,
      reporter: silentReporter,
    });
    for await (const items of keys.items()) builder.add(items);
    return builder.digest;
  } finally {
    for (const file of files) await file[Symbol.asyncDispose]();
  }
}
