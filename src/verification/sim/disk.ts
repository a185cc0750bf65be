import { assert } from '../../base/assert.ts';
import type { Prng } from '../../base/prng.ts';
import { replaceFileOn, type Done, type Vfs, type VfsFile } from '../../storage/wal/vfs.ts';
import { DiskFile, SECTOR_BYTES, readerOf, type SectorFate } from './disk-file.ts';

/** The fault settings of a simulated disk. They can be changed at any time. */
export interface DiskFaults {
  /** The ranges from which operation latencies are drawn. */
  writeMsMin: number;
  writeMsMax: number;
  syncMsMin: number;
  syncMsMax: number;
  /** The probability that an operation takes `stallMs` longer. */
  stallChance: number;
  stallMs: number;
  /** The probability that a write, or a file or directory sync, fails with EIO. Blocking operations never do. */
  writeErrorChance: number;
  syncErrorChance: number;
  /** The probability that a power loss drops an unsynced sector, tears it, or drops an unsynced directory operation. */
  lostSectorChance: number;
  tornSectorChance: number;
  lostFolderOperationChance: number;
}

export interface SimDiskOptions {
  readonly prng: Prng;
  /** Runs the callback later, unless its process has crashed by then. */
  readonly schedule: (delayMs: number, callback: () => void) => unknown;
  /**
   * The total size of all files beyond which writes fail with ENOSPC. It can be changed through
   * `SimDisk.capacityBytes`.
   */
  readonly capacityBytes?: number;
  /** See `VfsFile.blockBytes`. Default: 1. */
  readonly blockBytes?: number;
  readonly faults?: Partial<DiskFaults>;
}

/** Lets a test decide what survives a power loss, instead of the random generator. */
export interface CrashChoices {
  readonly sector?: (path: string, sector: number, versions: number) => SectorFate;
  readonly keepsDirectoryOperation?: (description: string) => boolean;
}

/** How often each fault happened. */
export type DiskCounts = Record<
  | 'writes'
  | 'syncs'
  | 'folderSyncs'
  | 'stalls'
  | 'writeErrors'
  | 'syncErrors'
  | 'noSpace'
  | 'processCrashes'
  | 'powerLosses'
  | 'sectorsKept'
  | 'sectorsLost'
  | 'sectorsTorn'
  | 'folderOperationsLost'
  | 'damagedBytes',
  number
>;

const QUICK: DiskFaults = {
  writeMsMin: 0.01,
  writeMsMax: 0.05,
  syncMsMin: 0.1,
  syncMsMax: 0.5,
  stallChance: 0,
  stallMs: 100,
  writeErrorChance: 0,
  syncErrorChance: 0,
  lostSectorChance: 0.4,
  tornSectorChance: 0.2,
  lostFolderOperationChance: 0.5,
};

type Names = Map<string, DiskFile>;

/** A directory change that has not been synced yet. */
interface DirectoryOperation {
  readonly directory: string;
  readonly description: string;
  readonly apply: (names: Names) => void;
}

interface PendingWrite {
  readonly file: DiskFile;
  readonly buffers: readonly Uint8Array[];
  readonly position: number;
}

const directoryOf = (path: string): string => path.slice(0, Math.max(0, path.lastIndexOf('/')));
const isWithin = (path: string, directory: string): boolean => `${path}/`.startsWith(`${directory}/`);
const notFound = (path: string): Error => Object.assign(new Error(`ENOENT: ${path}`), { code: 'ENOENT' });

/** An error caused by an injected disk fault. */
class DiskFault extends Error {
  readonly code: 'ENOSPC' | 'EIO';

  constructor(code: 'ENOSPC' | 'EIO', what: string) {
    super(`${code}: ${what}`);
    this.code = code;
  }
}

/** Whether an error, or any error in its chain of causes, is an injected disk fault. */
export const isByDiskFault = (error: unknown): boolean =>
  error instanceof DiskFault || (error instanceof Error && isByDiskFault(error.cause));

/**
 * An in-memory disk that outlives the processes that use it. Each process mounts it, and a crash cancels all
 * operations of the old mount. All randomness comes from the injected generator, so the same seed gives the
 * same behaviour.
 */
