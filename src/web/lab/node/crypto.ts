/** A browser implementation of the parts of `node:crypto` that the simulated servers use. */
import { hmac } from '@noble/hashes/hmac.js';
import { scrypt as deriveKey } from '@noble/hashes/scrypt.js';
import { sha256 } from '@noble/hashes/sha2.js';
import { utf8ToBytes } from '@noble/hashes/utils.js';

type Input = string | Uint8Array;

const bytesOf = (input: Input): Uint8Array => (typeof input === 'string' ? utf8ToBytes(input) : input);

interface Hash {
  update(bytes: Uint8Array): unknown;
  digest(): Uint8Array;
}

/** An incremental hash with Node's interface. */
class Digest {
  readonly #hash: Hash;

  constructor(hash: Hash) {
    this.#hash = hash;
  }

  update(input: Input): this {
    this.#hash.update(bytesOf(input));
    return this;
  }

  digest(): Buffer;
  digest(encoding: BufferEncoding): string;
  digest(encoding?: BufferEncoding): Buffer | string {
    const bytes = Buffer.from(this.#hash.digest());
    return encoding === undefined ? bytes : bytes.toString(encoding);
  }
}

/** The code that runs in the lab uses only SHA-256. */
export const createHash = (_algorithm: 'sha256'): Digest => new Digest(sha256.create());

export const hash = (algorithm: 'sha256', input: Input, encoding: BufferEncoding): string =>
  createHash(algorithm).update(input).digest(encoding);

export const createHmac = (_algorithm: 'sha256', key: Input): Digest =>
  new Digest(hmac.create(sha256, bytesOf(key)));

export const randomFillSync = <T extends Int32Array | Uint8Array>(target: T): T =>
  crypto.getRandomValues(target as T & Int32Array<ArrayBuffer>);

export const randomBytes = (size: number): Buffer => Buffer.from(randomFillSync(new Uint8Array(size)));

export function timingSafeEqual(a: Uint8Array, b: Uint8Array): boolean {
  let difference = a.length ^ b.length;
  a.forEach((byte, at) => (difference |= byte ^ (b[at] ?? 0)));
  return difference === 0;
}

export function scrypt(
  password: Input,
  salt: Uint8Array,
  size: number,
  { N = 16_384, r = 8, p = 1 }: { readonly N?: number; readonly r?: number; readonly p?: number },
  done: (error: Error | null, key: Buffer) => void,
): void {
  done(null, Buffer.from(deriveKey(bytesOf(password), salt, { N, r, p, dkLen: size })));
}
