import { execFileSync } from 'node:child_process';
import { closeSync, mkdirSync, openSync, rmSync, statfsSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const MIB = 1024 * 1024;

/** A tmpfs that is small enough to fill. Mounting it requires privileges. */
export class SmallDisk {
  readonly folder: string;
  #filler: NodeJS.Timeout | undefined;

  private constructor(folder: string) {
    this.folder = folder;
  }

  /** Mounts a file system of the given size on a directory. Throws if this process lacks the permission. */
  static mount(folder: string, mebibytes: number): SmallDisk {
    mkdirSync(folder, { recursive: true });
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${1024 * mebibytes}k`, 'kvraft-test', folder], {
      stdio: 'pipe',
    });
    return new SmallDisk(folder);
  }

  get freeBytes(): number {
    const { bavail, bsize } = statfsSync(this.folder);
    return bavail * bsize;
  }

  /** Fills the free space, except for about `leftBytes`. */
  fill(leftBytes = 0): void {
    const file = openSync(join(this.folder, 'ballast'), 'a');
    const chunk = Buffer.alloc(MIB);
    try {
      while (this.freeBytes > leftBytes) writeSync(file, chunk);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
    } finally {
      closeSync(file);
    }
  }

  /** Fills the free space, and all that a server frees later, until `free` is called. */
  keepFull(): void {
    this.fill();
    this.#filler ??= setInterval(() => this.fill(), 5);
  }

  /** Ends `keepFull` and leaves the disk full. */
  stopFilling(): void {
    clearInterval(this.#filler);
    this.#filler = undefined;
    this.fill();
  }

  /** Resizes the file system so that about this much is free. Unlike `fill`, this takes no time. */
  resizeToLeave(freeBytes: number): void {
    const { blocks, bfree, bsize } = statfsSync(this.folder);
    this.remount(`size=${(blocks - bfree) * bsize + freeBytes}`);
  }

  /** Frees the space that `fill` used. */
  free(): void {
    clearInterval(this.#filler);
    this.#filler = undefined;
    rmSync(join(this.folder, 'ballast'), { force: true });
  }

  /** Changes a mount option: `size=…m`, or `ro` while no file is open. */
  remount(option: string): void {
    execFileSync('mount', ['-o', `remount,${option}`, this.folder]);
  }

  /** Unmounts lazily, because an exiting server may still have files open. */
  [Symbol.dispose](): void {
    clearInterval(this.#filler);
    execFileSync('umount', ['-l', this.folder]);
  }
}

/** The reason to skip a test if mounting is not possible, or false. */
export function cannotMount(): string | false {
  const folder = join(tmpdir(), `kvraft-test-mount-${process.pid}`);
  mkdirSync(folder);
  try {
    SmallDisk.mount(folder, 1)[Symbol.dispose]();
    return false;
  } catch (error) {
    return `needs permission to mount a file system: ${String(error)}`;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
