/**
 * Wraps an asynchronous function so that its calls run in order, each after the previous one has settled. Use it for work in the
 * libuv thread pool that must leave the other threads to the write-ahead log.
 */
export function oneAtATime<Args extends readonly unknown[], Result>(
  run: (...args: Args) => Promise<Result>,
): (...args: Args) => Promise<Result> {
  let last: Promise<unknown> = Promise.resolve();
  return (...args) => {
    const result = last.then(() => run(...args));
    last = result.then(ignore, ignore);
    return result;
  };
}

const ignore = (): void => undefined;
