/** Thrown when a simulation finds that one of the system's guarantees was violated. */
export class SimFailure extends Error {
  override readonly name = 'SimFailure';
}
