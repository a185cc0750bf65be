/** `kvraft export --format rdb`: converts the Redis keys of a backup, so that the file is one consistent state. */
import { VERSION } from '../../api/redis/rdb/format.ts';
import { REDIS_PREFIX } from '../../api/redis/request.ts';
import { atSomeServer, preferredServers, type Connector } from '../../backup/servers.ts';
import type { Chunks } from '../../backup/storage/storage.ts';
import { takeBackup } from '../../backup/take.ts';
import type { FileTarget } from '../../backup/target.ts';
import type { SettingChanges } from '../../api/settings.ts';
import type { Client } from '../../client/index.ts';
import { KvraftError } from '../../common/errors.ts';
import type { Progress, Reporter } from '../../common/reporter.ts';
import type { Library } from '../../state/redis/libraries.ts';
import {
  listpackFormOf,
  RdbEncoder,
  versionNeededBy,
  readerOf,
  versionToWrite,
  warningForVersion,
  type RdbFormat,
} from '../../state/redis/rdb-encoder.ts';
import { SavedState } from '../saved-state.ts';
import { savedValues } from './saved-parts.ts';

export interface RdbExportOptions extends RdbFormat {
  readonly stale?: true;
}

export interface RdbExport {
  readonly client: Client;
  readonly connector: Connector;
  readonly signal: AbortSignal;
  readonly reporter: Reporter;
  /** A byte string. */
  readonly prefix: string;
  readonly options: RdbExportOptions;
}

interface Run extends RdbExport {
  readonly state: SavedState;
}

interface Contents {
  readonly keys: number;
  readonly version: number;
}

interface Surveyed extends Contents {
  readonly libraries: readonly Library[];
}

export async function exportRdb(
  target: FileTarget,
  request: RdbExport,
): Promise<Contents & { readonly location: string }> {
  const { prefix, reporter } = request;
  await using state = await SavedState.create(prefix);
  const run = { ...request, state };
  await withProgress('reading', reporter, (progress) => download(run, progress));
  const { keys, version: needed, libraries, readerVersion } = await survey(run);
  // A chosen version suggests another reader than that of the setting.
  const { rdbVersion = readerVersion, rdbListpacks } = request.options;
  const implied = Number(rdbVersion) === readerVersion ? listpackFormOf(readerVersion) : undefined;
  const options = { ...request.options, readerVersion, rdbListpacks: rdbListpacks ?? implied };
  const version = versionToWrite(needed, options);
  const location = await withProgress('exporting', reporter, (progress) =>
    target.write(chunksOf({ ...run, options }, { keys, version, libraries }, progress)),
  );
  const warning = warningForVersion(version, needed, options, libraries.length);
  if (warning !== null) reporter.warn(warning);
  return { keys, version, location };
}

function withProgress<T>(
  what: string,
  reporter: Reporter,
  work: (progress: Progress) => Promise<T>,
): Promise<T> {
  const progress = reporter.progress(what, 'keys');
  return work(progress).finally(() => progress.end());
}

async function download(
  { client, connector, signal, state, options }: Run,
  progress: Progress,
): Promise<void> {
  const stale = options.stale === true;
  const target: FileTarget = { canRestart: true, write: (chunks) => state.save(chunks).then(() => '') };
  const onProgress = (keys: number, total: number): void => progress.update(keys, total);
  const servers = stale ? [] : await preferredServers(client, signal);
  await atSomeServer(servers, (server) => takeBackup(server, target, { stale, signal, onProgress }), {
    client,
    connector,
    signal,
    target,
  });
}

/** The version is at the start of the file, so finding the oldest one that loses nothing takes a pass of its own. */
async function survey({ state, prefix, signal }: Run): Promise<Surveyed & Pick<RdbFormat, 'readerVersion'>> {
  let keys = 0;
  // The settings can follow the values, so this finds the versions for both the newest and the oldest reader.
  let [version, oldest]: [number, number] = [VERSION.streams, VERSION.streams];
  const libraries: Library[] = [];
  // Libraries belong to no database, so only an export of all Redis keys has them.
  const onLibrary = REDIS_PREFIX.startsWith(prefix)
    ? (library: Library) => void libraries.push(library)
    : undefined;
  let readerVersion: number | undefined;
  const onSettings = ({ redisRdbVersion }: SettingChanges): void =>
    void (readerVersion = readerOf(redisRdbVersion ?? 0));
  for await (const values of savedValues(await state.open(), prefix, onLibrary, onSettings)) {
    stopIfAborted(signal);
    for (const value of values) {
      keys++;
      version = Math.max(version, versionNeededBy(value));
      if (oldest < version) oldest = Math.max(oldest, versionNeededBy(value, VERSION.streams));
    }
  }
  version = Math.min(version, Math.max(oldest, readerVersion ?? version));
  return {
    keys,
    version: libraries.length > 0 ? Math.max(version, VERSION.functions) : version,
    libraries,
    readerVersion,
  };
}

async function* chunksOf(
  { state, prefix, signal, options }: Run,
  { keys, version, libraries }: Surveyed,
  progress: Progress,
): Chunks {
  const encoder = new RdbEncoder(version, Date.now(), options.rdbListpacks);
  yield* encoder.addLibraries(libraries);
  let done = 0;
  for await (const values of savedValues(await state.open(), prefix)) {
    for (const value of values) {
      for (const chunk of encoder.add(value)) {
        stopIfAborted(signal);
        yield chunk;
      }
      done++;
    }
    progress.update(done, keys);
  }
  yield encoder.end();
}

function stopIfAborted(signal: AbortSignal): void {
  if (signal.aborted) throw new KvraftError('ABORTED', 'the export was interrupted');
}
