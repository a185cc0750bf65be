import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from './package-root.ts';

/**
 * The version in kvraft's package.json. It is read once, because another version may be installed while this
 * one runs, and a server that has run out of file descriptors must still report its status.
 */
export const programVersion: string = (
  JSON.parse(readFileSync(join(packageRoot, 'package.json'), 'utf8')) as {
    readonly version: string;
  }
).version;
