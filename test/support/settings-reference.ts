/** The parts of the manual that follow from the rows of the settings. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { AUTOMATIC, FILE_SETTINGS, SETTINGS } from '#dist/api/settings.js';
import type { FileSettingDefinition, SettingDefinition, SettingName } from '#dist/api/settings.js';
import { bytesText, parseBytes } from '#dist/common/input/parse-bytes.js';
import {
  CLUSTER_SETTINGS,
  CONFIG_SETTINGS,
  MINIMUMS,
  RESOURCE_SETTINGS,
} from '#dist/server/config/settings.js';
import { memoryBudget } from '#dist/server/host/memory-budget.js';
import { formatted, withTables, type Table } from './formatted.ts';
import { root } from './root.ts';

type Unit = SettingDefinition['unit'];
type ConfigRow = (typeof CONFIG_SETTINGS)[number];

const TIME_UNITS = { day: 86_400_000, hour: 3_600_000, minute: 60_000, second: 1_000 };

const code = (text: string): string => `\`${text}\``;

function amountText(amount: number, unit: Unit): string {
  const digits = amount.toLocaleString('en-US');
  if (amount === 0 || unit === 'count' || unit === 'keys') return digits;
  if (unit === 'bytes') return parseBytes(bytesText(amount)) === amount ? bytesText(amount) : `${digits} B`;
  const [name, ms] = Object.entries(TIME_UNITS).find(([, each]) => amount % each === 0) ?? [];
  return ms === undefined ? `${digits} ms` : `${amount / ms} ${name}${amount === ms ? '' : 's'}`;
}

const rangeText = (min: number, max: number, unit: Unit): string =>
  max === Number.MAX_SAFE_INTEGER
    ? `at least ${amountText(min, unit)}`
    : `${amountText(min, unit)} to ${amountText(max, unit)}`;

function configRow([name, row]: ConfigRow): string[] {
  const { accepts } = row;
  const unit = accepts.kind === 'milliseconds' ? 'ms' : name.includes('Bytes') ? 'bytes' : 'count';
  // With this much memory, only a default that is the memory itself still grows.
  const [value, larger] = [2 ** 40, 2 ** 41].map((bytes) =>
    typeof row.default === 'function' ? row.default(memoryBudget(bytes)) : row.default,
  );
  let byDefault = code(typeof value === 'string' ? value : JSON.stringify(value));
  if (value === null) byDefault = 'none';
  if (typeof value === 'number') byDefault = value === larger ? amountText(value, unit) : 'detected';
  const range = 'min' in accepts ? ` (${rangeText(accepts.min, accepts.max, unit)})` : '';
  const minimums = MINIMUMS.filter((rule) => rule.name === name).map(({ text }) => `At least ${text}.`);
  return [code(name), byDefault + range, row.scope, [row.description, ...minimums].join(' ')];
}

const configTable = (rows: object): Table => [
  ['Setting', 'Default (range)', 'Scope', 'Description'],
  ...CONFIG_SETTINGS.filter(([name]) => name in rows).map(configRow),
];

function replicatedRow([name, row]: [string, SettingDefinition & Partial<FileSettingDefinition>]): string[] {
  const { unit, description, note = '', fileMin } = row;
  const sentence = `${description.charAt(0).toUpperCase()}${description.slice(1)}. ${note}`;
  if (row.max === 1) return [code(name), code(String(row.default === 1)), sentence];
  const inFile = fileMin === undefined ? '' : `; in a file, from ${amountText(fileMin, unit)}`;
  const byDefault = row.default === AUTOMATIC ? 'automatic' : amountText(row.default, unit);
  return [code(name), `${byDefault} (${rangeText(row.min, row.max, unit)}${inFile})`, sentence];
}

const replicatedTable = (isInFile: boolean): Table => [
  ['Setting', 'Default (range)', 'Description'],
  ...Object.entries(SETTINGS)
    .filter(([name]) => name in FILE_SETTINGS === isInFile)
    .map(replicatedRow),
];

/** Updates each figure that follows the name of a replicated setting, as in "`redisReplyBytesMax`: 256 MiB". */
const withDefaults = (page: string): string =>
  page.replaceAll(
    /(three eighths of )?`(\w+)`: \d[\d,.]*(?: \w+)?/g,
    (text, share: string | undefined, name: string) => {
      if (!(name in SETTINGS)) return text;
      const row = SETTINGS[name as SettingName];
      return `${share ?? ''}${code(name)}: ${amountText(row.default * (share ? 3 / 8 : 1), row.unit)}`;
    },
  );

const PAGES: Readonly<Record<string, (page: string) => string>> = {
  'configuration.md': (page) =>
    withTables(withDefaults(page), {
      'cluster settings': configTable(CLUSTER_SETTINGS),
      'resource settings': configTable(RESOURCE_SETTINGS),
      'replicable settings': replicatedTable(true),
      'replicated settings': replicatedTable(false),
    }),
};

/** Returns the path and the current text of each page. */
export const settingsPages = (): Promise<(readonly [string, string])[]> =>
  Promise.all(
    Object.entries(PAGES).map(async ([name, update]) => {
      const file = join(root, 'docs', name);
      return [file, await formatted(file, update(readFileSync(file, 'utf8')))] as const;
    }),
  );
