import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './root.ts';

/** The directory in which `npm ci --prefix test/third-party/platforms` installs the runtimes to test on. */
export const platforms = join(root, 'test', 'third-party', 'platforms');
const modules = join(platforms, 'node_modules');

export const otherRuntimes = [
  { name: 'Bun', file: join(modules, '@oven', 'bun-linux-x64', 'bin', 'bun'), args: [] },
  { name: 'Deno', file: join(modules, '@deno', 'linux-x64-glibc', 'deno'), args: ['run', '--allow-all'] },
];

/** The reason to skip a test if this file is missing, or false. */
export const skipWithout = (file: string): string | false =>
  existsSync(file)
    ? false
    : `npm ci --prefix test/third-party/platforms installs ${file.slice(modules.length + 1)}`;

export const next = join(modules, 'next', 'dist', 'bin', 'next');
