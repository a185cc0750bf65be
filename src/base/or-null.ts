/** Returns null if `operation` throws, whatever the error. */
export function orNull<Result>(operation: () => Result): Result | null {
  try {
    return operation();
  } catch {
    return null;
  }
}
