/** The files that `kvraft init` writes. */
import { randomBytes } from 'node:crypto';
import { dirname, join } from 'node:path';
import type { PlainServer } from '../../server/config/plain-config.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { hasCode, invalid } from '../../common/errors.ts';
import { parseConfig, type ClusterConfig } from '../../server/config/config.ts';
import { createFile } from '../../base/replace-file.ts';
import { writeOutput } from '../../common/output-files.ts';

/** File contents by name. */
export type Files = Readonly<Record<string, string>>;

export const modeOf = (name: string): number =>
  /\.(?:pem|service)$|^config\.json$|^keys-version$/.test(name) ? 0o644 : PRIVATE_FILE;

/** The secret file is created in the same directory as the configuration. */
export const SECRET_FILE = 'cluster-secret';
const SECRET_BYTES = 32;

export const newSecret = (): string => `${randomBytes(SECRET_BYTES).toString('base64')}\n`;

const fieldsOf = (object: object): string[] =>
  Object.entries(object).map(([name, value]) => `${JSON.stringify(name)}: ${lineOf(value)}`);

const lineOf = (value: unknown): string =>
  typeof value === 'object' && value !== null ? `{ ${fieldsOf(value).join(', ')} }` : JSON.stringify(value);

/** Formats the configuration with one line per setting and server, so that it is easy to read and edit. */
export function configFileText(
  servers: readonly Omit<PlainServer, 'Hostname'>[],
  settings: object = {},
): string {
  const top = fieldsOf({ path: './data', clusterSecretFile: SECRET_FILE, ...settings });
  const lines = servers.map((server) => `    ${lineOf(server)}`);
  return `{\n  ${top.join(',\n  ')},\n  "servers": [\n${lines.join(',\n')}\n  ]\n}\n`;
}

/** Writes a configuration for servers without TLS or users, and their secret. */
export function createConfig(
  file: string,
  servers: readonly PlainServer[],
  overwrites: boolean,
): ClusterConfig {
  const text = configFileText(servers);
  const config = parseConfig(text, file);
  if (overwrites) writeOutput(file, text);
  else if (!create(file, text)) throw invalid(`${file} already exists: use --force to overwrite it`);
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
