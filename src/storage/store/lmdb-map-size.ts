/** Sizes LMDB's maps for the address space of the process. The library crashes if it cannot map a file. */
import fs from 'node:fs';
import { KvraftError } from '../../common/errors.ts';

const GIB = 2 ** 30;

/**
 * The address space reserved for one environment (not disk space or memory). It far exceeds any state, so the
 * map never moves during a read, yet two maps fit in the 39 bits that some ARM kernels provide.
 */
const MAP_BYTES_MAX = 128 * GIB;
const MAP_BYTES_MIN = GIB;
/** The current state, a copy or a snapshot that will replace it, and a replaced state that is still being read. */
const MAPS = 3;
/** V8 reserves 10 GiB for the memory of a WebAssembly instance, such as Lua, and a replaced instance keeps it until it is collected. */
const RUNTIME_BYTES = 37 * GIB;

/** The soft limit of `ulimit -v` and of systemd's `LimitAS`. */
function limitBytes(): number {
  const path = '/proc/self/limits';
  const limits = fs.existsSync(path) ? fs.readFileSync(path, 'latin1') : '';
  return Number(/^Max address space +(\d+)/m.exec(limits)?.[1] ?? Infinity);
}

const mapBytesWithin = (limit: number): number =>
  Math.min(MAP_BYTES_MAX, Math.floor((limit - RUNTIME_BYTES) / MAPS / GIB) * GIB);

/** The largest data file that `mapBytesFor` accepts. */
export function mappedFileBytesMax(): number {
  const bytes = mapBytesWithin(limitBytes());
  return bytes < MAP_BYTES_MAX ? bytes / 2 : Infinity;
}

/** Throws unless the map has space for twice the data file. */
export function mapBytesFor(fileBytes: number): number {
  const limit = limitBytes();
  const bytes = mapBytesWithin(limit);
  const wanted = Math.min(MAP_BYTES_MAX, Math.max(MAP_BYTES_MIN, Math.ceil((2 * fileBytes) / GIB) * GIB));
  if (bytes >= wanted) return bytes;
  throw new KvraftError(
    'INVALID_CONFIG',
    `the address space is limited to ${Math.floor(limit / GIB)} GiB, but this state needs ${(RUNTIME_BYTES + MAPS * wanted) / GIB} GiB, little of which is memory: raise ulimit -v, or LimitAS in systemd`,
  );
}

/** The error for a map that the system refuses although no limit is set. Emulators such as QEMU do that. */
export const mapRefused = (mapBytes: number): KvraftError =>
  new KvraftError(
    'INVALID_CONFIG',
    `the system refused to reserve ${mapBytes / GIB} GiB of address space for the state: to reserve less, start the server under "ulimit -v ${(64 * GIB) / 1_024}"`,
  );
