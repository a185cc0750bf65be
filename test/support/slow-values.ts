// Preloaded into a server. A value that names this process, or `all`, takes 2 ms to store, as if the
// old value had to be read from a cold disk.
import { syncBuiltinESMExports } from 'node:module';
import zlib from 'node:zlib';

const slow = [process.pid, 'all'].map((who) => Buffer.from(`slow in ${who}`));
const neverSet = new Int32Array(new SharedArrayBuffer(4));
const { crc32 } = zlib;
/** Negative after a wait that took too long, as most do on a busy machine. The next values make up for it. */
let owedMs = 0;

function block(): void {
  owedMs += 2;
  if (owedMs <= 0) return;
  const beganMs = performance.now();
  Atomics.wait(neverSet, 0, 0, owedMs);
  owedMs -= performance.now() - beganMs;
}

Object.assign(zlib, {
  crc32(data: Uint8Array | string, seed?: number): number {
    if (typeof data !== 'string' && slow.some((value) => value.equals(data))) block();
    return crc32(data, seed);
  },
});
syncBuiltinESMExports();
