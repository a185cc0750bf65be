import fs from 'node:fs';
import { crc32 } from 'node:zlib';
import { KvraftError } from '../../common/errors.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { nodeVfs } from '../wal/node-vfs.ts';
import { readRecords } from './batch-format.ts';
import { Generation } from './generation.ts';
import { truncateTo } from './lmdb-held-space.ts';
import { writeWhole } from './write-whole.ts';

/*
 * The journal keeps a large write atomic across crashes even though it is split into many small transactions.
 * A single transaction of 100,000 keys would need 200 MB more memory.
 *
 * The journal is a file next to the environment that holds all entries of the write. It is valid only while
 * the position record says that the write is incomplete. It is a sequence of chunks, each with its length
 * (u32), the CRC-32 of its bytes (u32), and entries (batch-format.ts). An empty chunk ends the journal, and
 * any bytes after it are left over from an earlier one. Numbers are little-endian.
 */

const HEADER_BYTES = 8;
/**
 * The bytes between two syncs: a minimum, and an amount per millisecond that the last sync took. The rate is below any disk's
 * bandwidth, so only a high latency makes the steps larger.
 */
const STEP_BYTES_MIN = 128 * 1024;
const STEP_BYTES_PER_MS = 4 * 1024;

export const journalPath = (directory: string): string => `${directory}/journal`;

/**
 * Writes the journal, syncing in steps so that other writers do not wait long for the disk. It
 * overwrites the previous journal, which must no longer be needed, because a new file costs more I/O. On
 * failure the file returns to its earlier size, so that it does not take the last free space.
 */
export function writeJournal(directory: string, chunks: readonly Uint8Array[]): void {
  const file = fs.openSync(
    journalPath(directory),
    fs.constants.O_WRONLY | fs.constants.O_CREAT,
    PRIVATE_FILE,
  );
  const { size } = fs.fstatSync(file);
  try {
    let at = 0;
    let syncAt = STEP_BYTES_MIN;
    for (const chunk of chunks) {
      at = writeWhole(file, headerOf(chunk), at);
      at = writeWhole(file, chunk, at);
      if (at < syncAt) continue;
      const startMs = nodeClock.monotonicMs();
      fs.fdatasyncSync(file);
      syncAt = at + Math.max(STEP_BYTES_MIN, STEP_BYTES_PER_MS * (nodeClock.monotonicMs() - startMs));
    }
    writeWhole(file, headerOf(NOTHING), at);
    fs.fsyncSync(file);
    nodeVfs.syncDirectory(directory);
  } catch (error) {
    trimJournal(directory, size);
    throw error;
  } finally {
    fs.closeSync(file);
  }
}

/** Frees the journal's space beyond `keptBytes`. The journal must no longer be needed. */
export function trimJournal(directory: string, keptBytes: number): void {
  if (keptBytes === 0) fs.rmSync(journalPath(directory), { force: true });
  else truncateTo(journalPath(directory), keptBytes);
}

/** Returns the entries in the journal. Throws `STORE_DAMAGED`. */
export function readJournal(directory: string): Generation {
  const path = journalPath(directory);
  if (!fs.existsSync(path)) throw damaged(path, 'it is missing');
  const bytes = fs.readFileSync(path);
  const generation = new Generation();
  for (let at = 0; ;) {
    const start = at + HEADER_BYTES;
    const end = start > bytes.length ? Infinity : start + bytes.readUInt32LE(at);
    const chunk = bytes.subarray(start, end);
    if (end > bytes.length || crc32(chunk) !== bytes.readUInt32LE(at + 4))
      throw damaged(path, `it has no valid chunk at byte ${at}`);
    if (chunk.length === 0) return generation;
    readRecords(chunk, (key, value) => generation.put(key, value));
    at = end;
  }
}

const damaged = (path: string, what: string): KvraftError =>
  new KvraftError(
    'STORE_DAMAGED',
    `${path} holds part of the state, but ${what}: rebuild this server from the others`,
  );

const NOTHING = new Uint8Array(0);

function headerOf(chunk: Uint8Array): Uint8Array {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt32LE(chunk.length, 0);
  header.writeUInt32LE(crc32(chunk), 4);
  return header;
}