export class SimDisk {
  readonly faults: DiskFaults;
  capacityBytes: number;
  /** The bytes of the files that take no space, like the holes of a sparse file. */
  holeBytes = 0;
  readonly #blockBytes: number;
  readonly counts: DiskCounts = {
    writes: 0,
    syncs: 0,
    folderSyncs: 0,
    stalls: 0,
    writeErrors: 0,
    syncErrors: 0,
    noSpace: 0,
    processCrashes: 0,
    powerLosses: 0,
    sectorsKept: 0,
    sectorsLost: 0,
    sectorsTorn: 0,
    folderOperationsLost: 0,
    damagedBytes: 0,
  };
  /** Called before every blocking change to the disk. It can throw to crash the process at that point. */
  onBlockingChange: () => void = () => undefined;
  readonly #prng: Prng;
  readonly #schedule: SimDiskOptions['schedule'];
  readonly #directories = new Set<string>(['']);
  #names: Names = new Map();
  #durableNames: Names = new Map();
  #unsyncedOperations: DirectoryOperation[] = [];
  readonly #pendingWrites = new Set<PendingWrite>();
  #mount = 0;

  constructor(options: SimDiskOptions) {
    this.#prng = options.prng;
    this.#schedule = options.schedule;
    this.capacityBytes = options.capacityBytes ?? Infinity;
    this.#blockBytes = options.blockBytes ?? 1;
    this.faults = { ...QUICK, ...options.faults };
  }

