/** The memory of leaves. A leaf is copied when it grows or is split, and allocating a buffer costs several times as much as that copy. */

const STEP_BYTES = 512;
export const REUSED_BYTES_MAX = 16 * STEP_BYTES;
/** The limit for the unused memory of each size. */
const SPARE_BYTES_MAX = 256 * 1024;

/** Indexed by the size in steps. */
const spares = /* @__PURE__ */ Array.from({ length: 1 + REUSED_BYTES_MAX / STEP_BYTES }, (): Buffer[] => []);

/** Returns a buffer with memory of its own, which can be held for long. */
export function allocateLasting(bytes: number): Buffer {
  if (bytes > REUSED_BYTES_MAX) return Buffer.allocUnsafeSlow(bytes);
  const steps = Math.max(1, Math.ceil(bytes / STEP_BYTES));
  return (spares[steps] as Buffer[]).pop() ?? Buffer.allocUnsafeSlow(steps * STEP_BYTES);
}

/** Returns a buffer that can be part of one that Node.js shares, which is cheaper but must not be held for long. */
export const allocateTransient = (bytes: number): Buffer =>
  Buffer.allocUnsafe(Math.min(REUSED_BYTES_MAX, bytes + 64 + (bytes >>> 2)));

/** Takes a result of `allocateLasting` that nothing uses any more. */
export function recycle(buffer: Buffer): void {
  if (buffer.length > REUSED_BYTES_MAX) return;
  const unused = spares[buffer.length / STEP_BYTES] as Buffer[];
  if (unused.length * buffer.length < SPARE_BYTES_MAX) unused.push(buffer);
}
