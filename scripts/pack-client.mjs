// Runs after `npm pack`, which packs one package at a time, and packs `kvraft-client` with the same options.
import { join } from 'node:path';
import { run } from './build.mjs';

const { npm_command: command, npm_execpath: npm, INIT_CWD: cwd } = process.env;

// Skip `npm publish`, which also packs and would leave the tarball behind.
if (command === 'pack')
  run(process.execPath, [npm, 'pack', join(import.meta.dirname, '..', 'dist', 'kvraft-client')], { cwd });
