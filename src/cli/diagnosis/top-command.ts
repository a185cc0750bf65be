import { Option, type Command } from 'commander';
import type { Load, NamedKey, Top } from '../../api/http/top.ts';
import { bytesOf } from '../../base/byte-strings.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { bytesText } from '../../common/input/parse-bytes.ts';
import { durationText } from '../../replication/replica/traces/slow-request.ts';
import { mapKeys, TOP_ROWS_MAX } from '../../server/cluster/top.ts';
import { unescapeBytes } from '../../server/listeners/escaped-bytes.ts';
import type { LoadOrder } from '../../server/service/activity/load.ts';
import { pause } from '../../base/retry.ts';
import { databaseOption, type DatabaseOptions } from '../keys/key-naming.ts';
import { jsonBytes } from '../keys/output.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { durationOption, parseCount } from '../program/options.ts';
import { clientText, keyText } from './request-text.ts';
import { tableOf } from '../terminal/table.ts';
import { addAdminOptions, clientPortsOf, type AdminOptions } from '../connection/client-ports.ts';

const ROWS = 5;
const REFUSALS_SHOWN_MIN = 20;
const REFRESH_EVERY_MS = 2_000;
const PERIOD_MS_MAX = 60_000;
/** A row below the limit is still shown if it takes this share of the time of all requests, and 1% of a server's. */
const BUSY_SHARE_MIN = 0.2;
const BUSY_MS_PER_SECOND_MIN = 10;
const CLEAR_SCREEN = '\x1b[H\x1b[J';

interface TopOptions extends AdminOptions, DatabaseOptions {
  readonly limit: number;
  readonly since: number;
  readonly sort: LoadOrder;
  readonly once?: true;
}

export function registerTop(program: Command): void {
  addAdminOptions(withExitCodes(program.command('top'), { ...basicExitCodes, 4: 'no server responds' }))
    .summary('show the current load')
    .description(
      'show the busiest commands, keys, prefixes and clients of all servers, and the clients whose requests are refused',
    )
    .option('-n, --limit <count>', 'number of rows in each table', parseCount, ROWS)
    .addOption(durationOption('--since <duration>', 'period of the averages, at most 1m', '1m'))
    .addOption(
      new Option('--sort <order>', 'order of the rows').choices(['rate', 'time', 'bytes']).default('rate'),
    )
    .addOption(databaseOption('list only the keys and prefixes of this Redis database'))
    .option('--once', 'print once, instead of refreshing on a terminal')
    .option('--json', 'print the result once, as JSON')
    .action(top);
}

async function top(options: TopOptions): Promise<void> {
  if (options.since > PERIOD_MS_MAX)
    throw invalid('--since must be at most 1m: the servers keep no older samples');
  const { limit } = options;
  const all = await read(options);
  const first = limited(all, limit);
  if (options.json)
    return console.log(
      JSON.stringify(mapKeys(first, (key) => jsonBytes('key', bytesOf(unescapeBytes(key))))),
    );
  if (options.once === true || !process.stdout.isTTY) return console.log(textOf(first));
  const screenOf = (result: Top): string => fitted(result, limit);
  for (let text = screenOf(all); ; text = await read(options).then(screenOf, failureText)) {
    process.stdout.write(CLEAR_SCREEN);
    console.log(text);
    await pause(REFRESH_EVERY_MS);
  }
}

/** Connects each time, so that the display outlasts the failure of a server. */
async function read(options: TopOptions): Promise<Top> {
  const { sort, since } = options;
  const request = { limit: TOP_ROWS_MAX, sort, seconds: Math.max(1, Math.round(since / 1_000)) };
  return inDatabase(await (await clientPortsOf(options)).ask('cluster-top', request), options);
}

function inDatabase(result: Top, { db }: DatabaseOptions): Top {
  if (db === undefined) return result;
  const isInside = ({ database }: NamedKey): boolean => database === db;
  return { ...result, keys: result.keys.filter(isInside), prefixes: result.prefixes.filter(isInside) };
}

