/** `kvraft export --format rdb`: converts the Redis keys of a backup, so that the file is one consistent state. */
import type { Command } from 'commander';
import { RdbWriter } from '../../api/redis/rdb/file-writer.ts';
import { VERSION } from '../../api/redis/rdb/format.ts';
import { dependsOnForm, type ListpackForm } from '../../api/redis/rdb/packed.ts';
import { DATABASE_PREFIXES } from '../../api/redis/request.ts';
import { decodeUtf8, encodeUtf8 } from '../../base/byte-strings.ts';
import { counted } from '../../base/counted.ts';
import type { Client } from '../../client/index.ts';
import { KvraftError } from '../../common/errors.ts';
import { noProgress, type Progress } from '../../common/reporter.ts';
import { outlineOf } from '../../state/redis/value-rows.ts';
import { connectorOf } from '../backup/connector.ts';
import { warnOfImport } from '../backup/import-warning.ts';
import { atSomeServer, preferredServers } from '../../backup/servers.ts';
import { isDirectory } from '../../backup/storage/location.ts';
import type { Chunks } from '../../backup/storage/storage.ts';
import { takeBackup } from '../../backup/take.ts';
import { targetOf, type BackupTarget } from '../../backup/target.ts';
import { createProgress } from '../client/progress.ts';
import type { ClientSession } from '../client/session.ts';
import { SavedState } from '../import/saved-state.ts';
import { savedParts, savedValues, type SavedPart } from './saved-parts.ts';

export interface RdbExportOptions {
  readonly prefix?: string;
  readonly rdbVersion?: string;
  readonly rdbListpacks?: ListpackForm;
  readonly resume?: true;
  readonly quiet?: true;
  readonly stale?: true;
}

const OLDEST_REDIS: Readonly<Record<number, string>> = {
  [VERSION.streams]: '5.0',
  [VERSION.streamCounters]: '7.0',
  [VERSION.activeTimes]: '7.2',
};

interface Run {
  readonly client: Client;
  readonly command: Command;
  readonly signal: AbortSignal;
  readonly state: SavedState;
  /** A byte string. */
  readonly prefix: string;
  readonly options: RdbExportOptions;
}

interface Contents {
  readonly keys: number;
  readonly version: number;
}

export function exportRdb(
  session: ClientSession,
  command: Command,
  file: string,
  options: RdbExportOptions,
): Promise<void> {
  const prefix = encodeUtf8(options.prefix ?? '');
  const fault = faultOf(file, prefix, options);
  if (fault !== null) throw new KvraftError('INVALID_ARGUMENT', fault);
  return session.run(command, async (client, signal) => {
    const target = await targetOf(file, null, session, signal);
    await using state = await SavedState.create(prefix);
    const run = { client, command, signal, state, prefix, options };
    if (!options.stale) await warnOfImport(client, command, signal);
    await withProgress('reading', options, (progress) => download(run, progress));
    const { keys, version: needed } = await survey(run);
    const version = Number(options.rdbVersion ?? needed);
    const location = await withProgress('exporting', options, (progress) =>
      target.write(chunksOf(run, { keys, version }, progress), {
        takenAtMs: Date.now(),
        isEmpty: keys === 0,
      }),
    );
    if (version < needed) {
      const lost = version < VERSION.streamCounters ? 'the counters of streams and groups, and ' : '';
      console.error(
        `kvraft: warning: RDB version ${version} lacks ${lost}the time at which each consumer was last active`,
      );
    }
    const format = `RDB version ${version}, introduced by Redis ${OLDEST_REDIS[version]}`;
    if (!options.quiet)
      console.error(
        `exported ${counted(keys, 'Redis key')}${file === '-' ? '' : ` to ${location}`} (${format})`,
      );
  });
}

function faultOf(file: string, prefix: string, { resume }: RdbExportOptions): string | null {
  if (resume) return '--resume does not apply to --format rdb, which writes one consistent state';
  if (file === '-' && process.stdout.isTTY)
    return 'an RDB file is binary: specify a file, or redirect standard output';
  if (file.endsWith('/') || isDirectory(file))
    return `${file} is a directory: add a file name, such as dump.rdb`;
  const canMatch = DATABASE_PREFIXES.some((own) => own.startsWith(prefix) || prefix.startsWith(own));
  return canMatch
    ? null
    : 'an RDB file holds only Redis keys, so --prefix must start with a database, such as redis/0/';
}

function withProgress<T>(
  what: string,
  { quiet }: RdbExportOptions,
  work: (progress: Progress) => Promise<T>,
): Promise<T> {
  const progress = quiet ? noProgress : createProgress(what, 'keys');
  return work(progress).finally(() => progress.end());
}

async function download({ client, command, signal, state, options }: Run, progress: Progress): Promise<void> {
  const stale = options.stale === true;
  const target: BackupTarget = { canRestart: true, write: (chunks) => state.save(chunks).then(() => '') };
  const onProgress = (keys: number, total: number): void => progress.update(keys, total);
  const servers = stale ? [] : await preferredServers(client, signal);
  await atSomeServer(servers, (server) => takeBackup(server, target, { stale, signal, onProgress }), {
    client,
    connector: connectorOf(command),
    signal,
    target,
  });
}

/** The version is at the start of the file, so finding the oldest one that loses nothing takes a pass of its own. */
async function survey({ state, prefix, signal }: Run): Promise<Contents> {
  let keys = 0;
  let version: number = VERSION.streams;
  for await (const values of savedValues(await state.open(), prefix)) {
    stopIfAborted(signal);
    for (const { value } of values) {
      keys++;
      version = Math.max(version, outlineOf(value).version);
    }
  }
  return { keys, version };
}

async function* chunksOf(
  { state, prefix, signal, options }: Run,
  { keys, version }: Contents,
  progress: Progress,
): Chunks {
  const writer = new RdbWriter(version, Date.now(), options.rdbListpacks);
  let done = 0;
  for await (const parts of savedParts(await state.open(), prefix)) {
    stopIfAborted(signal);
    if (options.rdbListpacks === undefined) parts.forEach(requirePortable);
    yield writer.write(parts);
    progress.update((done += parts.filter(({ hasMore }) => !hasMore).length), keys);
  }
  yield writer.end();
}

/** A server that does not validate the file would load the wrong form, and fail only when it reads the entry. */
function requirePortable({ type, name, rows }: SavedPart): void {
  if (type !== 'stream' || !rows.some((row) => row.some(dependsOnForm))) return;
  throw new KvraftError(
    'INVALID_ARGUMENT',
    `versions of Redis encode an entry of the stream ${JSON.stringify(decodeUtf8(name))} differently: ` +
      'add --rdb-listpacks padded for Redis up to 7.2, or --rdb-listpacks compact for Redis 8.8, Valkey 9.1 and later; ' +
      'for another version, use the one that its redis-check-rdb accepts',
  );
}

function stopIfAborted(signal: AbortSignal): void {
  if (signal.aborted) throw new KvraftError('ABORTED', 'the export was interrupted');
}
