/** V8 starts a collection when external memory has grown enough since the last one. 64 MiB suffices. */
const PRESSURE_BYTES = 80 * 1024 * 1024;

/**
 * Triggers an incremental garbage collection. `gc()` would also drop the hidden classes that have no live
 * instances, and the optimized code that depends on them, which doubles CPU use for seconds when load
 * resumes. Instead, this makes V8 start a collection by allocating memory that is never touched, and so never
 * committed.
 */
export function beginCollection(): void {
  try {
    void new ArrayBuffer(PRESSURE_BYTES);
  } catch {
    // Out of memory. V8 has already run a full collection before throwing.
  }
}
