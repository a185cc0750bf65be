/*
 * Loads a CommonJS file with a V8 code cache. Without one, parsing takes a third of a server's start-up.
 *
 * The cache is stored next to the file, so only a user who can replace the code can supply it. It starts with the CRC-32
 * of the source and the CRC-32 of V8's data, because V8 checks only the length of the source and crashes on damaged
 * data. A cache that fails either check, for example after concurrent writes, is replaced.
 */
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire, Module } from 'node:module';
import { dirname } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { Script } from 'node:vm';
import { crc32 } from 'node:zlib';
import { SERVER_OPTION } from '../memory/allocator.ts';

const HEADER_BYTES = 8;

/** V8's own version check does not cover the patches that Node.js applies. */
export const cacheFileOf = (file: string): string => `${file}.${process.version}-${process.arch}.cache`;

/**
 * Evaluates a file that does not use `import()`, and registers it so that `require` returns its exports. Creates the
 * cache if there is no usable one and the directory is writable.
 */
export function loadWithCodeCache(file: string): void {
  const source = readFileSync(file);
  const cachedData = readCache(file, source);
  const script = compile(file, source, cachedData);
  // V8 accepts a cache only with the flags that it was created with, so keep the one for the default flags.
  const hasOptions =
    process.execArgv.some((option) => option !== SERVER_OPTION) || Boolean(process.env['NODE_OPTIONS']);
  if ((cachedData === undefined || script.cachedDataRejected) && !hasOptions)
    writeCache(file, source, script);

  const require = createRequire(file);
  const module = (require.cache[file] = new Module(file));
  const evaluate = script.runInThisContext() as (...parameters: unknown[]) => void;
  evaluate(module.exports, require, module, file, dirname(file));
  module.loaded = true;
}

/** Creates a cache with the bytecode of every function. This is for the build, because it would delay a server. */
export function precompile(file: string): void {
  const source = readFileSync(file);
  setFlagsFromString('--no-lazy');
  const script = compile(file, source, undefined);
  setFlagsFromString('--lazy');
  writeCache(file, source, script);
}

function compile(filename: string, source: Buffer, cachedData: Buffer | undefined): Script {
  const code = `(function (exports, require, module, __filename, __dirname) {${source.toString()}\n})`;
  return new Script(code, { filename, cachedData });
}

function headerOf(source: Buffer, data: Buffer): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt32LE(crc32(source), 0);
  header.writeUInt32LE(crc32(data), 4);
  return header;
}

function readCache(file: string, source: Buffer): Buffer | undefined {
  try {
    const cache = readFileSync(cacheFileOf(file));
    const data = cache.subarray(HEADER_BYTES);
    return headerOf(source, data).equals(cache.subarray(0, HEADER_BYTES)) ? data : undefined;
  } catch {
    return undefined;
  }
}

function writeCache(file: string, source: Buffer, script: Script): void {
  try {
    // Open the file first, so that a read-only installation does not pay for serializing the code.
    const descriptor = openSync(cacheFileOf(file), 'w', 0o644);
    try {
      const data = script.createCachedData();
      // oxlint-disable-next-line one-way/replace-file -- The header shows whether the cache is complete.
      writeFileSync(descriptor, Buffer.concat([headerOf(source, data), data]));
    } finally {
      closeSync(descriptor);
    }
  } catch {
    // The cache is optional.
  }
}
