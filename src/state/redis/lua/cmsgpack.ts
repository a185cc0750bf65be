/** The `cmsgpack` library. Like the original, it knows neither binary nor extension types. */
import { appendFloat, decodeFloat } from './floats.ts';
import { BOOLEAN, type Library, type Lua, NUMBER, STRING, TABLE } from './lua.ts';
import { api } from './sandbox.ts';

/** Tables that are nested more deeply are encoded as nil. */
const ENCODE_DEPTH_MAX = 16;
const VALUE_WORK = 8;
const TOO_MANY = 'stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)';

/** Appends a tag and a big-endian integer of `size` bytes. */
function appendTagged(lua: Lua, tag: number, value: number, size: number): void {
  lua.appendByte(tag);
  for (let i = size - 1; i >= 0; i--) {
    const word = i < 4 ? value : Math.floor(value / 2 ** 32);
    lua.appendByte((word >>> (8 * (i % 4))) & 0xff);
  }
}

function appendNumber(lua: Lua, value: number): void {
  if (!Number.isInteger(value) || value >= 2 ** 63 || value < -(2 ** 63)) {
    const size = Math.fround(value) === value ? 4 : 8;
    lua.appendByte(size === 4 ? 0xca : 0xcb);
    appendFloat(lua, value, size, false);
  } else if (value >= -32 && value < 128) {
    lua.appendByte(value & 0xff);
  } else {
    const magnitude = value < 0 ? -2 * value - 1 : value;
    const log = magnitude < 2 ** 8 ? 0 : magnitude < 2 ** 16 ? 1 : magnitude < 2 ** 32 ? 2 : 3;
    appendTagged(lua, (value < 0 ? 0xd0 : 0xcc) + log, value, 1 << log);
  }
}

/** Appends a length of 16 or 32 bits. The two tags are consecutive. */
function appendLength(lua: Lua, tag16: number, length: number): void {
  if (length < 2 ** 16) appendTagged(lua, tag16, length, 2);
  else appendTagged(lua, tag16 + 1, length, 4);
}

function appendTable(lua: Lua, depth: number): void {
  if (!lua.descend()) lua.error('stack overflow');
  let count = 0;
  let lastPosition = 0;
  for (lua.pushNil(); lua.next(); lua.pop()) {
    const key = lua.type(-2) === NUMBER ? lua.number(-2) : 0;
    lastPosition = key > 0 && Number.isInteger(key) ? Math.max(lastPosition, key) : Infinity;
    count++;
  }
  const isArray = lastPosition === count;
  if (count < 16) lua.appendByte((isArray ? 0x90 : 0x80) | count);
  else appendLength(lua, isArray ? 0xdc : 0xde, count);
  if (isArray) {
    for (let position = 1; position <= count; position++) {
      lua.pushElement(position);
      appendValue(lua, depth + 1);
    }
  } else {
    for (lua.pushNil(); lua.next();) {
      lua.pushCopy(-2);
      appendValue(lua, depth + 1);
      appendValue(lua, depth + 1);
    }
  }
  lua.ascend();
}

/** Pops a value and appends its encoding to the output. */
function appendValue(lua: Lua, depth: number): void {
  const type = lua.type(-1);
  lua.spend(VALUE_WORK);
  if (type === STRING) {
    const text = lua.string(-1);
    if (text.length < 32) lua.appendByte(0xa0 | text.length);
    else if (text.length < 256) appendTagged(lua, 0xd9, text.length, 1);
    else appendLength(lua, 0xda, text.length);
    lua.append(text);
  } else if (type === NUMBER) appendNumber(lua, lua.number(-1));
  else if (type === BOOLEAN) lua.appendByte(lua.pointer(-1) === 0 ? 0xc2 : 0xc3);
  else if (type === TABLE && depth < ENCODE_DEPTH_MAX) appendTable(lua, depth);
  else lua.appendByte(0xc0);
  lua.pop();
}

function pack(lua: Lua): number {
  const { top } = lua;
  if (top === 0) lua.argumentError(0, 'MessagePack pack needs input.');
  if (!lua.hasSpace(top)) lua.argumentError(0, 'Too many arguments for MessagePack pack.');
  lua.clearOutput();
  for (let index = 1; index <= top; index++) {
    lua.pushCopy(index);
    appendValue(lua, 0);
  }
  lua.pushOutput();
  return 1;
}

class Decoder {
  at: number;
  readonly #lua: Lua;
  readonly #data: Uint8Array;

