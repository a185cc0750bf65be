const PREFIX = 'kvraft: ';

/** Returns the last message that a `kvraft` child process has written to standard error, which after a failure is its error. */
export const lastMessageIn = (stderr: string): string | undefined =>
  stderr
    .split('\n')
    .findLast((line) => line.startsWith(PREFIX))
    ?.slice(PREFIX.length);
