/** For smaller buffers, `set` is faster than the call overhead of `fill`. */
const FILLED_BYTES_MIN = 256;

/**
 * Copies `source` into `target` at offset `at`, where one of them is shared memory that no other thread is
 * using. Unless both have the same alignment, V8 copies shared memory byte by byte, ten times slower than the
 * `memcpy` behind Node's `fill`.
 */
export function copyShared(source: Uint8Array, target: Buffer, at: number): void {
  if (source.length < FILLED_BYTES_MIN) target.set(source, at);
  else target.fill(source, at, at + source.length);
}
