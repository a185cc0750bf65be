/** The `bit` library (LuaBitOp): operations on signed 32-bit integers. */
import type { HostFunction, Library, Lua } from './lua.ts';

/** Adding this rounds a number to an integer, and leaves that in the low bits of the sum. */
const ROUNDER = 2 ** 52 + 2 ** 51;
const sum = /* @__PURE__ */ new DataView(/* @__PURE__ */ new ArrayBuffer(8));

function bitsOf(lua: Lua, index: number): number {
  const value = lua.checkNumber(index);
  if (Number.isNaN(value)) return 0;
  sum.setFloat64(0, value + ROUNDER);
  return sum.getInt32(4);
}

function operation(compute: (lua: Lua, first: number) => number): HostFunction {
  return (lua) => {
    lua.pushNumber(compute(lua, bitsOf(lua, 1)) | 0);
    return 1;
  };
}

function fold(combine: (a: number, b: number) => number): HostFunction {
  return operation((lua, first) => {
    let result = first;
    for (let index = lua.top; index > 1; index--) result = combine(result, bitsOf(lua, index));
    return result;
  });
}

const shift = (move: (bits: number, count: number) => number): HostFunction =>
  operation((lua, bits) => move(bits, bitsOf(lua, 2) & 31));

function tohex(lua: Lua): number {
  const hex = (bitsOf(lua, 1) >>> 0).toString(16).padStart(8, '0');
  const length = lua.top < 2 ? 8 : bitsOf(lua, 2);
  const digits = hex.slice(8 - Math.min(Math.abs(length), 8));
  lua.pushString(length < 0 ? digits.toUpperCase() : digits);
  return 1;
}

export const bitLibrary = (): Library => ({
  tobit: operation((_, bits) => bits),
  bnot: operation((_, bits) => ~bits),
  band: fold((a, b) => a & b),
  bor: fold((a, b) => a | b),
  bxor: fold((a, b) => a ^ b),
  lshift: shift((bits, count) => bits << count),
  rshift: shift((bits, count) => bits >>> count),
  arshift: shift((bits, count) => bits >> count),
  rol: shift((bits, count) => (bits << count) | (bits >>> (32 - count))),
  ror: shift((bits, count) => (bits >>> count) | (bits << (32 - count))),
  bswap: operation(
    (_, bits) => (bits >>> 24) | ((bits >>> 8) & 0xff00) | ((bits & 0xff00) << 8) | (bits << 24),
  ),
  tohex,
});
