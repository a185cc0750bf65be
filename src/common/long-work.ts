/**
 * Lets the owner of the process tune the garbage collector while one request blocks the event loop, and no timer can fire. Long work
 * calls `onStep` every fraction of a millisecond. The callback must not affect any result.
 */
export const longWork = { onStep: (): void => undefined };
