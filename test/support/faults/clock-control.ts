import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ProcessCluster } from '../processes.ts';
import type { ClockOffsets } from './shifted-clocks.ts';

/** Call this before the server starts. Returns a function that shifts its clocks while it runs. */
export function shiftedClocks(servers: ProcessCluster, id: number): (offsets: ClockOffsets) => void {
  const file = join(servers.folder, `clocks-${id}.json`);
  const preload = new URL('shifted-clocks.js', import.meta.url).href;
  servers.launchers.set(id, ['env', `SHIFTED_CLOCKS_FILE=${file}`, `NODE_OPTIONS=--import=${preload}`]);
  return (offsets) => {
    writeFileSync(file, JSON.stringify(offsets));
    servers.signal('SIGUSR2', id);
  };
}
