/** The configuration files and secrets that kvraft writes itself. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { orNull } from '../../base/or-null.ts';
import { replaceFile } from '../../base/replace-file.ts';
import type { PlainMonitor, PlainServer } from './plain-config.ts';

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

const listOf = (name: string, entries: readonly object[]): string =>
  `"${name}": [\n${entries.map((entry) => `    ${lineOf(entry)}`).join(',\n')}\n  ]`;

/** Formats the configuration with one line per setting, server and monitor, so that it is easy to read and edit. */
export function configFileText(
  servers: readonly Partial<PlainServer>[],
  settings: object = {},
  monitors: readonly PlainMonitor[] = [],
): string {
  const fields = [
    ...fieldsOf({ path: './data', clusterSecretFile: SECRET_FILE, ...settings }),
    listOf('servers', servers),
    ...(monitors.length > 0 ? [listOf('monitors', monitors)] : []),
  ];
  return `{\n  ${fields.join(',\n  ')}\n}\n`;
}

/** Writes a configuration unless the file is current, so that an unchanged server starts on a full disk. */
export function saveConfig(file: string, text: string, mode: number): void {
  if (orNull(() => readFileSync(file, 'utf8')) !== text) replaceFile(file, text, mode);
}
