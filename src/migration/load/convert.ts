/** Converts the files of Redis to a backup, which a restore then sends like any other. */
import { createHash } from 'node:crypto';
import { appendFileSync, closeSync, read } from 'node:fs';
import { promisify } from 'node:util';
import { DEFAULT_DATABASES } from '../../api/collections/commands.ts';
import { MARGIN } from '../../api/version-margin.ts';
import type { Conversion, ConvertedBackup } from '../../backup/source.ts';
import type { Chunks } from '../../backup/storage/storage.ts';
import { KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { openTemporaryFile, temporaryWriteError } from '../../common/own-directories.ts';
import { programVersion } from '../../common/program-version.ts';
import type { Reporter } from '../../common/reporter.ts';
import type { SourceFile } from '../../common/source-file.ts';
import { withUncompressed } from './uncompressed.ts';
import { decodeBlock, encodeBlock, RESERVED_KEY, type BackupEntry } from '../../state/backup/backup-block.ts';
import { StateBackup } from '../../state/backup/backup.ts';
import type { BackupHead } from '../../state/backup/format.ts';
import { BackupWriter } from '../../state/backup/writer.ts';
import { namespaces } from '../../state/format/namespaces.ts';
import type { TemporaryRedis } from '../aof/replay.ts';
import { findAppendOnly, findSnapshot } from './data-directory.ts';
import { redisFormatOf } from './recognize.ts';

const CHUNK_BYTES = 1024 * 1024;

/** Keys, their pages and function libraries. The settings of the temporary state must not reach the cluster. */
const DATA: readonly string[] = [namespaces.record, namespaces.page, namespaces.redis];

export interface ConvertOptions {
  readonly skipUnsupported?: true;
  readonly allowTruncated?: true;
  readonly reporter: Reporter;
  readonly signal: AbortSignal;
}

/** Resolves with null if the file or directory is not Redis's. It rejects if that is damaged. */
export async function convertRedisFiles(
  source: SourceFile,
  begin: () => Conversion,
  options: ConvertOptions,
): Promise<ConvertedBackup | null> {
  if ((await redisFormatOf(source.path)) === 'directory') {
    const hasFiles = (findSnapshot(source.path) ?? findAppendOnly(source.path)) !== null;
    return hasFiles ? convert(source, begin(), options) : null;
  }
  return withUncompressed(source, options.signal, async (file) =>
    (await redisFormatOf(file.path)) === null ? null : convert(file, begin(), options),
  );
}

async function convert(
  { path, name }: SourceFile,
  { nowMs, version }: Conversion,
  { skipUnsupported, allowTruncated, reporter, signal }: ConvertOptions,
): Promise<ConvertedBackup> {
  const module: { readonly TemporaryRedis?: typeof TemporaryRedis } = await import('../aof/replay.ts');
  if (module.TemporaryRedis === undefined)
    throw new KvraftError(
      'INVALID_CONFIG',
      "restoring Redis's files needs the kvraft package, instead of kvraft-client",
    );
  const { loadDirectly } = await import('./load-redis-data.ts');
  // No key gets a version that a client may remember for another value.
  await using redis = new module.TemporaryRedis(signal, nowMs, version + MARGIN);
  await loadDirectly(redis, path, {
    ...{ name, nowMs, signal, reporter },
    skipUnsupported: skipUnsupported === true,
    refusesTruncated: allowTruncated !== true,
  });
  await redis.end();
  // Unlike the temporary state, this file takes little space and no memory while the servers need them.
  const file = openTemporaryFile();
  try {
    const head = await writeBlocks(redis, file, nowMs);
    return { read: () => chunksOf(head, file), [Symbol.dispose]: () => closeSync(file) };
  } catch (error) {
    closeSync(file);
    throw temporaryWriteError(error);
  }
}

/** Writes all but the head, which it returns. Its id is a digest, so a restore resumes only if another conversion has led to the same blocks. */
async function writeBlocks(redis: TemporaryRedis, file: number, nowMs: number): Promise<BackupHead> {
  const held = await redis.hold();
  try {
    const backup = new StateBackup(held, redis.stampMs);
    const { keys: _keys, ...facts } = backup.facts;
    const head = { clusterId: '', takenAt: new Date(nowMs).toISOString(), ...facts, program: programVersion };
    const digest = createHash('sha256').update(JSON.stringify(head));
    const writer = new BackupWriter(async (bytes) => appendFileSync(file, bytes));
    const add = (entries: readonly BackupEntry[]): Promise<void> => {
      const block = encodeBlock(entries);
      digest.update(block);
      return writer.add(block);
    };
    writer.skipHead();
    const { neededDatabases } = redis;
    if (neededDatabases > DEFAULT_DATABASES)
      await add([[RESERVED_KEY, Buffer.from(String(neededDatabases))]]);
    for (let block; (block = backup.next(limits.snapshotChunkBytes)) !== null; await redis.keepPace())
      await add((decodeBlock(block) ?? []).filter(([key]) => DATA.includes(key.charAt(0))));
    await writer.finish();
    return { id: digest.digest('hex').slice(0, 32), ...head };
  } finally {
    held.close();
  }
}

async function* chunksOf(head: BackupHead, file: number): Chunks {
  const start: Uint8Array[] = [];
  await new BackupWriter(async (bytes) => void start.push(bytes)).begin(head);
  yield* start;
  for (let position = 0; ;) {
    const { bytesRead, buffer } = await promisify(read)(
      file,
      Buffer.allocUnsafe(CHUNK_BYTES),
      0,
      CHUNK_BYTES,
      position,
    );
    if (bytesRead === 0) return;
    position += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
}
