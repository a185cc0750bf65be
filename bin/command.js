#!/usr/bin/env node
// The entry point that npm links as `kvraft`. On Windows npm runs the interpreter named in the shebang line,
// and `kvraft.js` names `sh`, which Windows lacks. Both are CommonJS, so that a server never waits for Node.js to
// initialize its ES module loader.
'use strict';

/** Reports a command that can never finish, with the exit code that Node.js uses for an unsettled top-level await. */
function failUnfinished() {
  process.exitCode ??= 13;
}

async function run() {
  // Servers have a bundle of their own. See scripts/bundle.mjs. A Sentinel needs little of it, and has little memory.
  const { main } =
    ['server', 'redis-server', 'pod'].includes(process.argv[2]) && !process.argv.includes('--sentinel')
      ? require('../dist/bundle/server.cjs')
      : await import('../dist/bundle/main.js');
  process.on('beforeExit', failUnfinished);
  await main(process.argv);
  process.off('beforeExit', failUnfinished);
}

if (require('./node-version.cjs').isSupported) void run();
