/**
 * Brings data into the page cache by reading it. A key is looked up by reading LMDB's data file directly, without a
 * transaction: if a writer reuses a page meanwhile, the lookup reads the wrong pages or gives up, which is harmless.
 */
import fs from 'node:fs';
import { nodeClock } from '../../../base/node-clock.ts';
import { NODE, OVERFLOW, OVERFLOW_NODE, PAGE, type Meta } from '../lmdb-layout.ts';
import { withPageFile } from '../lmdb-page-file.ts';
import { valueKeyOf } from '../long-keys.ts';
import { waitOf, type Fetch } from './fetch.ts';

/** Larger than any page. */
const buffer = Buffer.allocUnsafeSlow(256 * 1024);

/** Returns the time that each fetch has waited for the disk, or 0 if it failed. No file stays open. */
export function runFetches(fetches: readonly Fetch[]): number[] {
  const files = new Map<string, FetchedFile>();
  const waitsMs = fetches.map((fetch) => {
    try {
      const file = files.get(fetch.path) ?? new FetchedFile(fetch.path);
      files.set(fetch.path, file);
      return file.fetch(fetch);
    } catch {
      // The file has been removed, has changed or is damaged. Only the real read can distinguish these.
      return 0;
    }
  });
  for (const file of files.values()) file.close();
  return waitsMs;
}

class FetchedFile {
  readonly #path: string;
  readonly #file: number;
  #meta: Meta | null = null;
  #waitMs = 0;

  constructor(path: string) {
    this.#path = path;
    this.#file = fs.openSync(path, 'r');
  }

  fetch(fetch: Fetch): number {
    this.#waitMs = 0;
    if ('key' in fetch) this.#lookUp(Buffer.from(valueKeyOf(fetch.key), 'latin1'));
    else this.#read(fetch.offset, fetch.length);
    return this.#waitMs;
  }

  close(): void {
    fs.closeSync(this.#file);
  }

  #lookUp(key: Buffer): void {
    const { entries, pageSize } = (this.#meta ??= withPageFile(this.#path, (file) => file.probableMeta()));
    const { root, depth } = entries;
    if (depth === 0) return;
    this.#read(root * pageSize, pageSize);
    for (let level = 1; level < depth; level++)
      this.#read(buffer.readUIntLE(lastNodeUpTo(key), 6) * pageSize, pageSize);
    const at = lastNodeUpTo(key);
    if (compareNode(at, key) !== 0 || buffer.readUInt16LE(at + NODE.flags) !== OVERFLOW_NODE) return;
    const first = buffer.readUIntLE(at + NODE.key + key.length + OVERFLOW.firstPage, 6);
    this.#read(first * pageSize, PAGE.headerBytes + buffer.readUInt32LE(at + NODE.valueBytes));
  }

  /** Leaves the bytes in `buffer` if they fit. */
  #read(offset: number, length: number): void {
    const startMs = nodeClock.monotonicMs();
    for (let done = 0, count = -1; done < length && count !== 0; done += count)
      count = fs.readSync(this.#file, buffer, 0, Math.min(buffer.length, length - done), offset + done);
    this.#waitMs += waitOf(nodeClock.monotonicMs() - startMs, length);
  }
}

/** Searches the page in `buffer` for the last node whose key is not above `key`, or else its first node. Returns its offset. */
function lastNodeUpTo(key: Buffer): number {
  let low = 0;
  let high = buffer.readUInt16LE(PAGE.offsetBytes) >> 1;
  while (high - low > 1) {
    const middle = (low + high) >> 1;
    if (compareNode(nodeAt(middle), key) <= 0) low = middle;
    else high = middle;
  }
  return nodeAt(low);
}

const nodeAt = (index: number): number =>
  PAGE.headerBytes + buffer.readUInt16LE(PAGE.headerBytes + 2 * index);

function compareNode(at: number, key: Buffer): number {
  const start = at + NODE.key;
  return buffer.compare(key, 0, key.length, start, start + buffer.readUInt16LE(at + NODE.keyBytes));
}
