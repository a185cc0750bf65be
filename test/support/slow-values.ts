// Preloaded into a server. A value that names this process, or `all`, takes a millisecond to store, as if the
// old value had to be read from a cold disk.
import { syncBuiltinESMExports } from 'node:module';
import zlib from 'node:zlib';

const slow = [process.pid, 'all'].map((who) => Buffer.from(`slow in ${who}`));
const neverSet = new Int32Array(new SharedArrayBuffer(4));
const { crc32 } = zlib;

Object.assign(zlib, {
  crc32(data: Uint8Array | string, seed?: number): number {
    if (typeof data !== 'string' && slow.some((value) => value.equals(data))) Atomics.wait(neverSet, 0, 0, 1);
    return crc32(data, seed);
  },
});
syncBuiltinESMExports();
