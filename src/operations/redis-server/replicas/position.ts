/**
 * Decides whether a replica's Redis files can have changes that the primary's files lack, as after a failover by Sentinel.
 *
 * Any difference counts, unless the replica has no keys, or its place in the replication history proves that it only lags behind. A
 * snapshot has the id of that history and its offset in it. A larger offset proves nothing, because PINGs and the messages of Sentinels
 * count too, and neither does the new id of a promoted replica. In these cases, the keys are compared. The dates of files are never used.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { DATABASES_MAX } from '../../../api/collections/commands.ts';
import { counted } from '../../../base/counted.ts';
import { hasCode, messageOf } from '../../../common/errors.ts';
import { silentReporter } from '../../../common/reporter.ts';
import { DatabaseMap } from '../../../migration/database-map.ts';
import { DataFile } from '../../../migration/load/data-file.ts';
import { selectFiles } from '../../../migration/load/select-files.ts';
import type { FileNames } from '../settings.ts';
import { DigestBuilder, hasSameKeys, isEmpty, type Digest } from './content-digest.ts';

interface History {
  readonly id: string;
  readonly offset: number;
}

export interface Position {
  /** Release 6 takes an earlier time for a proof that a replica has nothing new. It is 0 since then, so that it compares the keys. */
  readonly writtenMs: number;
  readonly history: History | null;
  /** Whether the files can be from Redis 6, whose replicas compute their own expiry times. Absent before release 7. */
  readonly hasOwnTimes?: boolean;
  /** Without it, all keys of a replica count as different. */
  readonly digest?: Digest;
}

export interface ReplicaFiles {
  readonly file: string | null;
  readonly directory: string;
  readonly names: FileNames;
}

/**
 * `file` is the result of `fileToLoad`, and `digest` is from a `DigestBuilder` that has received the items of its load. This reads only
 * headers, and the snapshot beside an append-only file if that Redis has had replicas.
 */
export async function positionOf(
  file: string | null,
  directory: string,
  names: FileNames,
  digest?: Digest,
): Promise<Position | null> {
  if (file === null) return null;
  const snapshot = join(directory, names.snapshot);
  const history = file === snapshot ? await historyOf(file) : await historyBeside(snapshot, digest);
  const hasOwnTimes = !file.endsWith('.manifest') && (await canBeFromRedis6(file));
  return { writtenMs: 0, history, hasOwnTimes, ...(digest !== undefined && { digest }) };
}

async function metadataOf(path: string): Promise<Map<string, string>> {
  await using file = await DataFile.open({ path, name: path });
  return await file.metadata();
}

/** A single file of commands has no version. */
const canBeFromRedis6 = async (path: string): Promise<boolean> =>
  parseInt((await metadataOf(path)).get('redis-ver') ?? '6', 10) <= 6;

async function historyOf(snapshot: string): Promise<History | null> {
  const fields = await metadataOf(snapshot);
  const [id, offset] = [fields.get('repl-id'), Number(fields.get('repl-offset'))];
  return id !== undefined && Number.isSafeInteger(offset) ? { id, offset } : null;
}

/** An append-only file has no history. That of a snapshot with the same keys, as from a shutdown, applies to it. */
async function historyBeside(snapshot: string, digest: Digest | undefined): Promise<History | null> {
  const history = existsSync(snapshot) ? await historyOf(snapshot) : null;
  if (history === null || digest === undefined) return null;
  try {
    const saved = await digestOf(snapshot, digest.startMs);
    return hasSameKeys(saved, digest, Date.now(), await canBeFromRedis6(snapshot)) ? history : null;
  } catch (error) {
    // Redis does not read this snapshot, so damage in it must not prevent a start.
    if (hasCode(error, 'INVALID_ARGUMENT')) return null;
    throw error;
  }
}

/**
 * Returns null if the replica's files have nothing that the loaded files lack, and otherwise the reason as a clause about them ("they
 * have ..."). It can read the files in full, and replays an append-only file in the directory for temporary files.
 */
export async function laterChanges(replica: ReplicaFiles, loaded: Position | null): Promise<string | null> {
  const { file, directory, names } = replica;
  if (file === null) return null;
  try {
    if (isBehind(await positionOf(file, directory, names), loaded)) return null;
    // As of the primary's load, equal files have equal digests, whatever has expired since.
    const digest = await digestOf(file, loaded?.digest?.startMs ?? Date.now());
    if (isEmpty(digest, Date.now())) return null;
    if (loaded === null) return 'they have keys, and the primary had no files';
    const own = (await positionOf(file, directory, names, digest)) as Position;
    const allowsDrift = own.hasOwnTimes === true && loaded.hasOwnTimes === true;
    const isSame = loaded.digest !== undefined && hasSameKeys(digest, loaded.digest, Date.now(), allowsDrift);
    return isSame || isBehind(own, loaded) ? null : differenceOf(own, loaded);
  } catch (error) {
    if (!hasCode(error, 'INVALID_ARGUMENT')) throw error;
    return `they cannot be compared with the primary's (${messageOf(error)})`;
  }
}

function isBehind(own: Position | null, loaded: Position | null): boolean {
  const [mine, other] = [own?.history ?? null, loaded?.history ?? null];
  return mine !== null && mine.id === other?.id && mine.offset <= other.offset;
}

function differenceOf({ history }: Position, loaded: Position): string {
  if (loaded.digest !== undefined && isEmpty(loaded.digest, 0))
    return "they have keys, and the primary's files had none";
  const what =
    loaded.digest?.buckets === undefined
      ? 'they have other keys, or TTLs that the version of the first load has not recorded'
      : 'they have other keys or TTLs';
  if (history === null || loaded.history === null)
    return `${what}, and no replication offset shows that they only lag behind`;
  return history.id === loaded.history.id
    ? `${what}, and their replication offset is ${counted(history.offset - loaded.history.offset, 'byte')} ahead`
    : `${what}, and another replication id, as after a failover or a restart of Redis`;
}

/** Reads the keys as a load at `startMs` does. */
export async function digestOf(path: string, startMs: number): Promise<Digest> {
  const { checkKeys } = await import('../../../migration/load/key-source.ts');
  await using resources = new AsyncDisposableStack();
  const parts = await selectFiles({ path, name: path }, silentReporter);
  const files: DataFile[] = [];
  for (const part of parts.files) files.push(resources.use(await DataFile.open(part)));
  let builder = new DigestBuilder(startMs);
  const setup = {
    nowMs: startMs,
    destination: { map: new DatabaseMap(), count: DATABASES_MAX },
    signal: new AbortController().signal,
    reporter: silentReporter,
    skipUnsupported: true,
    newSummary: () => (builder = new DigestBuilder(startMs)),
  };
  await checkKeys(files, setup, resources);
  return builder.digest;
}
