#!/usr/bin/env node
// The entry point that npm links as `kvraft`. On Windows npm runs the interpreter named in the shebang line,
// and `kvraft.js` names `sh`, which Windows lacks.
import { createRequire } from 'node:module';

// Servers have a bundle of their own. See scripts/bundle.mjs.
const { main } = ['server', 'pod'].includes(process.argv[2])
  ? createRequire(import.meta.url)('../dist/bundle/server.cjs')
  : await import('../dist/bundle/main.js');

await main(process.argv);
