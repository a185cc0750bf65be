import fs from 'node:fs';

/** Writes all of `bytes` and returns the file offset after them. */
export function writeWhole(file: number, bytes: Uint8Array, position: number): number {
  for (let done = 0; done < bytes.length;)
    done += fs.writeSync(file, bytes, done, bytes.length - done, position + done);
  return position + bytes.length;
}