  /** The space that all files take. */
  get usedBytes(): number {
    let bytes = -this.holeBytes;
    for (const file of this.#names.values()) bytes += file.size;
    return bytes;
  }

  get freeBytes(): number {
    return Math.max(0, this.capacityBytes - this.usedBytes);
  }

  /** Returns the file system for a new process and invalidates all earlier mounts. */
  mount(): Vfs {
    this.#mount++;
    return this.#view(this.#mount);
  }

  /** Returns the file system as the current process sees it. */
  peek(): Vfs {
    return this.#view(this.#mount);
  }

  /** Simulates a process crash: the page cache survives, and writes in flight may be partial. */
  crashProcess(): void {
    this.counts.processCrashes++;
    this.#mount++;
    this.#cutWritesShort();
  }

  /** Simulates a power loss: unsynced sectors and directory operations survive at random, or as `choices` decides. */
  losePower(choices: CrashChoices = {}): void {
    this.counts.powerLosses++;
    this.#mount++;
    this.#cutWritesShort();
    const paths = new Map([...this.#names].map(([path, file]) => [file, path]));
    for (const operation of this.#unsyncedOperations) {
      const kept =
        choices.keepsDirectoryOperation?.(operation.description) ??
        !this.#prng.chance(this.faults.lostFolderOperationChance);
      if (kept) operation.apply(this.#durableNames);
      else this.counts.folderOperationsLost++;
    }
    this.#unsyncedOperations = [];
    const fate = choices.sector ?? ((_path, _sector, versions) => this.#sectorFate(versions));
    for (const file of new Set([...this.#names.values(), ...this.#durableNames.values()])) {
      file.losePower(
        (sector, versions) => this.#count(fate(paths.get(file) ?? '', sector, versions)),
        () => this.#prng.chance(0.5),
      );
    }
    this.#names = new Map(this.#durableNames);
  }

  /** Writes back all unsynced data, as the kernel eventually does. */
  writeBack(): void {
    for (const file of this.#names.values()) file.beginSync()();
  }

  /** Returns the sectors that a power loss could affect now, for tests that try every case. */
  unsyncedSectors(): { path: string; sector: number; versions: number }[] {
    return [...this.#names]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .flatMap(([path, file]) => file.unsyncedSectors().map((unsynced) => ({ path, ...unsynced })));
  }

  /** Corrupts one byte in place, as a failing disk would. */
  damage(path: string, position: number, change: (byte: number) => number): void {
    const file = this.#names.get(path);
    assert(file !== undefined && position < file.size, `${path} has no byte ${position} to damage`);
    this.counts.damagedBytes++;
    file.damage(position, change);
  }

  /** Erases the disk durably. No process may be using it. */
  wipe(): void {
    this.#mount++;
    this.holeBytes = 0;
    this.#names.clear();
    this.#durableNames.clear();
    this.#unsyncedOperations = [];
    this.#pendingWrites.clear();
    this.#directories.clear();
    this.#directories.add('');
  }

  /** All files as a process would read them. */
  image(): Map<string, Uint8Array> {
    return new Map([...this.#names].map(([path, file]) => [path, file.read(0, file.size)]));
  }

  /** Stores the files of an image durably on this disk. */
  load(image: ReadonlyMap<string, Uint8Array>): void {
    for (const [path, bytes] of image) {
      const file = new DiskFile();
      file.fill(bytes);
      this.#names.set(path, file);
      this.#durableNames.set(path, file);
      this.#makeDirectory(directoryOf(path));
    }
  }

  #sectorFate(versions: number): SectorFate {
    const { lostSectorChance, tornSectorChance } = this.faults;
    if (this.#prng.chance(lostSectorChance)) return { version: 0, tornAt: null };
    const version = 1 + this.#prng.below(versions);
    const torn = this.#prng.chance(tornSectorChance);
    return { version, tornAt: torn ? 1 + this.#prng.below(SECTOR_BYTES - 1) : null };
  }

  #count(fate: SectorFate): SectorFate {
    if (fate.version === 0) this.counts.sectorsLost++;
    else if (fate.tornAt === null) this.counts.sectorsKept++;
    else this.counts.sectorsTorn++;
    return fate;
  }

  #cutWritesShort(): void {
    for (const write of this.#pendingWrites) {
      // Draw once per sector, because several buffers of a write may share one.
      const drawn = new Map<number, boolean>();
      const reaches = (sector: number): boolean => {
        const reached = drawn.get(sector) ?? this.#prng.chance(0.5);
        drawn.set(sector, reached);
        return reached;
      };
      this.#applyWrite(write, reaches);
    }
    this.#pendingWrites.clear();
  }

  #applyWrite({ file, buffers, position }: PendingWrite, reaches: (sector: number) => boolean): void {
    let at = position;
    for (const buffer of buffers) {
      file.write(buffer, at, reaches);
      at += buffer.length;
    }
  }

  #change(directory: string, description: string, apply: (names: Names) => void): void {
    apply(this.#names);
    this.#unsyncedOperations.push({ directory, description, apply });
  }

  #latency(minMs: number, maxMs: number): number {
    const ms = minMs + this.#prng.float() * (maxMs - minMs);
    if (!this.#prng.chance(this.faults.stallChance)) return ms;
    this.counts.stalls++;
    return ms + this.faults.stallMs;
  }

  #checkSpace(growth: number): Error | null {
    if (growth <= 0 || this.usedBytes + growth <= this.capacityBytes) return null;
    this.counts.noSpace++;
    return new DiskFault('ENOSPC', 'no space left on device');
  }

  #later(mount: number, minMs: number, maxMs: number, callback: () => void): void {
    this.#schedule(this.#latency(minMs, maxMs), () => {
      if (mount === this.#mount) callback();
    });
  }

  #write(mount: number, write: PendingWrite, done: Done): void {
    const bytes = write.buffers.reduce((sum, { length }) => sum + length, 0);
    const noSpace = this.#checkSpace(write.position + bytes - write.file.size);
    this.counts.writes++;
    this.#pendingWrites.add(write);
    this.#later(mount, this.faults.writeMsMin, this.faults.writeMsMax, () => {
      this.#pendingWrites.delete(write);
      if (noSpace !== null) {
        done(noSpace);
      } else if (this.#prng.chance(this.faults.writeErrorChance)) {
        this.counts.writeErrors++;
        this.#applyWrite(write, () => this.#prng.chance(0.5));
        done(new DiskFault('EIO', 'write failed'));
      } else {
        this.#applyWrite(write, () => true);
        done(null);
      }
    });
  }

  #sync(mount: number, file: DiskFile, done: Done): void {
    this.counts.syncs++;
    const finish = file.beginSync();
    this.#later(mount, this.faults.syncMsMin, this.faults.syncMsMax, () => {
      if (this.#prng.chance(this.faults.syncErrorChance)) {
        this.counts.syncErrors++;
        file.failSync(this.#prng);
        done(new DiskFault('EIO', 'sync failed'));
      } else {
        finish();
        done(null);
      }
    });
  }

  #syncDirectory(path: string): void {
    this.counts.folderSyncs++;
    this.#unsyncedOperations = this.#unsyncedOperations.filter(({ directory, apply }) => {
      if (directory === path) apply(this.#durableNames);
      return directory !== path;
    });
  }

  #makeDirectory(path: string): void {
    for (let each = path; each !== ''; each = directoryOf(each)) this.#directories.add(each);
  }

  /** Moves a directory, or without `to`, removes it. Like its creation, this is durable at once. */
  #moveDirectory(from: string, to: string | null): void {
    const directories = [...this.#directories].filter((path) => isWithin(path, from));
    for (const path of directories) {
      this.#syncDirectory(path);
      this.#directories.delete(path);
      if (to !== null) this.#directories.add(to + path.slice(from.length));
    }
    for (const names of [this.#names, this.#durableNames])
      for (const [path, file] of [...names].filter(([each]) => isWithin(each, from))) {
        names.delete(path);
        if (to !== null) names.set(to + path.slice(from.length), file);
      }
  }

  #createPreallocated(
    mount: number,
    path: string,
    size: number,
    done: (error: Error | null, file: VfsFile | null) => void,
  ): void {
    const file = new DiskFile();
    this.#change(directoryOf(path), `create ${path}`, (names) => names.set(path, file));
    this.#later(mount, this.faults.syncMsMin, this.faults.syncMsMax, () => {
      const noSpace = this.#checkSpace(size);
      if (noSpace !== null) {
        done(noSpace, null);
        return;
      }
      file.reserve(size);
      done(null, this.#handle(mount, file));
    });
  }

  #view(mount: number): Vfs {
    const alive = (): void => assert(mount === this.#mount, 'a crashed process must not use the disk');
    const lookUp = (path: string): DiskFile => {
      alive();
      const file = this.#names.get(path);
      if (file === undefined) throw notFound(path);
      return file;
    };
    const readFile = (path: string): Uint8Array => {
      const file = lookUp(path);
      return file.read(0, file.size);
    };
    const remove = (path: string): void => {
      this.onBlockingChange();
      lookUp(path);
      this.#change(directoryOf(path), `remove ${path}`, (names) => names.delete(path));
    };
    const namesIn = (path: string, all: Iterable<string>): string[] => {
      alive();
      if (!this.#directories.has(path)) throw notFound(path);
      const names = [...all].filter((name) => name !== '' && directoryOf(name) === path);
      return names.map((name) => name.slice(path.length + 1)).sort();
    };
    const vfs: Vfs = {
      makeDirectory: (path) => {
        alive();
        this.#makeDirectory(path);
      },
      list: (path) => namesIn(path, this.#names.keys()),
      entries: (path) => namesIn(path, [...this.#names.keys(), ...this.#directories]),
      exists: (path) => {
        alive();
        return this.#names.has(path) || this.#directories.has(path);
      },
      open: (path, create) => {
        alive();
        if (create && !this.#names.has(path)) {
          this.onBlockingChange();
          const file = new DiskFile();
          this.#change(directoryOf(path), `create ${path}`, (names) => names.set(path, file));
        }
        return this.#handle(mount, lookUp(path));
      },
      createPreallocated: (path, size, done) => {
        alive();
        this.#createPreallocated(mount, path, size, done);
      },
      readFile,
      openReader: (path) => readerOf(readFile(path)),
      replace: (path, text) => {
        replaceFileOn(vfs, path, text);
        vfs.syncDirectory(directoryOf(path));
      },
      rename: (from, to) => {
        this.onBlockingChange();
        if (this.#directories.has(from)) return this.#moveDirectory(from, to);
        const file = lookUp(from);
        this.#change(directoryOf(to), `rename ${from} to ${to}`, (names) => {
          names.delete(from);
          names.set(to, file);
        });
      },
      remove,
      removeAll: (path) => {
        alive();
        const files = [...this.#names.keys()].filter((name) => isWithin(name, path));
        while (files.length > 0) remove(files.splice(this.#prng.below(files.length), 1)[0] ?? '');
        if (this.#directories.has(path)) this.#moveDirectory(path, null);
      },
      detach: (path) => {
        remove(path);
        return (done) =>
          this.#schedule(0, () => {
            if (mount === this.#mount) done();
          });
      },
      syncDirectory: (path) => {
        alive();
        this.onBlockingChange();
        this.#syncDirectory(path);
      },
      openDirectory: (path) => ({
        path,
        sync: (done) => {
          alive();
          this.#later(mount, this.faults.syncMsMin, this.faults.syncMsMax, () => {
            if (this.#prng.chance(this.faults.syncErrorChance)) {
              this.counts.syncErrors++;
              done(new DiskFault('EIO', 'sync failed'));
            } else {
              this.#syncDirectory(path);
              done(null);
            }
          });
        },
        close: () => undefined,
      }),
    };
    return vfs;
  }

  #handle(mount: number, file: DiskFile): VfsFile {
    const alive = (): void => assert(mount === this.#mount, 'a crashed process must not use the disk');
    return {
      blockBytes: this.#blockBytes,
      size: () => file.size,
      read: (position, length) => file.read(position, length),
      write: (buffers, position, done) => {
        alive();
        this.#write(mount, { file, buffers, position }, done);
      },
      sync: (done) => {
        alive();
        this.#sync(mount, file, done);
      },
      truncate: (size, done) => {
        alive();
        file.truncate(size);
        this.#sync(mount, file, done);
      },
      writeSync: (buffers, position) => {
        alive();
        this.onBlockingChange();
        const bytes = buffers.reduce((sum, { length }) => sum + length, 0);
        const noSpace = this.#checkSpace(position + bytes - file.size);
        if (noSpace !== null) throw noSpace;
        this.counts.writes++;
        this.#applyWrite({ file, buffers, position }, () => true);
      },
      syncSync: () => {
        alive();
        this.onBlockingChange();
        this.counts.syncs++;
        file.beginSync()();
      },
      truncateSync: (size) => {
        alive();
        this.onBlockingChange();
        file.truncate(size);
      },
      close: () => undefined,
    };
  }
}
