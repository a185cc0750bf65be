import { messageOf } from '../../common/errors.ts';

/** Thrown when a simulation finds that one of the system's guarantees was violated. */
export class SimFailure extends Error {
  override readonly name = 'SimFailure';
}

/** Runs a check of invariants, and turns any error into a `SimFailure`. */
export function guarded(check: () => void): void {
  try {
    check();
  } catch (error) {
    throw error instanceof SimFailure ? error : new SimFailure(messageOf(error), { cause: error });
  }
}
