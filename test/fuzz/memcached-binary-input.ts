import type { Prng } from '#dist/base/prng.js';
import { numbers, packet, type Packet } from '../support/server/protocols/memcached/wire/memcached-binary.ts';
import type { MemcachedLimits } from '#dist/server/protocols/memcached/wire/memcached-requests.js';
import { mutate, pick, pickWeighted, repeat } from './choices.ts';
import { evilKey } from './memcached-input.ts';

const keys = ['a', 'b', 'c', '\x80\0\r\n', ''] as const;
const noop = packet(0x0a);
/** A request that is embedded in values and must never be executed. */
const evil = packet(0x01, { key: evilKey, extras: numbers(0, 0) });
const times = [0, 0, 100, -1, 2_592_001, 2_000_000_000] as const;
const words = ['\x80', '\0', '\x01', noop, evil, '\x80\0\0\0'];

/** Generates random streams of packets, most of them well-formed. */
export class BinaryInput {
  readonly #prng: Prng;
  readonly #limits: MemcachedLimits;

  constructor(prng: Prng, limits: MemcachedLimits) {
    this.#prng = prng;
    this.#limits = limits;
  }

  /** Returns the bytes, one per character, and whether the stream was left unmutated. */
  stream(): { readonly input: string; readonly isWhole: boolean } {
    const prng = this.#prng;
    // Start with a valid packet, because any other first byte selects the text protocol.
    const input = noop + repeat(1 + prng.below(25), () => this.#packet()).join('');
    if (prng.chance(0.6)) return { input, isWhole: true };
    return { input: noop + mutate(prng, input.slice(noop.length), words), isWhole: false };
  }

  #packet(): string {
    const prng = this.#prng;
    const time = pick(prng, times);
    const given: Partial<Packet> = {
      key: pick(prng, keys),
      opaque: prng.uint32(),
      cas: BigInt(prng.chance(0.3) ? prng.below(12) : 0),
    };
    const opcode = (...opcodes: readonly number[]): number => pick(prng, opcodes);
    return pickWeighted(prng, [
      [5, () => packet(opcode(0x00, 0x09, 0x0c, 0x0d), given)],
      [
        5,
        () =>
          packet(opcode(0x01, 0x02, 0x03, 0x11, 0x12, 0x13), {
            ...given,
            extras: numbers(5, time),
            value: this.#value(),
          }),
      ],
      [2, () => packet(opcode(0x0e, 0x0f, 0x19, 0x1a), { ...given, value: this.#value() })],
      [2, () => packet(opcode(0x04, 0x14), given)],
      [2, () => packet(opcode(0x05, 0x06, 0x15, 0x16), { ...given, extras: numbers(2n, 7n, time) })],
      [2, () => packet(opcode(0x1c, 0x1d, 0x1e, 0x23, 0x24), { ...given, extras: numbers(time) })],
      [1, () => pick(prng, [noop, packet(0x0b), packet(0x08), packet(0x18, { extras: numbers(100) })])],
      [2, () => packet(prng.below(256), { ...given, value: pick(prng, ['', evil]) })],
      [
        1,
        () =>
          packet(0x01, { key: 'k'.repeat(this.#limits.keyBytesMax + 1), extras: numbers(0, 0), value: evil }),
      ],
    ])();
  }

  #value(): string {
    return pick(this.#prng, ['', 'x', '7', noop, evil, 'v'.repeat(50), 'v'.repeat(51), 'v'.repeat(250)]);
  }
}
