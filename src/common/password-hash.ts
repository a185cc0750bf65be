import { createHash, randomBytes, scrypt, type ScryptOptions } from 'node:crypto';
import { oneAtATime } from '../base/one-at-a-time.ts';

/** The stored form of a user's passwords. */
export interface PasswordHash {
  /** Base64, like the hash. */
  readonly salt: string;
  readonly hash: string;
  /** The scrypt parameters: cost, block size, parallelization. */
  readonly cost: readonly [n: number, r: number, p: number];
  /** What scrypt receives instead of the password: its SHA-256 digest in hexadecimal, or nothing, so that any password matches. From release 6. */
  readonly input?: 'sha256' | 'none';
  /** With `sha256`: the hashes of further passwords. They share the salt, so a login takes one computation. */
  readonly others?: readonly string[];
}

/** One password, or those of a Redis user: their SHA-256 digests in hexadecimal, or any password. */
export type Passwords =
  | string
  | { readonly input: 'sha256'; readonly digests: readonly string[] }
  | { readonly input: 'none' };

export const sha256Of = (text: string): string => createHash('sha256').update(text).digest('hex');

/** The text that a `PasswordHasher` must check for a login with this password. */
export function inputOf(password: string, hash: PasswordHash | null): string {
  if (hash?.input === undefined) return password.normalize('NFC');
  return hash.input === 'sha256' ? sha256Of(password) : '';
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

/** Calls run one at a time, because an embedded server shares the libuv thread pool with its application. */
const derive = oneAtATime(
  (input: string, salt: Uint8Array) =>
    new Promise<string>((resolve, reject) => {
      scrypt(input.normalize('NFC'), salt, HASH_BYTES, scryptOptions(COST), (error, hash) => {
        if (error === null) resolve(hash.toString('base64'));
        else reject(error);
      });
    }),
);

/** Hashes passwords in a client; servers use `PasswordThread`. */
export async function hashPassword(
  passwords: Passwords,
  salt: Buffer = randomBytes(SALT_BYTES),
): Promise<PasswordHash> {
  const common = { salt: salt.toString('base64'), hash: '', cost: COST };
  if (typeof passwords === 'string') return { ...common, hash: await derive(passwords, salt) };
  const inputs = passwords.input === 'none' ? [''] : passwords.digests.toSorted();
  const [hash = '', ...others] = await Promise.all(inputs.map((input) => derive(input, salt)));
  return { ...common, hash, input: passwords.input, ...(others.length > 0 && { others }) };
}

/** Whether a stored hash accepts exactly these passwords. */
export async function isHashOf(passwords: Passwords, stored: PasswordHash): Promise<boolean> {
  const textOf = ({ hash, cost, input, others }: PasswordHash): string =>
    JSON.stringify([hash, cost, input, others]);
  return textOf(await hashPassword(passwords, Buffer.from(stored.salt, 'base64'))) === textOf(stored);
}
