import { createHmac, createSecretKey, hash, randomBytes, timingSafeEqual, type KeyObject } from 'node:crypto';
import type { FrameSeal } from '../../common/frame.ts';
import { SECRET_TOKEN_PREFIX } from '../../common/token.ts';

/*
 * Mutual authentication of cluster members with a shared secret, which is never sent. Both ends generate a
 * nonce for each connection. Each direction gets its own key, derived from the secret, the sender's role and
 * the first two frames, which contain the nonces and name both parties. Every later frame carries a seal (a
 * MAC) under that key, which proves that it comes from the authenticated peer, in order, on this connection.
 * See `docs/internals/peer-protocol.md` for the format.
 */

/** The local view of the cluster's shared secret. */
export interface ClusterSecret {
  /** The keys to use for a new connection. During rotation there are two, and either is accepted. */
  current(): readonly SecretKey[];
  /** Whether to reject peers that cannot prove that they know the secret. */
  readonly isRequired: boolean;
}

export interface SecretKey {
  /** Identifies the key without revealing it. */
  readonly name: string;
  readonly key: KeyObject;
}

export const KEY_NAME_CHARS = 16;
export const NONCE_BYTES = 32;
const SEAL_BYTES = 16;

export function secretKey(text: string): SecretKey {
  const key = createSecretKey(text, 'utf8');
  return { key, name: derive(key, 'name').toString('hex').slice(0, KEY_NAME_CHARS) };
}

/**
 * Derives a key. `caller` and `called` have the same length and nothing follows the others, so different purposes
 * never hash the same bytes.
 */
const derive = (
  key: KeyObject,
  purpose: 'caller' | 'called' | 'name' | 'token',
  ...said: readonly Buffer[]
): Buffer =>
  said
    .reduce((hmac, part) => hmac.update(part), createHmac('sha256', key).update(`kvraft ${purpose}`))
    .digest();

/** The token with which a command passes the protected mode of a client port. It does not reveal the secret, and opens no peer port. */
const tokenOf = ({ key }: SecretKey): string =>
  SECRET_TOKEN_PREFIX + derive(key, 'token').toString('base64url');

export function secretLogin(secret: ClusterSecret | null): { readonly token: string } | null {
  const [key] = secret?.current() ?? [];
  return key === undefined ? null : { token: tokenOf(key) };
}

export function isTokenOf(secret: ClusterSecret, token: string): boolean {
  const digest = (text: string): Buffer => hash('sha256', text, 'buffer');
  return secret.current().some((key) => timingSafeEqual(digest(tokenOf(key)), digest(token)));
}

/** The keys that a caller offers to authenticate with, and a nonce that makes the handshake unique. */
export interface SecretOffer {
  /** The key names. Empty if the caller has no secret. */
  readonly keys: readonly string[];
  readonly nonce: Uint8Array;
}

export const NO_OFFER: SecretOffer = { keys: [], nonce: Buffer.alloc(0) };

export const offerOf = (keys: readonly SecretKey[]): SecretOffer =>
  keys.length === 0 ? NO_OFFER : { keys: keys.map(({ name }) => name), nonce: newNonce() };

export const newNonce = (): Buffer => randomBytes(NONCE_BYTES);

/** The seals of both directions of a connection. */
export interface Seals {
  readonly caller: FrameSeal;
  readonly called: FrameSeal;
}

/** Derives both seals from the payloads of the caller's first frame (`hello`) and the callee's (`challenge`). */
export const sealsOf = ({ key }: SecretKey, hello: Buffer, challenge: Buffer): Seals => ({
  caller: new Seal(derive(key, 'caller', hello, challenge)),
  called: new Seal(derive(key, 'called', hello, challenge)),
});

/**
 * Frames up to this size are hashed in one call, which takes a third of the time of Node's `Hmac` and creates
 * no garbage.
 */
const SHORT_BYTES_MAX = 16 * 1024;
/** The block size of SHA-256. */
const BLOCK_BYTES = 64;
const DIGEST_BYTES = 32;
const NUMBER_BYTES = 8;

/** Scratch space for assembling the input of a one-shot hash. */
const scratch = Buffer.allocUnsafeSlow(BLOCK_BYTES + NUMBER_BYTES + SHORT_BYTES_MAX);

/** HMAC-SHA-256 over the frame number and the frame. The number detects omitted and repeated frames. */
class Seal implements FrameSeal {
  readonly bytes = SEAL_BYTES;
  readonly #key: KeyObject;
  /**
   * The padded key blocks of the inner and outer HMAC hashes. `#outer` has space for the inner digest after its block.
   */
  readonly #inner: Buffer;
  readonly #outer: Buffer;
  readonly #number = Buffer.alloc(NUMBER_BYTES);
  #frames = 0;

  constructor(key: Buffer) {
    this.#key = createSecretKey(key);
    const block = Buffer.concat([key], BLOCK_BYTES);
    this.#inner = block.map((byte) => byte ^ 0x36) as Buffer;
    this.#outer = Buffer.concat([block.map((byte) => byte ^ 0x5c)], BLOCK_BYTES + DIGEST_BYTES);
  }

  next(frame: readonly Buffer[]): Buffer {
    this.#number.writeUIntBE(this.#frames++, 2, 6);
    const bytes = frame.reduce((sum, part) => sum + part.length, 0);
    return bytes <= SHORT_BYTES_MAX ? this.#ofShort(frame) : this.#ofLong(frame);
  }

  isNext(frame: Buffer, seal: Buffer): boolean {
    return timingSafeEqual(this.next([frame]), seal);
  }

  #ofShort(frame: readonly Buffer[]): Buffer {
    let end = 0;
    for (const part of [this.#inner, this.#number, ...frame]) end += part.copy(scratch, end);
    this.#outer.write(hash('sha256', scratch.subarray(0, end), 'binary'), BLOCK_BYTES, 'latin1');
    return Buffer.from(hash('sha256', this.#outer, 'binary').slice(0, SEAL_BYTES), 'latin1');
  }

  #ofLong(frame: readonly Buffer[]): Buffer {
    const hmac = createHmac('sha256', this.#key).update(this.#number);
    for (const part of frame) hmac.update(part);
    return hmac.digest().subarray(0, SEAL_BYTES);
  }
}
