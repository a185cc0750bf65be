/** Below, `set` is done before `fill` has begun. */
const FILLED_BYTES_MIN = 256;

/**
 * Copies `source` to `target` from `at` on, where one of them is memory that threads share and no other thread uses meanwhile. V8 copies such
 * memory byte by byte unless both places are aligned alike, ten times as slowly as `memcpy`, which is what `fill` of Node.js calls.
 */
export function copyShared(source: Uint8Array, target: Buffer, at: number): void {
  if (source.length < FILLED_BYTES_MIN) target.set(source, at);
  else target.fill(source, at, at + source.length);
}
