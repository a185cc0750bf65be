/** SHA-256 (FIPS 180-4) of a stream. Browsers hash only whole buffers, and only on pages that are served securely. */

const primes: number[] = [];
for (let number = 2; primes.length < 64; number++)
  if (primes.every((prime) => number % prime !== 0)) primes.push(number);

/** The first 32 bits after the point of a root, computed with integers. */
function fractionOfRoot(number: number, degree: bigint): number {
  const scaled = BigInt(number) << (32n * degree);
  let root = 0n;
  for (let bit = 1n << 36n; bit > 0n; bit >>= 1n) if ((root | bit) ** degree <= scaled) root |= bit;
  return Number(BigInt.asIntN(32, root));
}

const ROUND_CONSTANTS = Int32Array.from(primes, (prime) => fractionOfRoot(prime, 3n));
const BLOCK_BYTES = 64;

const rotated = (word: number, bits: number): number => (word >>> bits) | (word << (32 - bits));

export class Sha256 {
  readonly #state = Int32Array.from(primes.slice(0, 8), (prime) => fractionOfRoot(prime, 2n));
  readonly #block = new Uint8Array(BLOCK_BYTES);
  readonly #view = new DataView(this.#block.buffer);
  readonly #words = new Int32Array(64);
  #length = 0;

  update(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      const filled = this.#length % BLOCK_BYTES;
      const part = bytes.subarray(at, at + BLOCK_BYTES - filled);
      this.#block.set(part, filled);
      at += part.length;
      this.#length += part.length;
      if (filled + part.length === BLOCK_BYTES) this.#compress();
    }
  }

  /** Ends the hash. */
  digest(): Uint8Array {
    const padding = new Uint8Array(BLOCK_BYTES - ((this.#length + 8) % BLOCK_BYTES) + 8);
    padding[0] = 0x80;
    new DataView(padding.buffer).setBigUint64(padding.length - 8, BigInt(this.#length) * 8n);
    this.update(padding);
    for (const [at, word] of this.#state.entries()) this.#view.setInt32(4 * at, word);
    return this.#block.slice(0, 32);
  }

  #compress(): void {
    const [words, state] = [this.#words, this.#state];
    const word = (at: number): number => words[at] as number;
    for (let at = 0; at < 16; at++) words[at] = this.#view.getInt32(4 * at);
    for (let at = 16; at < 64; at++) {
      const far = word(at - 15);
      const near = word(at - 2);
      words[at] =
        word(at - 16) +
        (rotated(far, 7) ^ rotated(far, 18) ^ (far >>> 3)) +
        word(at - 7) +
        (rotated(near, 17) ^ rotated(near, 19) ^ (near >>> 10));
    }
    let [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0, g = 0, h = 0] = state;
    for (let at = 0; at < 64; at++) {
      const choice = (rotated(e, 6) ^ rotated(e, 11) ^ rotated(e, 25)) + ((e & f) ^ (~e & g));
      const first = h + choice + (ROUND_CONSTANTS[at] as number) + word(at);
      const second = (rotated(a, 2) ^ rotated(a, 13) ^ rotated(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
      h = g;
      g = f;
      f = e;
      e = (d + first) | 0;
      d = c;
      c = b;
      b = a;
      a = (first + second) | 0;
    }
    for (const [at, value] of [a, b, c, d, e, f, g, h].entries()) state[at] = (state[at] as number) + value;
  }
}
