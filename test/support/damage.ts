import assert from 'node:assert/strict';
import fs from 'node:fs';

/** Flips one bit of a file in place. */
export function flipBit(path: string, offset: number, bit = 0): void {
  const file = fs.openSync(path, 'r+');
  const byte = Buffer.alloc(1);
  assert.equal(fs.readSync(file, byte, 0, 1, offset), 1, `${path} has a byte at ${offset}`);
  fs.writeSync(file, Uint8Array.of(byte.readUInt8(0) ^ (1 << bit)), 0, 1, offset);
  fs.closeSync(file);
}

/** The offsets of a text in a file. LMDB's free pages can hold old copies of it. */
export function offsetsOf(path: string, text: string): number[] {
  const bytes = fs.readFileSync(path);
  const offsets: number[] = [];
  for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1)) offsets.push(at);
  return offsets;
}
