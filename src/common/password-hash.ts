import { randomBytes, scrypt, type ScryptOptions } from 'node:crypto';
import { oneAtATime } from '../base/one-at-a-time.ts';

/** The stored form of a password. */
export interface PasswordHash {
  /** Base64, like the hash. */
  readonly salt: string;
  readonly hash: string;
  /** The scrypt parameters: cost, block size, parallelization. */
  readonly cost: readonly [n: number, r: number, p: number];
}

/** How a server hashes and checks passwords. Both methods call back in a later turn, with null if the computation failed. */
export interface PasswordHasher {
  hash(password: string, done: (hash: PasswordHash | null) => void): void;
  check(password: string, hash: PasswordHash, done: (matches: boolean | null) => void): void;
}

/** About 0.1 s of one core and 16 MiB of memory, as OWASP's cheat sheet on password storage recommends. */
export const COST = [2 ** 14, 8, 5] as const;
export const HASH_BYTES = 32;
export const SALT_BYTES = 16;
/** A hash that needs more memory matches no password. */
const MEMORY_BYTES_MAX = 64 * 1024 * 1024;

export const scryptOptions = ([N, r, p]: PasswordHash['cost']): ScryptOptions => ({
  N,
  r,
  p,
  maxmem: MEMORY_BYTES_MAX,
});

/**
 * Hashes a password in a client; servers use `PasswordThread`. Calls run one at a time, because an embedded server shares the libuv
 * thread pool with its application.
 */
export const hashPassword: (password: string) => Promise<PasswordHash> = oneAtATime((password: string) => {
  const salt = randomBytes(SALT_BYTES);
  return new Promise<PasswordHash>((resolve, reject) => {
    scrypt(password.normalize('NFC'), salt, HASH_BYTES, scryptOptions(COST), (error, hash) => {
      if (error === null)
        resolve({ salt: salt.toString('base64'), hash: hash.toString('base64'), cost: COST });
      else reject(error);
    });
  });
});
