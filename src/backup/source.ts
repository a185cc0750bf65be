import { invalid, KvraftError } from '../common/errors.ts';
import { withSourceFile, type SourceFile } from '../common/source-file.ts';
import { Archive, type ReplayOptions } from './archive/archive.ts';
import { ownerOf, type ListedBackup } from './catalog.ts';
import { decrypted, loadIdentities } from './encryption.ts';
import type { Inventory } from './inventory.ts';
import { ambiguous } from './lineage.ts';
import { BackupFile } from './reader.ts';
import { isDirectory, isUrl, openLocation, openStorage } from './storage/location.ts';
import type { Chunks, Storage } from './storage/storage.ts';

/** A backup to read. */
export interface BackupSource {
  /** Its path or URL, for messages. */
  readonly name: string;
  /** Whether it was selected as the newest backup of a directory. */
  readonly isSelected: boolean;
  /** Whether it was converted from Redis's files. */
  readonly isConverted: boolean;
  /** The stored bytes that have been read since it was last opened, before decryption. */
  bytesRead(): number;
  /** Reads it from the start. Throws if another backup has replaced it since the first call. */
  open(): Promise<BackupFile>;
}

/** The inputs of a conversion, besides the files. */
export interface Conversion {
  /** The keys that have expired by this time are left out. */
  readonly nowMs: number;
  /** The last version of the cluster that gets the keys. */
  readonly version: number;
}

export interface ConvertedBackup extends Disposable {
  read(): Chunks;
}

export interface SourceOptions extends ReplayOptions {
  /** Called before the log of a continuous backup is replayed, which can take minutes. */
  readonly beforeReplay?: () => Promise<void>;
  readonly identity?: readonly string[] | undefined;
  readonly signal?: AbortSignal;
  /** Copies a pipe to a temporary file, still encrypted, so that it can be opened more than once. */
  readonly isRepeatable?: boolean;
  /** With `isRepeatable`: converts a local file, or a directory without backups. It returns null for anything but Redis's files. */
  readonly convert?: (source: SourceFile) => Promise<ConvertedBackup | null>;
}

/**
 * Calls `use` with a file, an object, the newest backup of a directory, or standard input for `-`. A state of a continuous backup
 * is presented as an ordinary backup.
 */
export async function withSource<T>(
  location: string,
  options: SourceOptions,
  use: (source: BackupSource) => Promise<T>,
): Promise<T> {
  const decrypter = await loadIdentities(options.identity);
  const isPointInTime = (options.to ?? options.fromCluster ?? options.skipEntry) !== undefined;
  const finished = new AbortController();
  const signal = AbortSignal.any([finished.signal, ...(options.signal ? [options.signal] : [])]);
  const useStream = (
    name: string,
    read: () => Chunks,
    { isSelected = false, isConverted = false } = {},
  ): Promise<T> => {
    let id: string | undefined;
    let bytesRead = 0;
    async function* counting(): Chunks {
      bytesRead = 0;
      for await (const chunk of read()) {
        bytesRead += chunk.length;
        yield chunk;
      }
    }
    const open = async (): Promise<BackupFile> => {
      const file = await BackupFile.open(decrypted(counting(), name, decrypter), name).catch(
        (error: unknown) => {
          // Some services return an empty object for a directory.
          const isAbsent =
            error instanceof KvraftError &&
            bytesRead === 0 &&
            ['NOT_FOUND', 'INVALID_ARGUMENT'].includes(error.code);
          if (isAbsent && !isSelected && isUrl(location))
            error.message += '; for the newest backup under a path, end it with a slash';
          throw error;
        },
      );
      id ??= file.head.id;
      if (file.head.id === id) return file;
      throw invalid(`${name} was replaced after it was verified`);
    };
    return use({ name, isSelected, isConverted, open, bytesRead: () => bytesRead });
  };
  const useConverted = async (file: SourceFile, otherwise: () => Promise<T>): Promise<T> => {
    using converted = (await options.convert?.(file)) ?? null;
    return await (converted === null
      ? otherwise()
      : useStream(file.name, () => converted.read(), { isConverted: true }));
  };
  const useDirectory = async (storage: Storage): Promise<T> => {
    const archive = await Archive.open(storage, decrypter, signal);
    const isReplay = (options.to ?? options.skipEntry) !== undefined;
    const { clusterId, newest } = isReplay
      ? {}
      : newestIn(archive.inventory, options.fromCluster, storage.prefix);
    // A continuous backup that cannot be restored must fail, instead of giving way to an older backup.
    const { end } =
      archive.inventory.timelines.findLast(
        (each) => each.clusterId.startsWith(clusterId ?? '') && each.end.version > 0,
      ) ?? {};
    if (newest !== undefined && (newest.claims[0]?.timeMs ?? newest.takenAtMs) > (end?.timeMs ?? -Infinity))
      return useStream(storage.prefix + newest.name, () => storage.read(newest.name), { isSelected: true });
    if (end === undefined && !isPointInTime) {
      const { backups, timelines } = archive.inventory;
      if (isUrl(location) || timelines.length > 0 || backups.some(({ isGenerated }) => isGenerated))
        throw withoutBackup(storage);
      return useConverted({ path: location, name: location }, () => Promise.reject(withoutBackup(storage)));
    }
    await options.beforeReplay?.();
    await using state = await archive.replay(options);
    return await useStream(state.name, () => state.backup(archive.highestVersion), { isSelected: true });
  };
  const useStored = async (path: string, label?: string): Promise<T> => {
    const { storage, name } = await openLocation(path, signal);
    return name === null
      ? useDirectory(storage)
      : useStream(label ?? storage.prefix + name, () => storage.read(name));
  };
  try {
    if (isPointInTime && !isUrl(location) && !isDirectory(location))
      throw invalid(
        `${options.skipEntry === undefined ? '--to and --from-cluster need' : '--skip-entry needs'} the directory of a continuous backup, and ${location} is not a directory`,
      );
    if (isPointInTime) return await useDirectory(await openStorage(location, signal));
    if (options.isRepeatable && !isUrl(location) && !isDirectory(location))
      return await withSourceFile(location, signal, (file) =>
        useConverted(file, () => useStored(file.path, file.name)),
      );
    return await (location === '-' ? useStream('standard input', () => process.stdin) : useStored(location));
  } finally {
    // An unfinished download would keep the process alive.
    finished.abort();
  }
}

/** The cluster to restore, and its newest single backup. Names that users chose do not count, because a copy has a new time. */
function newestIn(
  { backups, lineage }: Inventory,
  fromCluster: string | undefined,
  prefix: string,
): { readonly clusterId?: string | undefined; readonly newest?: ListedBackup | undefined } {
  const clusterId = fromCluster ?? lineage.requireOneHead(prefix)?.clusterId;
  const matching = lineage.clusters.filter((each) => each.clusterId.startsWith(fromCluster ?? ''));
  if (fromCluster !== undefined && matching.length > 1)
    throw ambiguous(
      matching.map(({ last }) => last),
      prefix,
    );
  const isOwn = (backup: ListedBackup): boolean =>
    backup.claims.length === 0
      ? fromCluster === undefined
      : ownerOf(backup)?.startsWith(clusterId ?? '') === true;
  return {
    clusterId,
    newest: backups.findLast((backup) => backup.isGenerated && !backup.isEmpty && isOwn(backup)),
  };
}

const withoutBackup = ({ prefix }: Storage): KvraftError =>
  new KvraftError(
    'NOT_FOUND',
    `${prefix || '.'} has no scheduled backup that contains keys: specify one of those that kvraft backup list shows`,
  );
