/** A data directory with this file must not be opened: its data is on the way to or from another one, or has left. The file says where. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { misconfigured } from '../../common/errors.ts';

export const MOVED_FILE = 'moved.txt';

export const isMoved = (directory: string): boolean => existsSync(join(directory, MOVED_FILE));

export function refuseMovedData(directory: string): void {
  if (isMoved(directory))
    throw misconfigured(`${directory}: ${readFileSync(join(directory, MOVED_FILE), 'utf8').trim()}`);
}
