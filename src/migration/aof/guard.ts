/**
 * What `kvraft redis-server` appends to Redis's files so that Redis refuses them (`operations/redis-server/start-guard.ts`). kvraft reads
 * the files without it. Later releases must recognize these texts.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { orNull } from '../../base/or-null.ts';

const REMEDY =
  'these files can lack writes that kvraft has acknowledged: stop kvraft, and run kvraft redis-server --write-back in this directory';

/** Redis 7 and Valkey read the manifest at every start, even with `appendonly no`. They print a line with `seq 0`, and exit. */
export const MANIFEST_GUARD = `file "${REMEDY}" seq 0 type h\n`;

/** Redis 6 prints an unknown command in its append-only file, and exits. */
export const COMMAND_GUARD = `*1\r\n$${REMEDY.length}\r\n${REMEDY}\r\n`;

/** The size of an open file, and its size without the guard at its end. */
export function sizesOf(file: number): { readonly size: number; readonly ownSize: number } {
  const { size } = fstatSync(file);
  const end = Buffer.alloc(Math.min(size, Math.max(MANIFEST_GUARD.length, COMMAND_GUARD.length)));
  if (end.length > 0) readSync(file, end, { position: size - end.length });
  const guard = [MANIFEST_GUARD, COMMAND_GUARD].find((text) => end.toString('latin1').endsWith(text));
  return { size, ownSize: size - (guard?.length ?? 0) };
}

export function sizesAt(path: string): ReturnType<typeof sizesOf> {
  const file = openSync(path, 'r');
  try {
    return sizesOf(file);
  } finally {
    closeSync(file);
  }
}

/** False for a file that is missing or unreadable. */
export function hasGuard(path: string): boolean {
  const sizes = orNull(() => sizesAt(path));
  return sizes !== null && sizes.ownSize < sizes.size;
}

/** Whether this manifest exists only for its guard. */
export const isOnlyGuard = (path: string): boolean =>
  path.endsWith('.manifest') && hasGuard(path) && sizesAt(path).ownSize === 0;
