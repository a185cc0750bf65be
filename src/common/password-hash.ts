import { createHash, randomBytes, scrypt, type ScryptOptions } from 'node:crypto';
import { oneAtATime } from '../base/one-at-a-time.ts';

/** The stored form of a user's passwords. */
export interface PasswordHash {
  /** Base64, like the hash. */
  readonly salt: string;
  readonly hash: string;
  /** The scrypt parameters: cost, block size, parallelization. */
  readonly cost: readonly [n: number, r: number, p: number];
  /** With `sha256`, scrypt receives the password's digest in hexadecimal. With `none`, any password matches on a Redis port. From release 6. */
  readonly input?: 'sha256' | 'none';
  /** With `sha256`: the hashes of further passwords. They share the salt, so a login takes one computation. */
  readonly others?: readonly string[];
}

/** Stands for the hash in a set without passwords, and in one that accepts any. */
const NO_HASH = '-';

/** Whether a password is from a `redis.conf` or ACL SETUSER, which includes `nopass`. */
export const isRedisPassword = ({ input }: PasswordHash): boolean => input !== undefined;

/** The hashes of the single passwords. */
export const hashesOf = (password: PasswordHash | null): readonly string[] =>
  password === null || password.hash === NO_HASH ? [] : [password.hash, ...(password.others ?? [])];

/** The stored form of the passwords of a user with ACL rules: the hashes of their digests with this salt, or any password. */
export function passwordSetOf(salt: string, hashes: readonly string[] | 'any'): PasswordHash {
  if (hashes === 'any') return { salt, hash: NO_HASH, cost: COST, input: 'none' };
  const [hash = NO_HASH, ...others] = hashes;
  return { salt, hash, cost: COST, input: 'sha256', ...(others.length > 0 && { others }) };
}

/** A text that differs for any two sets of passwords, or salts. */
export const identityOf = (password: PasswordHash | null): string =>
  JSON.stringify([password?.salt, password?.hash, password?.input, password?.others]);

export const sha256Of = (text: string): string => createHash('sha256').update(text).digest('hex');

/** The text that a `PasswordHasher` must check for a login with this password. */
export function inputOf(password: string, hash: PasswordHash | null): string {
  return hash?.input === 'sha256' ? sha256Of(password) : password.normalize('NFC');
}

/** How a server hashes and checks passwords. Both methods call back in a later turn, with null if the computation failed. */
export interface PasswordHasher {
  /** The default salt is a new one. */
  hash(password: string, done: (hash: PasswordHash | null) => void, salt?: Buffer): void;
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

/** Hashes a password in a client; servers use `PasswordThread`. */
export async function hashPassword(
  password: string,
  salt: Buffer = randomBytes(SALT_BYTES),
): Promise<PasswordHash> {
  return { salt: salt.toString('base64'), hash: await derive(password, salt), cost: COST };
}

/** Whether a stored hash is that of exactly this password. */
export async function isHashOf(password: string, stored: PasswordHash): Promise<boolean> {
  const own = await hashPassword(password, Buffer.from(stored.salt, 'base64'));
  return identityOf(own) === identityOf(stored) && String(own.cost) === String(stored.cost);
}
