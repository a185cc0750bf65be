/** The 64-bit hash XXH3 with its default secret and no seed. Clients compute it to compare it with the reply of DIGEST. */

const SECRET = /* @__PURE__ */ viewOf(
  /* @__PURE__ */ Buffer.from(
    'b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671fcb79e64eccc0e578825ad07dccff7221' +
      'b8084674f743248ee03590e6813a264c3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8' +
      'a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364eac5ac8334d3ebc3c581a0fffa1363eb' +
      '170ddd51b7f0da49d316552629d4689e2b16be587d47a1fc8ff8b8d17ad031ce45cb3a8f95160428afd7fbcabb4b407e',
    'hex',
  ),
);

const PRIMES_32 = [0x9e37_79b1n, 0x85eb_ca77n, 0xc2b2_ae3dn] as const;
// prettier-ignore
const PRIMES_64 = [
  0x9e37_79b1_85eb_ca87n, 0xc2b2_ae3d_27d4_eb4fn, 0x1656_67b1_9e37_79f9n, 0x85eb_ca77_c2b2_ae63n, 0x27d4_eb2f_1656_67c5n,
] as const;
const MIXERS = [0x1656_6791_9e37_79f9n, 0x9fb2_1c65_1e98_df25n] as const;

/** A long input consists of stripes of eight lanes. The accumulators are scrambled after each block of stripes. */
const LANES = 8;
const STRIPE_BYTES = 8 * LANES;
const BLOCK_STRIPES = 16;
const LAST_STRIPE_OF_SECRET = 128;

function viewOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length);
}

const wrap = (value: bigint): bigint => BigInt.asUintN(64, value);
const half = (view: DataView, at: number): bigint => BigInt(view.getUint32(at, true));
const word = (view: DataView, at: number): bigint => view.getBigUint64(at, true);
const shifted = (value: bigint, bits: bigint): bigint => value ^ (value >> bits);
const rotated = (value: bigint, bits: bigint): bigint => wrap(value << bits) | (value >> (64n - bits));
const folded = (a: bigint, b: bigint): bigint => wrap(shifted(a * b, 64n));
const avalanche = (sum: bigint): bigint => shifted(wrap(shifted(wrap(sum), 37n) * MIXERS[0]), 32n);
const secretPair = (at: number): bigint => word(SECRET, at) ^ word(SECRET, at + 8);

const mixed = (input: DataView, at: number, secretAt: number): bigint =>
  folded(word(input, at) ^ word(SECRET, secretAt), word(input, at + 8) ^ word(SECRET, secretAt + 8));

export function xxh3(bytes: Uint8Array): bigint {
  const [input, { length }] = [viewOf(bytes), bytes];
  if (length <= 3) return hashUpTo3(input, length);
  if (length <= 8) return hashUpTo8(input, length);
  if (length <= 16) return hashUpTo16(input, length);
  const start = BigInt(length) * PRIMES_64[0];
  if (length <= 128) return avalanche(start + sumFromBothEnds(input, length));
  return avalanche(length <= 240 ? sumUpTo240(input, length, start) : start + sumOfStripes(input, length));
}

function hashUpTo3(input: DataView, length: number): bigint {
  const byte = (at: number): bigint => BigInt(input.getUint8(at));
  const keyed =
    length === 0
      ? secretPair(56)
      : ((byte(length >> 1) << 24n) | (byte(0) << 16n) | BigInt(length << 8) | byte(length - 1)) ^
        (half(SECRET, 0) ^ half(SECRET, 4));
  return shifted(wrap(shifted(wrap(shifted(keyed, 33n) * PRIMES_64[1]), 29n) * PRIMES_64[2]), 32n);
}

function hashUpTo8(input: DataView, length: number): bigint {
  const keyed = ((half(input, 0) << 32n) | half(input, length - 4)) ^ secretPair(8);
  const hash = wrap((keyed ^ rotated(keyed, 49n) ^ rotated(keyed, 24n)) * MIXERS[1]);
  return shifted(wrap((hash ^ ((hash >> 35n) + BigInt(length))) * MIXERS[1]), 28n);
}

