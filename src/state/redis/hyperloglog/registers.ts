/** The mathematics of a HyperLogLog: which register an element raises, and the count that the registers stand for. */
import { INT64_MIN } from '../../../api/redis/numbers.ts';

const INDEX_BITS = 14;
export const REGISTERS = 1 << INDEX_BITS;
/** The rank of a hash whose bits after the index are all zero. */
const RANK_MAX = 64 - INDEX_BITS + 1;

const SEED = 0xadc8_3b19;
const FACTOR_HIGH = 0xc6a4_a793;
const FACTOR_LOW = 0x5bd1_e995;

/** A 64-bit integer in two halves, with the steps of MurmurHash64A. A bigint would allocate memory at each step. */
class Word {
  high = 0;
  low = 0;

  set(high: number, low: number): this {
    this.high = high | 0;
    this.low = low | 0;
    return this;
  }

  /** Reads eight little-endian bytes. Those beyond the end are zero. */
  read(text: string, at: number): this {
    return this.set(int32At(text, at + 4), int32At(text, at));
  }

  xor({ high, low }: Word): this {
    return this.set(this.high ^ high, this.low ^ low);
  }

  /** `word ^= word >> 47` */
  fold(): this {
    return this.set(this.high, this.low ^ (this.high >>> 15));
  }

  multiply(): this {
    const low = Math.imul(this.low, FACTOR_LOW);
    // The product is off by at most 2^10, and the exact difference is a multiple of 2^32.
    const carry = Math.round(((this.low >>> 0) * FACTOR_LOW - (low >>> 0)) / 2 ** 32);
    return this.set(carry + Math.imul(this.high, FACTOR_LOW) + Math.imul(this.low, FACTOR_HIGH), low);
  }
}

function int32At(text: string, from: number): number {
  let value = 0;
  for (let at = Math.min(from + 4, text.length) - 1; at >= from; at--)
    value = (value << 8) | text.charCodeAt(at);
  return value;
}

const hash = /* @__PURE__ */ new Word();
const block = /* @__PURE__ */ new Word();

/** The result is valid until the next call. */
function murmurHash64A(text: string): Word {
  hash.set(0, text.length).multiply().xor(block.set(0, SEED));
  let at = 0;
  for (; at + 8 <= text.length; at += 8)
    hash.xor(block.read(text, at).multiply().fold().multiply()).multiply();
  if (at < text.length) hash.xor(block.read(text, at)).multiply();
  return hash.fold().multiply().fold();
}

/** Counts from 1, and is 33 if no bit is set. */
const lowestSetBit = (bits: number): number => (bits === 0 ? 33 : 32 - Math.clz32(bits & -bits));

/** The low bits of an element's hash select a register. The rank is the position of the lowest set bit among the others. */
export function registerOf(element: string): { readonly index: number; readonly rank: number } {
  const { high, low } = murmurHash64A(element);
  const rest = low >>> INDEX_BITS;
  const rank = rest === 0 ? 32 - INDEX_BITS + lowestSetBit(high) : lowestSetBit(rest);
  return { index: low & (REGISTERS - 1), rank };
}

/** 1 / (2 ln 2) */
const ALPHA = 0.721_347_520_444_481_7;

/** Algorithm 6 of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017), which Redis uses too. */
export function estimate(registers: Uint8Array): bigint {
  const histogram = new Uint16Array(64);
  for (let index = 0; index < REGISTERS; index++) (histogram[registers[index] as number] as number)++;
  const share = (rank: number): number => (histogram[rank] as number) / REGISTERS;
  let sum = tau(1 - share(RANK_MAX));
  for (let rank = RANK_MAX - 1; rank > 0; rank--) sum = (sum + share(rank)) / 2;
  const count = Math.round((ALPHA * REGISTERS) / (sum + sigma(share(0))));
  // Only registers that a client has written directly can overflow.
  return count < 2 ** 63 ? BigInt(count) : INT64_MIN;
}

/** The correction for the share of the registers that are empty. */
function sigma(share: number): number {
  if (share === 1) return Infinity;
  for (let sum = share, power = share * share, weight = 1; ; power *= power, weight *= 2) {
    const next = sum + power * weight;
    if (next === sum) return sum;
    sum = next;
  }
}

/** The correction for saturated registers, from the share of the others. */
function tau(share: number): number {
  if (share === 0) return 0;
  for (let sum = 1 - share, root = Math.sqrt(share), weight = 0.5; ; root = Math.sqrt(root), weight /= 2) {
    const next = sum - (1 - root) * (1 - root) * weight;
    if (next === sum) return sum / 3;
    sum = next;
  }
}
