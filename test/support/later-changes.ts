/** Compares two data directories of Redis as a primary and its replica do, but without their servers. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { silentLogger } from '#dist/base/logger.js';
import { fileToLoad } from '#dist/operations/redis-server/redis-files.js';
import { digestOf, laterChanges, positionOf } from '#dist/operations/redis-server/replicas/position.js';
import type { ReplicaFiles } from '#dist/operations/redis-server/replicas/position.js';

async function filesIn(directory: string): Promise<ReplicaFiles> {
  const [appendFile, appendDirectory] = ['appendonly.aof', 'appendonlydir'];
  const isAppendOnly = [appendFile, appendDirectory].some((name) => existsSync(join(directory, name)));
  const names = { snapshot: 'dump.rdb', isAppendOnly, appendFile, appendDirectory };
  return { file: await fileToLoad(directory, names, [], silentLogger), directory, names };
}

export async function laterChangesIn(
  replica: string,
  primary: string,
  loadedMs: number = Date.now(),
): Promise<string | null> {
  const { file, names } = await filesIn(primary);
  const position = await positionOf(
    file,
    primary,
    names,
    file === null ? undefined : await digestOf(file, loadedMs),
  );
  return laterChanges(await filesIn(replica), JSON.parse(JSON.stringify(position)) as typeof position);
}
