// Preloaded into `kvraft recover` to kill it right after the identity has recorded the recovery.
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

const { renameSync } = fs;
fs.renameSync = (from, to) => {
  renameSync(from, to);
  const isIdentity = String(to).endsWith('/identity.json');
  if (isIdentity && fs.readFileSync(to, 'utf8').includes('"recovery"')) process.kill(process.pid, 'SIGKILL');
};
syncBuiltinESMExports();