function limited(result: Top, limit: number): Top {
  const busyMin = Math.max(BUSY_MS_PER_SECOND_MIN, BUSY_SHARE_MIN * result.total.busyMsPerSecond);
  const shown = <Row extends Load>(rows: readonly Row[]): Row[] =>
    rows.filter(({ busyMsPerSecond }, at) => at < limit || busyMsPerSecond >= busyMin);
  const { commands, keys, prefixes, clients, refusals } = result;
  return {
    ...result,
    ...{ commands: shown(commands), keys: shown(keys), prefixes: shown(prefixes), clients: shown(clients) },
    refusals: refusals.slice(0, Math.max(limit, REFUSALS_SHOWN_MIN)),
  };
}

function failureText(error: unknown): string {
  if (!(error instanceof KvraftError)) throw error;
  return `${error.message}; trying again`;
}

/** Shortens the tables until they fit on the screen, and then cuts off what would still scroll the first lines away. */
function fitted(result: Top, limit: number): string {
  const height = process.stdout.rows || Infinity;
  const lines = textOf(limited(result, limit)).split('\n');
  if (lines.length < height) return lines.join('\n');
  if (limit > 1) return fitted(result, Math.min(limit - 1, height));
  return [...lines.slice(0, height - 2), '(enlarge the window, or use --once, to see the rest)'].join('\n');
}

const rateText = (rate: number): string =>
  rate.toLocaleString('en-US', rate >= 100 ? { maximumFractionDigits: 0 } : { maximumSignificantDigits: 2 });

/** The share of one server's time. */
const busyText = ({ busyMsPerSecond }: Load): string => `${(busyMsPerSecond / 10).toFixed(1)}%`;

const nameText = ({ key, ...rest }: NamedKey): string => keyText({ key: unescapeBytes(key), ...rest });

function loadTable<Row extends Load>(
  title: string,
  rows: readonly Row[],
  name: (row: Row) => string,
): string[] {
  const cells = rows.map((row) => [
    ...[rateText(row.perSecond), rateText(row.writesPerSecond)],
    ...[busyText(row), bytesText(Math.round(row.bytesPerSecond)), name(row)],
  ]);
  const header = ['REQ/S', 'WRITES/S', 'BUSY', 'BYTES/S', title];
  // Equal widths align the columns of all tables.
  const padded = header.map((cell, column) => (column < 4 ? cell.padStart(column === 2 ? 6 : 8) : cell));
  return rows.length === 0 ? [] : [tableOf([padded, ...cells], (column) => column < 4)];
}

function refusalTable({ refusals }: Top): string[] {
  if (refusals.length === 0) return [];
  const cells = refusals.map(({ count, reason, ageMs, command = '', key, database, ...client }) => {
    const name = key === undefined ? '' : nameText({ key, ...(database !== undefined && { database }) });
    const request = `${keyText({ key: command })} ${name}`.trim();
    return [
      count.toLocaleString('en-US'),
      reason,
      clientText(client),
      `${request}, ${durationText(ageMs)} ago`,
    ];
  });
  const remedies = new Set(refusals.map(({ reason, remedy }) => `${reason}: ${remedy}\n`));
  const header = [' REFUSED', 'REASON', 'CLIENT', 'LAST REQUEST'];
  return [tableOf([header, ...cells], (column) => column === 0) + [...remedies].join('')];
}

function textOf(result: Top): string {
  const { seconds, total, commands, keys, prefixes, clients, silent } = result;
  const head = [
    `last ${seconds} s: ${rateText(total.perSecond)} requests/s, ${rateText(total.writesPerSecond)} writes/s, ${busyText(total)} busy\n`,
    ...silent.map(({ server, why }) => `server ${server} ${why}: its requests are not included\n`),
  ];
  return [
    head.join(''),
    ...refusalTable(result),
    ...loadTable('COMMAND', commands, ({ protocol, command, script = '' }) =>
      `${protocol} ${keyText({ key: command })} ${script}`.trimEnd(),
    ),
    ...loadTable('KEY', keys, nameText),
    ...loadTable('PREFIX', prefixes, nameText),
    ...loadTable('CLIENT', clients, clientText),
  ]
    .join('\n')
    .trimEnd();
}
