/** The memory of leaves. A leaf is copied when it grows or is split, and allocating a buffer costs several times as much as that copy. */

export interface LeafMemory {
  readonly bytes: Uint8Array;
  /** The offset of each entry, and then that of their end. Further items are left over from an earlier use. */
  readonly starts: number[];
  /** True if it has a buffer of its own, in one of the sizes that are reused. */
  readonly isReusable: boolean;
}

/**
 * Creates the `starts` for a number of entries. V8 has several representations of arrays, and code that writes to more than one of
 * them is several times slower, so all are created here.
 */
export function newStarts(entries: number): number[] {
  const starts = new Array<number>(entries + 1);
  starts[0] = 0;
  return starts;
}

const STEP_BYTES = 512;
export const REUSED_BYTES_MAX = 16 * STEP_BYTES;
/** The limit for the unused memory of each size. */
const SPARE_BYTES_MAX = 256 * 1024;

/** Indexed by the size in steps. */
const spares = /* @__PURE__ */ Array.from(
  { length: 1 + REUSED_BYTES_MAX / STEP_BYTES },
  (): LeafMemory[] => [],
);

/** Memory that is not for a page can be part of a buffer that Node.js shares, which is cheaper but must not be held for long. */
export function allocate(bytes: number, isForPage: boolean): LeafMemory {
  if (bytes > REUSED_BYTES_MAX)
    return { bytes: Buffer.allocUnsafeSlow(bytes), starts: newStarts(0), isReusable: false };
  if (!isForPage) {
    const size = Math.min(REUSED_BYTES_MAX, bytes + 64 + (bytes >>> 2));
    return { bytes: Buffer.allocUnsafe(size), starts: newStarts(0), isReusable: false };
  }
  const steps = Math.max(1, Math.ceil(bytes / STEP_BYTES));
  return (
    (spares[steps] as LeafMemory[]).pop() ?? {
      bytes: Buffer.allocUnsafeSlow(steps * STEP_BYTES),
      starts: newStarts(0),
      isReusable: true,
    }
  );
}

/** Nothing may use the memory afterwards. */
export function recycle(memory: LeafMemory): void {
  if (!memory.isReusable) return;
  const { length } = memory.bytes;
  const unused = spares[length / STEP_BYTES] as LeafMemory[];
  if (unused.length * length < SPARE_BYTES_MAX) unused.push(memory);
}
