/** The configuration files and secrets that kvraft writes itself. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { orNull } from '../../base/or-null.ts';
import { replaceFile } from '../../base/replace-file.ts';
import type { PlainServer } from './plain-config.ts';

/** The secret file is created in the same directory as the configuration. */
export const SECRET_FILE = 'cluster-secret';
const SECRET_BYTES = 32;

export const newSecret = (): string => `${randomBytes(SECRET_BYTES).toString('base64')}\n`;

const fieldsOf = (object: object): string[] =>
  Object.entries(object).flatMap(([name, value]) =>
    value === undefined ? [] : `${JSON.stringify(name)}: ${lineOf(value)}`,
  );

const lineOf = (value: unknown): string =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
    ? `{ ${fieldsOf(value).join(', ')} }`
    : JSON.stringify(value);

/** Formats the configuration with one line per setting and server, so that it is easy to read and edit. */
export function configFileText(servers: readonly Partial<PlainServer>[], settings: object = {}): string {
  const top = fieldsOf({ path: './data', clusterSecretFile: SECRET_FILE, ...settings });
  const lines = servers.map((server) => `    ${lineOf(server)}`);
  return `{\n  ${top.join(',\n  ')},\n  "servers": [\n${lines.join(',\n')}\n  ]\n}\n`;
}

/** Writes a configuration unless the file is current, so that an unchanged server starts on a full disk. */
export function saveConfig(file: string, text: string, mode: number): void {
  if (orNull(() => readFileSync(file, 'utf8')) !== text) replaceFile(file, text, mode);
}
