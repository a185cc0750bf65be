import fs from 'node:fs';
import { KvraftError } from '../../common/errors.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { areFree } from './lmdb-free-list.ts';
import type { Tree } from './lmdb-layout.ts';

/*
 * LMDB trusts its files: if a mapped page cannot be read, a signal kills the process. These functions check
 * and prepare the files as far as possible before LMDB opens them.
 */

export const DATA_FILE = 'data.mdb';
export const LOCK_FILE = 'lock.mdb';

/** Field offsets in a meta page (LMDB's `MDB_meta`, after the page header). */
const MAGIC_AT = 24;
const VERSION_AT = 28;
const PAGE_SIZE_AT = 48;
const FREE_DEPTH_AT = 54;
const FREE_ROOT_AT = 88;
const FLAGS_AT = 100;
const DEPTH_AT = 102;
const ROOT_AT = 136;
const LAST_PAGE_AT = 144;
const TRANSACTION_AT = 152;
const META_BYTES = 168;
const MAGIC = 0xbeefc0de;

/** An upper bound on the size of a new, empty environment. */
const FIRST_BYTES = 64 * 1024;

/** The size of a lock file for 126 readers. */
const LOCK_BYTES = 8_272;

/** An environment opens its lock file once and its data file twice. */
const ENV_DESCRIPTORS = 3;

/** Returns true if the environment has a data file. Throws `STORE_DAMAGED` if the file is invalid. */
export function checkDataFile(directory: string): boolean {
  const path = `${directory}/${DATA_FILE}`;
  if (!fs.existsSync(path)) return false;
  const file = fs.openSync(path, 'r');
  try {
    if (fs.fstatSync(file).size === 0) return false;
    checkLength(file, path, newestMeta(file, path));
    return true;
  } finally {
    fs.closeSync(file);
  }
}

/** The size of an existing environment's data file. */
export const dataFileBytes = (directory: string): number => fs.statSync(`${directory}/${DATA_FILE}`).size;

/** Locates the tree of the latest entries in an open data file. Throws `STORE_DAMAGED`. */
export function entryTree(file: number, path: string): Tree {
  const meta = newestMeta(file, path);
  // The flags would change the order of the keys.
  if (meta.readUInt16LE(FLAGS_AT) !== 0)
    throw new KvraftError('STORE_DAMAGED', `${path} has a damaged meta page`);
  const root = Number(meta.readBigUInt64LE(ROOT_AT));
  return { pageSize: meta.readUInt32LE(PAGE_SIZE_AT), root, depth: meta.readUInt16LE(DEPTH_AT) };
}

/** Locates the tree that lists the free pages. Throws `STORE_DAMAGED`. */
export const freeTree = (file: number, path: string): Tree => freeTreeOf(newestMeta(file, path));

const freeTreeOf = (meta: Buffer): Tree => ({
  pageSize: meta.readUInt32LE(PAGE_SIZE_AT),
  root: meta.readUIntLE(FREE_ROOT_AT, 6),
  depth: meta.readUInt16LE(FREE_DEPTH_AT),
});

function newestMeta(file: number, path: string): Buffer {
  const first = readMeta(file, path, 0);
  const second = readMeta(file, path, first.readUInt32LE(PAGE_SIZE_AT));
  return second.readBigUInt64LE(TRANSACTION_AT) > first.readBigUInt64LE(TRANSACTION_AT) ? second : first;
}

/** Reads and checks one of the two meta pages. LMDB uses the newer one. */
function readMeta(file: number, path: string, offset: number): Buffer {
  const meta = Buffer.alloc(META_BYTES);
  const isWhole = fs.readSync(file, meta, 0, META_BYTES, offset) === META_BYTES;
  const pageSize = meta.readUInt32LE(PAGE_SIZE_AT);
  if (!isWhole || meta.readUInt32LE(MAGIC_AT) !== MAGIC || pageSize < 256 || pageSize > 65_536) {
    throw new KvraftError('STORE_DAMAGED', `${path}, byte ${offset}: not a valid LMDB meta page`);
  }
  const version = meta.readUInt32LE(VERSION_AT);
  if (version !== 2) {
    throw new KvraftError('STORE_DAMAGED', `${path}, byte ${offset}: unsupported LMDB format ${version}`);
  }
  return meta;
}

/**
 * Checks that the file has all pages in use. It can end before its last page, because LMDB does not write a page that
 * one transaction both allocates and frees. The size is read after the meta page, since another thread may be writing.
 */
function checkLength(file: number, path: string, meta: Buffer): void {
  const { size } = fs.fstatSync(file);
  const pageSize = meta.readUInt32LE(PAGE_SIZE_AT);
  const pages = Number(meta.readBigUInt64LE(LAST_PAGE_AT)) + 1;
  if (size >= pages * pageSize) return;
  if (size % pageSize === 0 && areFree(file, freeTreeOf(meta), size / pageSize, pages)) return;
  const message = `${path} is truncated: it has only ${size} of ${pages * pageSize} bytes`;
  throw new KvraftError('STORE_DAMAGED', `${message}; rebuild this server from the others`);
}

/** Throws the system error if a new environment would not fit on the disk. LMDB itself would crash with a signal. */
export function checkDiskSpace(directory: string): void {
  const path = `${directory}/room`;
  try {
    fs.writeFileSync(path, new Uint8Array(FIRST_BYTES));
  } finally {
    fs.rmSync(path, { force: true });
  }
}

/**
 * Allocates the lock file's blocks by writing them, so that a full disk causes an error. LMDB would allocate
 * them on the first memory access, where a full disk kills the process.
 */
export function reserveLockFile(directory: string): void {
  const file = fs.openSync(
    `${directory}/${LOCK_FILE}`,
    fs.constants.O_RDWR | fs.constants.O_CREAT,
    PRIVATE_FILE,
  );
  try {
    const { size } = fs.fstatSync(file);
    if (size < LOCK_BYTES) fs.writeSync(file, Buffer.alloc(LOCK_BYTES - size), 0, LOCK_BYTES - size, size);
  } finally {
    fs.closeSync(file);
  }
}

/** Throws the system error if LMDB could not open its files. The library would free memory twice and crash the process. */
export function checkDescriptors(directory: string): void {
  const files: number[] = [];
  try {
    while (files.length < ENV_DESCRIPTORS) files.push(fs.openSync(`${directory}/${LOCK_FILE}`, 'r'));
  } finally {
    for (const file of files) fs.closeSync(file);
  }
}
