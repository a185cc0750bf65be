/** The files that `kvraft init` writes. */
import { dirname, join } from 'node:path';
import { configFileText, newSecret, SECRET_FILE } from '../../server/config/generated-config.ts';
import type { PlainMonitor, PlainServer } from '../../server/config/plain-config.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { hasCode, invalid } from '../../common/errors.ts';
import { parseConfig, type ClusterConfig } from '../../server/config/config.ts';
import { createFile } from '../../base/replace-file.ts';
import { writeOutput } from '../../common/output-files.ts';

/** File contents by name. */
export type Files = Readonly<Record<string, string>>;

export const modeOf = (name: string): number =>
  /\.(?:pem|service)$|^config\.json$|^keys-version$/.test(name) ? 0o644 : PRIVATE_FILE;

export { configFileText, newSecret, SECRET_FILE };

/** Otherwise a majority that has lost its disks would found a second cluster beside the survivors. */
export const NEW_CLUSTER_SETTINGS = { founding: 'all' } as const;

export const alreadyExists = (file: string): Error =>
  invalid(`${file} already exists: use --force to overwrite it`);

/** Writes a configuration for servers without TLS or users, and their secret. With monitors, they use the primary-backup engine. */
export function createConfig(
  file: string,
  servers: readonly PlainServer[],
  overwrites: boolean,
  monitors: readonly PlainMonitor[] = [],
): ClusterConfig {
  const settings = { ...(monitors.length > 0 && { engine: 'primary-backup' }), ...NEW_CLUSTER_SETTINGS };
  const text = configFileText(servers, settings, monitors);
  const config = parseConfig(text, file);
  if (overwrites) writeOutput(file, text);
  else if (!create(file, text)) throw alreadyExists(file);
  // An existing secret is kept, because running servers may be using it.
  create(join(dirname(file), SECRET_FILE), newSecret(), PRIVATE_FILE);
  return config;
}

/** Returns false if the file exists. */
function create(file: string, text: string, mode?: number): boolean {
  try {
    createFile(file, text, mode);
    return true;
  } catch (error) {
    if (hasCode(error, 'EEXIST')) return false;
    throw error;
  }
}