  constructor(lua: Lua, data: Uint8Array, at: number) {
    this.#lua = lua;
    this.#data = data;
    this.at = at;
  }

  pushValue(): void {
    const lua = this.#lua;
    const tag = this.#unsigned(1);
    lua.spend(VALUE_WORK);
    if (tag < 0x80) lua.pushNumber(tag);
    else if (tag < 0x90) this.#pushTable(tag - 0x80, true);
    else if (tag < 0xa0) this.#pushTable(tag - 0x90, false);
    else if (tag < 0xc0) this.#pushString(tag - 0xa0);
    else if (tag >= 0xe0) lua.pushNumber(tag - 0x100);
    else if (tag === 0xc0) lua.pushNil();
    else if (tag === 0xc2 || tag === 0xc3) lua.pushBoolean(tag === 0xc3);
    else if (tag === 0xca || tag === 0xcb) this.#pushFloat(4 << (tag - 0xca));
    else if (tag >= 0xcc && tag <= 0xce) lua.pushNumber(this.#unsigned(1 << (tag - 0xcc)));
    else if (tag >= 0xd0 && tag <= 0xd2) lua.pushNumber(this.#signed(1 << (tag - 0xd0)));
    // Redis also reads an unsigned 64-bit integer as signed.
    else if (tag === 0xcf || tag === 0xd3) lua.pushNumber(this.#signed(4) * 2 ** 32 + this.#unsigned(4));
    else if (tag >= 0xd9 && tag <= 0xdb) this.#pushString(this.#unsigned(1 << (tag - 0xd9)));
    else if (tag >= 0xdc) this.#pushTable(this.#unsigned(2 << (tag & 1)), tag >= 0xde);
    else lua.error('Bad data format in input.');
  }

  #pushTable(count: number, isMap: boolean): void {
    const lua = this.#lua;
    if (!lua.descend()) lua.error(TOO_MANY);
    lua.pushTable();
    for (let position = 1; position <= count; position++) {
      this.pushValue();
      if (isMap) {
        this.pushValue();
        lua.setEntry();
      } else {
        lua.setElement(position);
      }
    }
    lua.ascend();
  }

  #skip(size: number): number {
    if (this.at + size > this.#data.length) this.#lua.error('Missing bytes in input.');
    return (this.at += size) - size;
  }

  #pushString(length: number): void {
    this.#lua.pushPart(this.#data, this.#skip(length), length);
  }

  #pushFloat(size: number): void {
    this.#lua.pushNumber(decodeFloat(this.#data, this.#skip(size), size, false));
  }

  #unsigned(size: number): number {
    let value = 0;
    for (let at = this.#skip(size); at < this.at; at++) value = value * 256 + (this.#data[at] ?? 0);
    return value;
  }

  #signed(size: number): number {
    const unusedBits = 32 - 8 * size;
    return (this.#unsigned(size) << unusedBits) >> unusedBits;
  }
}

/** Decodes up to `limit` values. Unless both numbers are 0, the first result is the next offset, or -1. */
function unpack(lua: Lua, limit: number, offset: number): number {
  const data = lua.checkBytes(1);
  if (offset < 0 || limit < 0) {
    lua.error(`Invalid request to unpack with offset of ${offset | 0} and limit of ${data.length}.`);
  }
  if (offset > data.length) lua.error(`Start offset ${offset | 0} greater than input length ${data.length}.`);
  const isWhole = limit === 0 && offset === 0;
  const decoder = new Decoder(lua, data, offset);
  let count = 0;
  for (; decoder.at < data.length && (isWhole || count < limit); count++) {
    if (!lua.hasSpace(1)) lua.error(TOO_MANY);
    decoder.pushValue();
  }
  if (isWhole) return count;
  if (!lua.hasSpace(1)) lua.error(TOO_MANY);
  lua.pushNumber(decoder.at === data.length ? -1 : decoder.at);
  lua.do(api.lua_insert, -count - 1);
  return count + 1;
}

export const cmsgpackLibrary: Library = {
  pack,
  unpack: (lua) => unpack(lua, 0, 0),
  unpack_one: (lua) => unpack(lua, 1, lua.optionalLong(2, 0)),
  unpack_limit: (lua) => unpack(lua, lua.checkLong(2), lua.optionalLong(3, 0)),
  _NAME: 'cmsgpack',
  _VERSION: 'lua-cmsgpack 0.4.0',
};
