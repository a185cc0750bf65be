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
