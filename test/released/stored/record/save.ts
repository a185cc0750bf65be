import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { formatted } from '../../../support/formatted.ts';
import { STEADY, type ProcessCluster } from '../../../support/processes.ts';
import { pack, unpack } from '../archive.ts';
import { readFolders } from '../folders.ts';
import type { KeyState } from '../keys.ts';
import type { SavedFolders } from '../saved.ts';
import type { SavedConfig } from '../served.ts';

/** A TTL that never expires during a test. */
export const LONG_MS = 10 * 86_400_000;

/** Records the data directories of a stopped cluster and a description of their contents. Returns the keys. */
export async function saveCluster(
  file: string,
  about: string,
  { folder, configFile }: Pick<ProcessCluster, 'folder' | 'configFile'>,
): Promise<KeyState> {
  const keys = await saveFolders(file, about, join(folder, 'data'), savedConfig(configFile));
  assert.ok(keys !== null);
  return keys;
}

/** Archives the directories of a stopped cluster. Throws if a server wrote a checkpoint after this log index. */
export async function packWithLog(
  file: string,
  cluster: ProcessCluster,
  checkpointed: number,
): Promise<void> {
  const root = join(cluster.folder, 'data');
  pack(root, `${file}.tar.br`);
  const { contents } = await readFolders(root, savedConfig(cluster.configFile).engine ?? 'raft');
  for (const id of cluster.ids) {
    const { stateIndex } = contents.folders[`server-${id}`] as { stateIndex: number };
    assert.ok(stateIndex <= checkpointed, `server ${id} wrote a checkpoint too early`);
  }
}

/** A cluster's configuration without its path, hosts and ports, and without the long timeouts that would delay each start. */
export function savedConfig(configFile: string): SavedConfig {
  const config = JSON.parse(readFileSync(configFile, 'utf8')) as SavedConfig;
  const withoutPorts = ({ Id }: { readonly Id: number }): { Id: number } => ({ Id });
  const { path: _, servers, monitors, ...more } = config;
  const isSteady = ([name, value]: [string, unknown]): boolean => Reflect.get(STEADY, name) === value;
  return {
    ...Object.fromEntries(Object.entries(more).filter((setting) => !isSteady(setting))),
    servers: servers.map(withoutPorts),
    ...(monitors !== undefined && { monitors: monitors.map(withoutPorts) }),
  };
}

/** Records any data directories and a description of their contents. Returns the keys, or null if there are none. */
export async function saveFolders(
  file: string,
  about: string,
  root: string,
  config: SavedConfig,
): Promise<KeyState | null> {
  pack(root, `${file}.tar.br`);
  const copy = mkdtempSync(join(tmpdir(), 'kvraft-record-'));
  try {
    unpack(`${file}.tar.br`, copy);
    const { contents, keys } = await readFolders(copy, config.engine ?? 'raft');
    await saveJson(file, { about, config, ...contents } satisfies SavedFolders);
    return keys;
  } finally {
    rmSync(copy, { recursive: true });
  }
}

export async function saveJson(file: string, value: object): Promise<void> {
  writeFileSync(`${file}.json`, await formatted(`${file}.json`, JSON.stringify(value)));
}