function hashUpTo16(input: DataView, length: number): bigint {
  const [low, high] = [word(input, 0) ^ secretPair(24), word(input, length - 8) ^ secretPair(40)];
  const swappedLow = input.getBigUint64(0) ^ SECRET.getBigUint64(24) ^ SECRET.getBigUint64(32);
  return avalanche(BigInt(length) + swappedLow + high + folded(low, high));
}

function sumFromBothEnds(input: DataView, length: number): bigint {
  let sum = 0n;
  for (let at = 0; 2 * at < length; at += 16)
    sum += mixed(input, at, 2 * at) + mixed(input, length - 16 - at, 2 * at + 16);
  return sum;
}

function sumUpTo240(input: DataView, length: number, start: bigint): bigint {
  let sum = start;
  for (let at = 0; at < 128; at += 16) sum += mixed(input, at, at);
  sum = avalanche(sum);
  for (let at = 128; at + 16 <= length; at += 16) sum += mixed(input, at, at - 125);
  return sum + mixed(input, length - 16, 119);
}

function sumOfStripes(input: DataView, length: number): bigint {
  const [[a, b, c], [p, q, r, s, t]] = [PRIMES_32, PRIMES_64];
  const lanes = viewOf(new Uint8Array(STRIPE_BYTES));
  for (const [lane, prime] of [c, p, q, r, s, b, t, a].entries()) lanes.setBigUint64(8 * lane, prime, true);
  const halves = Float64Array.from({ length: 2 * LANES }, (_, at) => lanes.getUint32(4 * at, true));
  for (let stripe = 0; (stripe + 1) * STRIPE_BYTES < length; stripe++) {
    accumulate(halves, input, stripe * STRIPE_BYTES, 8 * (stripe % BLOCK_STRIPES));
    if (stripe % BLOCK_STRIPES === BLOCK_STRIPES - 1) scramble(halves);
  }
  accumulate(halves, input, length - STRIPE_BYTES, LAST_STRIPE_OF_SECRET - 7);
  for (let at = 0; at < 2 * LANES; at += 2) {
    lanes.setUint32(4 * at, halves[at] as number, true);
    lanes.setUint32(4 * at + 4, highHalfAt(halves, at), true);
  }
  let sum = 0n;
  for (let at = 0; at < STRIPE_BYTES; at += 16) sum += mixed(lanes, at, 11 + at);
  return sum;
}

// BigInt is too slow for megabytes. Each accumulator is therefore two doubles, its low and its high half, with the carries left in them.

const highHalfAt = (halves: Float64Array, at: number): number =>
  ((halves[at + 1] as number) + Math.floor((halves[at] as number) / 2 ** 32)) >>> 0;

/** The high half of the product of two unsigned 32-bit numbers. The rounding removes the error of the inexact product. */
const carryOf = (a: number, b: number): number => Math.round((a * b - (Math.imul(a, b) >>> 0)) / 2 ** 32);

function accumulate(halves: Float64Array, input: DataView, from: number, secretFrom: number): void {
  for (let at = 0; at < 2 * LANES; at += 2) {
    const low = input.getUint32(from + 4 * at, true);
    const high = input.getUint32(from + 4 * at + 4, true);
    const a = (low ^ SECRET.getUint32(secretFrom + 4 * at, true)) >>> 0;
    const b = (high ^ SECRET.getUint32(secretFrom + 4 * at + 4, true)) >>> 0;
    (halves[at ^ 2] as number) += low;
    (halves[(at ^ 2) + 1] as number) += high;
    (halves[at] as number) += Math.imul(a, b) >>> 0;
    (halves[at + 1] as number) += carryOf(a, b);
  }
}

function scramble(halves: Float64Array): void {
  const prime = Number(PRIMES_32[0]);
  for (let at = 0; at < 2 * LANES; at += 2) {
    const high = highHalfAt(halves, at);
    const secretAt = LAST_STRIPE_OF_SECRET + 4 * at;
    const low = ((halves[at] as number) ^ (high >>> 15) ^ SECRET.getUint32(secretAt, true)) >>> 0;
    halves[at] = Math.imul(low, prime) >>> 0;
    halves[at + 1] =
      carryOf(low, prime) + (Math.imul(high ^ SECRET.getUint32(secretAt + 4, true), prime) >>> 0);
  }
}
