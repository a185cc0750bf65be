// npm only warns about an older Node.js, on which a command would fail later and without naming the cause.
'use strict';

const oldest = require('../package.json').engines.node.slice('>='.length);
const [major, minor] = process.versions.node.split('.').map((part, at) => part - oldest.split('.')[at]);

exports.isSupported = (major || minor) >= 0;
if (!exports.isSupported) {
  console.error(`kvraft needs Node.js ${oldest} or later, but this is ${process.versions.node}`);
  process.exitCode = 2;
}
