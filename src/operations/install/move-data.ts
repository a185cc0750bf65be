/** Moves the contents of a server's directory to another one. Each function can be repeated after an interruption. */
import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  lstatSync,
  openSync,
  readdirSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  writeSync,
  type Dirent,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { syncDirectory } from '../../base/sync-directory.ts';
import { hasCode } from '../../common/errors.ts';
import { MOVED_FILE } from '../../server/members/moved-data.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { mountOf } from './system.ts';

const CHUNK_BYTES = 1024 * 1024;
const BLOCK_BYTES = 512;

/** Leaves out what belongs to the directory itself: its mark, its locks, and the `lost+found` of a mount point. */
export const contentsOf = (directory: string): Dirent[] =>
  readdirSync(directory, { withFileTypes: true }).filter(
    (entry) => !entry.isSocket() && ![MOVED_FILE, 'lost+found'].includes(entry.name),
  );

export const nearestExisting = (path: string): string =>
  existsSync(path) ? path : nearestExisting(dirname(path));

/** Linux renames only within one mount, even if another one shows the same file system. */
export function canRename(from: string, to: string): boolean {
  const parent = nearestExisting(to);
  return statSync(from).dev === statSync(parent).dev && mountOf(from) === mountOf(parent);
}

/** Returns null if a running server has deleted the file meanwhile. */
function unlessDeleted<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return null;
    throw error;
  }
}

export interface StoredFile {
  readonly path: string;
  readonly bytes: number;
  readonly isLink: boolean;
}

export const filesBelow = (directory: string): StoredFile[] =>
  (unlessDeleted(() => contentsOf(directory)) ?? []).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) return filesBelow(path);
    const { size = 0, blocks = 0 } = lstatSync(path, { throwIfNoEntry: false }) ?? {};
    return { path, bytes: Math.min(size, blocks * BLOCK_BYTES), isLink: entry.isSymbolicLink() };
  });

export function renameContents(from: string, to: string): void {
  for (const { name } of contentsOf(from)) renameSync(join(from, name), join(to, name));
  for (const directory of [to, from]) syncDirectory(directory);
}

export function deleteContents(directory: string): void {
  for (const { name } of contentsOf(directory)) rmSync(join(directory, name), { recursive: true });
  syncDirectory(directory);
}

/** Makes `to` a durable copy. It writes only the parts that differ, so a copy while the server runs shortens the one after its stop. */
export function copyContents(from: string, to: string): void {
  const entries = unlessDeleted(() => contentsOf(from)) ?? [];
  const areDirectories = new Map(entries.map((entry) => [entry.name, entry.isDirectory()]));
  nodeVfs.makeDirectory(to);
  for (const entry of contentsOf(to))
    if (areDirectories.get(entry.name) !== entry.isDirectory())
      rmSync(join(to, entry.name), { recursive: true });
  for (const [name, isDirectory] of areDirectories)
    (isDirectory ? copyContents : copyFile)(join(from, name), join(to, name));
  syncDirectory(to);
}

function copyFile(from: string, to: string): void {
  const { O_CREAT, O_NOFOLLOW, O_RDONLY, O_RDWR } = constants;
  const source = unlessDeleted(() => openSync(from, O_RDONLY | O_NOFOLLOW));
  if (source === null) return;
  let target: number | null = null;
  try {
    target = openSync(to, O_RDWR | O_CREAT | O_NOFOLLOW, PRIVATE_FILE);
    copyDifferences(source, target);
  } finally {
    for (const file of [source, target]) if (file !== null) closeSync(file);
  }
}

function copyDifferences(source: number, target: number): void {
  const { size, blocks } = fstatSync(source);
  // A sparse file keeps its holes, and a preallocated one its zeros.
  if (blocks * BLOCK_BYTES < size || fstatSync(target).size > size) ftruncateSync(target, size);
  const [wanted, present] = [0, 1].map(() => Buffer.allocUnsafe(Math.min(size, CHUNK_BYTES))) as [
    Buffer,
    Buffer,
  ];
  const read = (file: number, buffer: Buffer, at: number): Buffer =>
    buffer.subarray(0, readSync(file, buffer, 0, buffer.length, at));
  for (let at = 0; at < size;) {
    const chunk = read(source, wanted, at);
    if (chunk.length === 0) break;
    at += chunk.equals(read(target, present, at))
      ? chunk.length
      : writeSync(target, chunk, 0, chunk.length, at);
  }
  fsyncSync(target);
}
