import type { Command } from 'commander';
import type { ClusterDisks, KeyUsage, PrefixUsage, UsageName } from '../../api/http/usage.ts';
import { REDIS_PREFIX } from '../../api/redis/request.ts';
import { encodeUtf8, textOf } from '../../base/byte-strings.ts';
import { bytesText } from '../../common/input/parse-bytes.ts';
import { USAGE_DEFAULTS } from '../../server/space/requests.ts';
import { databaseOption, type DatabaseOptions } from '../keys/key-naming.ts';
import { keyText } from '../diagnosis/request-text.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { durationOption, parseCount } from '../program/options.ts';
import { tableOf } from '../terminal/table.ts';
import { addAdminOptions, clientPortsOf, type AdminOptions } from '../connection/client-ports.ts';
import { diskTable, missingText } from './disk-table.ts';

/** Compacting is worth a hint if it would free this much, and more than the live data takes. */
const HINT_BYTES_MIN = 64 * 1024 * 1024;

interface DuOptions extends AdminOptions, DatabaseOptions {
  readonly depth: number;
  readonly limit: number;
  readonly since: number;
}

export function registerDu(program: Command): void {
  addAdminOptions(withExitCodes(program.command('du'), { ...basicExitCodes, 4: 'no server responds' }))
    .summary('show disk usage')
    .description(
      'show the size, growth and history of the keys by prefix, the largest keys, and the live data, history, log and garbage of each server',
    )
    .argument('[prefix]', 'measure only the keys with this prefix')
    .addOption(databaseOption('measure only this Redis database; the prefix then applies to the names in it'))
    .option(
      '-d, --depth <levels>',
      'number of levels, each of which ends at / or :',
      parseCount,
      USAGE_DEFAULTS.depth,
    )
    .option('-n, --limit <count>', 'number of rows in each table', parseCount, USAGE_DEFAULTS.limit)
    .addOption(
      durationOption('--since <duration>', 'period of the growth, as far as the history reaches', '1h'),
    )
    .option('--json', 'print the result as JSON')
    .action(du);
}

async function du(prefix = '', options: DuOptions): Promise<void> {
  const { db: database, depth, limit, since, json } = options;
  const request = { prefix: encodeUtf8(prefix), database, depth, limit, sinceMs: Math.round(since) };
  const [usage, link] = await (await clientPortsOf(options)).open('cluster-usage', request);
  using _ = link;
  const disks = await link.request('cluster-disks', {});
  if (json) return console.log(JSON.stringify({ ...usage, ...disks }));
  const sections = [
    ...keySections(usage),
    diskTable(disks.servers.map((disk) => [String(disk.server), disk])),
  ];
  const notes = [...keyNotes(usage), ...diskNotes(disks)].map((note) => `${note}\n`).join('');
  console.log([...sections, notes].join('\n').trimEnd());
}

const countText = (count: number): string => count.toLocaleString('en-US');
const signed = (amount: number, text: (amount: number) => string): string =>
  amount === 0 ? '0' : `${amount < 0 ? '-' : '+'}${text(Math.abs(amount))}`;

function periodText(ms: number): string {
  const seconds = Math.max(1, Math.round(ms / 1_000));
  if (seconds < 120) return `${seconds}s`;
  return seconds < 7_200 ? `${Math.round(seconds / 60)}m` : `${Math.round(seconds / 3_600)}h`;
}

function nameText({ key, keyBase64, database, name }: UsageName): string {
  const bytes = keyBase64 === undefined ? Buffer.from(key) : Buffer.from(keyBase64, 'base64');
  return keyText({ key: textOf(bytes.subarray(key.length - name.length)), database: database ?? undefined });
}

function keySections(usage: KeyUsage): string[] {
  const { total, prefixes, growing, history, largestKeys, growthMs, recentMs } = usage;
  const table = (header: string[], rows: string[][]): string[] =>
    rows.length === 0 ? [] : [tableOf([header, ...rows], (column) => column > 0)];
  const growth = `LAST ${periodText(growthMs)}`;
  const sizes = (row: KeyUsage['total']): string[] => [
    ...[
      countText(row.keys),
      bytesText(row.bytes),
      signed(row.growthBytes, bytesText),
      bytesText(row.historyBytes),
    ],
  ];
  const rates = (row: PrefixUsage): string[] => [
    ...[row.growthBytes, row.recentGrowthBytes].map((bytes) => signed(bytes, bytesText)),
    signed(row.growthKeys, countText),
  ];
  return [
    ...table(
      ['PREFIX', 'KEYS', 'SIZE', growth, 'HISTORY'],
      [
        ...prefixes.map((row) => ['  '.repeat(row.level) + nameText(row), ...sizes(row)]),
        ['total', ...sizes(total)],
      ],
    ),
    ...table(
      ['GROWING', growth, `LAST ${periodText(recentMs)}`, 'KEYS'],
      growing.map((row) => [nameText(row), ...rates(row)]),
    ),
    ...table(
      ['MOST HISTORY', 'HISTORY', 'SIZE'],
      history.map((row) => [nameText(row), bytesText(row.historyBytes), bytesText(row.bytes)]),
    ),
    ...table(
      ['LARGEST KEYS', 'SIZE', 'TYPE', 'ELEMENTS'],
      largestKeys.map((row) => [
        nameText(row),
        bytesText(row.bytes),
        row.type,
        row.elements === null ? '' : countText(row.elements),
      ]),
    ),
  ];
}

function keyNotes({
  prefix,
  total,
  growthMs,
  isApproximate,
  isPartial,
  isStale,
  answeredBy,
}: KeyUsage): string[] {
  const mayMeanRedis = total.keys === 0 && prefix.key !== '' && !prefix.key.startsWith(REDIS_PREFIX);
  return [
    ...(isStale
      ? [
          `Warning: the keys are those of server ${answeredBy}, which is behind or has no leader: see kvraft status.`,
        ]
      : []),
    ...(mayMeanRedis ? ['No keys match this prefix. For Redis keys, add --db 0.'] : []),
    ...(isPartial ? ['Only the keys that you can read are counted.'] : []),
    ...(growthMs === 0 && total.keys > 0 ? ['The history has no changes, so it shows no growth.'] : []),
    ...(isApproximate
      ? [
          'The growth and the history of small prefixes are estimates: use a longer prefix or a lower --depth.',
        ]
      : []),
  ];
}

function diskNotes({ servers, silent }: ClusterDisks): string[] {
  const freed = Math.max(
    0,
    ...servers.map(({ historyBytes, garbageBytes, liveBytes }) =>
      historyBytes + garbageBytes > liveBytes ? historyBytes + garbageBytes : 0,
    ),
  );
  const hint = `kvraft compact can free up to ${bytesText(freed)} of history and garbage on a server.`;
  return [...silent.map(missingText), ...(freed >= HINT_BYTES_MIN ? [hint] : [])];
}
