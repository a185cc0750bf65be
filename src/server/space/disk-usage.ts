/** Measures and frees the disk space of this server. */
import { lstat, readdir, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { ServerDisk } from '../../api/http/usage.ts';
import { freeBytes } from '../../common/free-space.ts';
import type { ServerParts } from '../status/parts.ts';

export interface DiskParts extends Pick<ServerParts, 'store' | 'machine' | 'wal'> {
  readonly serverId: number;
  readonly dataDirectory: string;
}

/** The part of the store's size on disk that holds current data and history that has not been compacted. */
export const bytesInUse = ({ store, machine }: Pick<ServerParts, 'store' | 'machine'>): number =>
  Math.min(store.bytesOnDisk, store.entryBytesOnDisk + machine.space.bytesInUse);

/** Divides the size of the files in the data directory by what they hold. */
export async function measureDisk(parts: DiskParts): Promise<ServerDisk> {
  const { store, machine, wal, serverId, dataDirectory } = parts;
  const totalBytes = await bytesOfFiles(dataDirectory);
  const space = await statfs(dataDirectory).catch(() => null);
  // The counters include writes that have not reached their files yet.
  let left = totalBytes;
  const take = (bytes: number): number => {
    const taken = Math.max(0, Math.min(left, Math.round(bytes)));
    left -= taken;
    return taken;
  };
  const inUse = bytesInUse(parts);
  const logBytes = take(wal.bytesOnDisk);
  const liveBytes = take(Math.min(inUse, store.entryBytesOnDisk + machine.space.liveValueBytes));
  const historyBytes = take(inUse - liveBytes);
  const garbageBytes = take(store.bytesOnDisk - inUse);
  return {
    ...{ server: serverId, totalBytes, liveBytes, historyBytes, logBytes, garbageBytes, otherBytes: left },
    freeBytes: space && freeBytes(space),
  };
}

/** Files can disappear meanwhile. The calls run one at a time, to leave the thread pool to the log. */
async function bytesOfFiles(directory: string): Promise<number> {
  let bytes = 0;
  for (const name of await readdir(directory).catch(() => [])) {
    const path = join(directory, name);
    const stats = await lstat(path).catch(() => null);
    if (stats?.isDirectory() === true) bytes += await bytesOfFiles(path);
    else if (stats?.isFile() === true) bytes += stats.size;
  }
  return bytes;
}

/** Returns unused disk space to the file system while the server keeps serving. With `erases`, it leaves no byte of a deleted value. */
export async function defragment(
  { store, machine }: Pick<ServerParts, 'store' | 'machine'>,
  erases = false,
): Promise<void> {
  machine.space.defragment(erases ? 'erasing' : 'normal');
  do await promisify(store.whenDurable.bind(store))();
  while (machine.space.isDefragmenting);
  if (erases && machine.space.hasLeftGarbage)
    throw new Error('the disk has no space for a copy of the values');
  await promisify((done: (error: Error | null) => void) => store.shrink(done, 0, erases))();
}
