/** A failed assertion is a bug in kvraft, never a problem with the environment or a caller's input. */
export class AssertionError extends Error {
  override readonly name = 'AssertionError';
}

/**
 * Throws if an invariant is violated. Assertions stay enabled in production, because a server in an
 * impossible state must not continue to acknowledge writes.
 */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}

/** Marks the branch that an exhaustive `switch` cannot reach; the type checker proves it. */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable: ${String(value)}`);
}
