/** A data directory with this file must not be opened: its data is on the way to or from another one, or has left. The file says where. */
import { join } from 'node:path';
import { misconfigured } from '../../common/errors.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { readTextOn } from '../../storage/wal/vfs.ts';

export const MOVED_FILE = 'moved.txt';

export const isMoved = (directory: string, vfs = nodeVfs): boolean => vfs.exists(join(directory, MOVED_FILE));

export function refuseMovedData(directory: string, vfs = nodeVfs): void {
  if (isMoved(directory, vfs))
    throw misconfigured(`${directory}: ${readTextOn(vfs, join(directory, MOVED_FILE)).trim()}`);
}
