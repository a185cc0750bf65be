/** Socket paths are limited to about 100 bytes, so a socket in a deep directory is reached through a shorter path. */
import * as fs from 'node:fs';
import { resolve } from 'node:path';

/** macOS allows 104 bytes. The rest is for the name of the socket. */
const DIRECTORY_BYTES_MAX = 60;

export interface SocketDirectory {
  readonly path: string;
  /** Makes the path invalid. Sockets that are already open keep working. */
  release(): void;
}

export function socketDirectory(directory: string): SocketDirectory {
  if (Buffer.byteLength(directory) <= DIRECTORY_BYTES_MAX)
    return { path: directory, release: () => undefined };
  if (fs.existsSync('/proc/self/fd')) {
    const descriptor = fs.openSync(directory, 'r');
    return { path: `/proc/self/fd/${descriptor}`, release: () => fs.closeSync(descriptor) };
  }
  // The usual temporary directory of macOS is itself too long.
  const parent = fs.mkdtempSync('/tmp/kvraft-');
  fs.symlinkSync(resolve(directory), `${parent}/data`);
  return {
    path: `${parent}/data`,
    release() {
      fs.unlinkSync(`${parent}/data`);
      fs.rmdirSync(parent);
    },
  };
}
