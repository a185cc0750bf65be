// Preloaded into a server. Encoding or decoding a Redis request whose last argument is `SLOW_ARGUMENT` blocks the server, as
// millions of arguments do on a busy machine.

/** Long enough to be copied by `writeText`. */
export const SLOW_ARGUMENT = 'slow argument'.padEnd(100, '.');
export const BLOCKED_MS = 2_500;

const neverSet = new Int32Array(new SharedArrayBuffer(4));

function blockIn(method: string, isSlow: (argument: unknown, result: unknown) => boolean): void {
  const prototype = Buffer.prototype as object;
  const original = Reflect.get(prototype, method) as (...args: unknown[]) => unknown;
  Reflect.set(prototype, method, function (this: Buffer, ...args: unknown[]) {
    const result = original.apply(this, args);
    if (isSlow(args[0], result)) Atomics.wait(neverSet, 0, 0, BLOCKED_MS);
    return result;
  });
}

blockIn('latin1Write', (text) => text === SLOW_ARGUMENT);
blockIn('latin1Slice', (_, text) => String(text).length > 1e6 && String(text).endsWith(SLOW_ARGUMENT));
