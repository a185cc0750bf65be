/**
 * Lets the owner of the process tune the garbage collector while one request blocks the event loop, and no timer can fire. Long work
 * calls `onStep` every fraction of a millisecond. The callbacks must not affect any result.
 */
export const longWork = {
  onStep: (): void => undefined,
  beforeAllocation: (_bytes: number): void => undefined,
};

/** Allocates uninitialized memory for a copy of a large value. The earlier copies can be garbage that has to be collected first. */
export function allocateLarge(bytes: number): Buffer {
  longWork.beforeAllocation(bytes);
  return Buffer.allocUnsafeSlow(bytes);
}

/** Smaller chunks take little memory, and their requests are too cheap for a look at the clock. */
const COUNTED_CHUNK_BYTES_MIN = 16 * 1024;

/**
 * Reports a client's input or output, or a copy of it that is about to be made. No timer fires while the event loop serves a thousand
 * sockets, each of which can have megabytes.
 */
export function countChunk({ length }: { readonly length: number }): void {
  if (length >= COUNTED_CHUNK_BYTES_MIN) longWork.beforeAllocation(length);
}

/** Copies a value that belongs to the store. */
export function copyOfValue(value: Uint8Array): Buffer {
  countChunk(value);
  return Buffer.from(value);
}
