// Preloaded into a server to kill it right after it has switched to a snapshot.
import fs from 'node:fs';

const { renameSync } = fs;
fs.renameSync = (from, to) => {
  renameSync(from, to);
  if (String(from).endsWith('/CURRENT.state-2')) process.kill(process.pid, 'SIGKILL');
};
