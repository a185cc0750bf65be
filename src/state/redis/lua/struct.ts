/** The `struct` library: packs values into binary strings, with the sizes of a 64-bit little-endian machine. */
import { appendFloat, decodeFloat } from './floats.ts';
import { beforeNul, type Library, type Lua, toUnsignedLong } from './lua.ts';

const SIZES: Readonly<Record<string, number>> = {
  b: 1,
  B: 1,
  h: 2,
  H: 2,
  l: 8,
  L: 8,
  T: 8,
  f: 4,
  d: 8,
  x: 1,
};
const INTEGERS = 'bBhHlLTiI';
const INTEGER_BYTES_MAX = 32;
const OPTION_WORK = 20;
const INTEGER_BYTE_WORK = 20;

/** Iterates over the options of the format string in the first argument. */
class Format {
  option = '';
  size = 0;
  isLittleEndian = true;
  readonly #lua: Lua;
  readonly #text: string;
  #at = 0;
  #alignment = 1;

  constructor(lua: Lua) {
    this.#lua = lua;
    this.#text = beforeNul(lua.checkString(1));
  }

  /** Advances to the next option. Returns false at the end. */
  next(): boolean {
    this.#lua.spend(OPTION_WORK);
    this.option = this.#text.charAt(this.#at++);
    if (this.option === 'c') {
      this.size = this.#number(1);
    } else if (this.option === 'i' || this.option === 'I') {
      this.size = this.#number(4);
      if (this.size > INTEGER_BYTES_MAX) {
        this.#lua.error(`integral size ${this.size} is larger than limit of ${INTEGER_BYTES_MAX}`);
      }
    } else {
      this.size = SIZES[this.option] ?? 0;
    }
    return this.option !== '';
  }

  /** The number of bytes that align the current option at `offset`. */
  padding(offset: number): number {
    if (this.size === 0 || this.option === 'c') return 0;
    const unit = Math.min(this.size, this.#alignment);
    return (unit - (offset & (unit - 1))) & (unit - 1);
  }

  /** Applies an option that stands for no value. */
  control(): void {
    if (this.option === '<' || this.option === '>') {
      this.isLittleEndian = this.option === '<';
    } else if (this.option === '!') {
      const alignment = (this.#alignment = this.#number(8));
      if (alignment === 0 || (alignment & (alignment - 1)) !== 0) {
        this.#lua.error(`alignment ${alignment} is not a power of 2`);
      }
    } else if (this.option !== ' ') {
      this.#lua.argumentError(1, `invalid format option '${this.option}'`);
    }
  }

  #number(fallback: number): number {
    let value: number | null = null;
    for (; /\d/.test(this.#text.charAt(this.#at)); this.#at++) {
      this.#lua.spend(OPTION_WORK);
      value = (value ?? 0) * 10 + Number(this.#text.charAt(this.#at));
      if (value >= 2 ** 31) this.#lua.error('integral size overflow');
    }
    return value ?? fallback;
  }
}

function pack(lua: Lua): number {
  const format = new Format(lua);
  let index = 2;
  // In Redis, the first missing argument is reported as nil.
  lua.pushNil();
  lua.clearOutput();
  while (format.next()) {
    const { option, size, isLittleEndian } = format;
    lua.append('\0'.repeat(format.padding(lua.outputLength)));
    if (INTEGERS.includes(option)) {
      const value = toUnsignedLong(lua.checkNumber(index++));
      lua.spend(size * INTEGER_BYTE_WORK);
      for (let i = 0; i < size; i++) {
        lua.appendByte(Number((value >> BigInt(8 * (isLittleEndian ? i : size - 1 - i))) & 0xffn));
      }
    } else if (option === 'f' || option === 'd') {
      appendFloat(lua, lua.checkNumber(index++), size, isLittleEndian);
    } else if (option === 'c' || option === 's') {
      const text = lua.checkString(index++);
      if (text.length < size) lua.argumentError(index, 'string too short');
      lua.append(size === 0 ? text : text.slice(0, size));
      if (option === 's') lua.appendByte(0);
    } else if (option === 'x') {
      lua.appendByte(0);
    } else {
      format.control();
    }
  }
  lua.pushOutput();
  return 1;
}

function decodeInteger(bytes: Uint8Array, isLittleEndian: boolean, isSigned: boolean): number {
  const size = Math.min(bytes.length, 8);
  let value = 0n;
  for (let i = 0; i < size; i++) {
    value |= BigInt(bytes[isLittleEndian ? i : bytes.length - 1 - i] ?? 0) << BigInt(8 * i);
  }
  return Number(isSigned ? BigInt.asIntN(8 * size, value) : value);
}

function unpack(lua: Lua): number {
  const format = new Format(lua);
  const data = lua.checkBytes(2);
  let at = lua.optionalLong(3, 1) - 1;
  if (at === -1) lua.argumentError(3, 'offset must be 1 or greater');
  const skip = (size: number): number => {
    if (at < 0 || at + size > data.length) lua.argumentError(2, 'data string too short');
    return (at += size) - size;
  };
  const { top } = lua;
  while (format.next()) {
    const { option, size, isLittleEndian } = format;
    at += format.padding(at);
    const start = skip(size);
    if (!lua.hasSpace(2)) lua.error('stack overflow (too many results)');
    if (INTEGERS.includes(option)) {
      lua.spend(size * INTEGER_BYTE_WORK);
      lua.pushNumber(decodeInteger(data.subarray(start, at), isLittleEndian, option >= 'a'));
    } else if (option === 'f' || option === 'd') {
      lua.pushNumber(decodeFloat(data, start, size, isLittleEndian));
    } else if (option === 'c' && size > 0) {
      lua.pushPart(data, start, size);
    } else if (option === 'c') {
      if (lua.top === top || !lua.isNumber(-1)) lua.error(`format 'c0' needs a previous size`);
      const length = Number(toUnsignedLong(lua.number(-1)));
      lua.pop();
      lua.pushPart(data, skip(length), length);
    } else if (option === 's') {
      const end = data.indexOf(0, at);
      lua.spend((end < 0 ? data.length : end) - at);
      if (end < 0) lua.error('unfinished string in data');
      lua.pushPart(data, at, end - at);
      at = end + 1;
    } else if (option !== 'x') {
      format.control();
    }
  }
  lua.pushNumber(at + 1);
  return lua.top - top;
}

function size(lua: Lua): number {
  const format = new Format(lua);
  let total = 0;
  while (format.next()) {
    if (format.option === 's') lua.argumentError(1, `option 's' has no fixed size`);
    if (format.option === 'c' && format.size === 0) lua.argumentError(1, `option 'c0' has no fixed size`);
    total += format.padding(total) + format.size;
    if (!/[0-9a-z]/i.test(format.option)) format.control();
  }
  lua.pushNumber(total);
  return 1;
}

export const structLibrary: Library = { pack, unpack, size };
