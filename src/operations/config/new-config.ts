/** The contents of the files that `kvraft init` writes. */
import { randomBytes } from 'node:crypto';
import type { PlainServer } from '../../server/config/plain-config.ts';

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
