/**
 * Exposes LMDB's read-only map of its data file as buffers. A lookup that reads its pages with system calls takes three times
 * as long. The library can wrap any address in a buffer, but does not reveal that of its map, so only Linux is supported.
 */
import fs from 'node:fs';
import * as lmdb from 'lmdb';
import { memoryOf, type Memory } from './lmdb-page.ts';

/** Undocumented, like the options in lmdb-env.ts. */
const { nativeAddon } = lmdb as unknown as {
  readonly nativeAddon: { createBufferForAddress(address: number, bytes: number): Buffer };
};

/** The map is divided into windows, so that offsets are small integers. No page crosses their boundaries. */
export const WINDOW_BYTES = 2 ** 30;

/** A line of /proc/self/maps for a shared, read-only map of a file from its start: two addresses, the inode and the path. */
const MAP_LINE = /^([\da-f]+)-([\da-f]+) r--s 0+ \S+ (\d+) +(.+)$/gm;

/** A signal kills the process if it reads beyond the end of the file, or after the environment has been closed. */
export class FileMap {
  readonly #address: number;
  readonly #bytes: number;
  readonly #windows: (Memory | undefined)[] = [];

  /** Finds the map of an open file. The caller must have its environment open. Returns null unless there is exactly one. */
  static of(file: number): FileMap | null {
    try {
      const path = fs.readlinkSync(`/proc/self/fd/${file}`);
      const inode = String(fs.fstatSync(file, { bigint: true }).ino);
      const [map, other] = [...fs.readFileSync('/proc/self/maps', 'utf8').matchAll(MAP_LINE)].filter(
        (line) => line[3] === inode && line[4] === path,
      );
      if (map === undefined || other !== undefined) return null;
      const [start, end] = [Number(`0x${map[1]}`), Number(`0x${map[2]}`)];
      return Number.isSafeInteger(end) ? new FileMap(start, end - start) : null;
    } catch {
      // Without /proc or a free descriptor, the caller reads the file instead.
      return null;
    }
  }

  private constructor(address: number, bytes: number) {
    this.#address = address;
    this.#bytes = bytes;
  }

  /** Returns the window that has a range of the file at `offset % WINDOW_BYTES`, or null if no window has all of it. */
  windowOf(offset: number, length: number): Memory | null {
    const index = Math.floor(offset / WINDOW_BYTES);
    const start = index * WINDOW_BYTES;
    const end = offset + length - start;
    const window = this.#windows[index];
    if (window !== undefined && end <= window.bytes.length) return window;
    // Windows grow with their use, because V8 reports their size as memory of the process.
    const bytes = Math.min(2 * end, WINDOW_BYTES, this.#bytes - start);
    if (end > bytes) return null;
    return (this.#windows[index] = memoryOf(
      nativeAddon.createBufferForAddress(this.#address + start, bytes),
    ));
  }
}
