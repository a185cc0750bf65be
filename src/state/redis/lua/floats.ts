/** Floating-point numbers as bytes, for `cmsgpack` and `struct`. */
import type { Lua } from './lua.ts';

const view = /* @__PURE__ */ new DataView(/* @__PURE__ */ new ArrayBuffer(8));

/** Appends a float of 4 or 8 bytes to the output. Every NaN has the bits that x86-64 gives to `0/0`. */
export function appendFloat(lua: Lua, value: number, size: number, isLittleEndian: boolean): void {
  if (Number.isNaN(value)) view.setBigUint64(0, size === 4 ? 0xffc0n << 48n : 0xfff8n << 48n);
  else if (size === 4) view.setFloat32(0, value);
  else view.setFloat64(0, value);
  for (let i = 0; i < size; i++) lua.appendByte(view.getUint8(isLittleEndian ? size - 1 - i : i));
}

/** Returns the float of 4 or 8 bytes at an offset. */
export function decodeFloat(bytes: Uint8Array, at: number, size: number, isLittleEndian: boolean): number {
  for (let i = 0; i < size; i++) view.setUint8(i, bytes[at + i] ?? 0);
  return size === 4 ? view.getFloat32(0, isLittleEndian) : view.getFloat64(0, isLittleEndian);
}
