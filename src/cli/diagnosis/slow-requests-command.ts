import type { Command } from 'commander';
import { bytesOf } from '../../base/byte-strings.ts';
import {
  durationText,
  LONG_RUNNING_MS,
  type SlowRequest,
  type Step,
  type StepName,
} from '../../replication/replica/traces/slow-request.ts';
import type { ExplainedRequest } from '../../server/cluster/slow-requests.ts';
import { namedKey } from '../../server/cluster/top.ts';
import { unescapeBytes } from '../../server/listeners/escaped-bytes.ts';
import { databaseOption, type DatabaseOptions } from '../keys/key-naming.ts';
import { jsonBytes } from '../keys/output.ts';
import { clientText, keyText } from './request-text.ts';
import { tableOf } from '../terminal/table.ts';
import type { ServerOptions } from '../connection/servers.ts';
import { coloured } from '../terminal/colours.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { addClusterOptions, parseCount } from '../program/options.ts';
import { adminClientOf } from '../connection/admin.ts';

const SHOWN = 5;

const WIDTH = 40;

interface ExplainOptions extends ServerOptions, DatabaseOptions {
  readonly limit: number;
  readonly json?: true;
}

export function registerSlowRequests(program: Command): void {
  addClusterOptions(
    withExitCodes(program.command('slow-requests').alias('explain'), {
      ...basicExitCodes,
      4: 'no server responds',
    }),
  )
    .summary('show slow requests')
    .description('show the slowest requests of the last ten minutes, with a breakdown of their latency')
    .option('-n, --limit <count>', 'number of requests to show', parseCount, SHOWN)
    .addOption(databaseOption('show only the requests for keys of this Redis database'))
    .option('--json', 'print {"requests": […], "longRunning": […]} as JSON')
    .action(explain);
}

async function explain(options: ExplainOptions): Promise<void> {
  const { limit, json } = options;
  const all = inDatabase(await collect(options), options);
  const requests = all.slice(0, limit);
  // The requests that waited for these can have taken longer in total, and fill the list.
  const longRunning = all
    .filter(({ executionMs = 0 }) => executionMs >= LONG_RUNNING_MS)
    .sort((a, b) => (b.executionMs ?? 0) - (a.executionMs ?? 0))
    .slice(0, limit);
  if (json)
    return console.log(
      JSON.stringify({ requests: requests.map(jsonOf), longRunning: longRunning.map(jsonOf) }),
    );
  if (requests.length === 0) return console.log('no requests in the last ten minutes');
  if (longRunning.length > 0) console.log(longRunningTable(longRunning));
  console.log(requests.map(textOf).join('\n\n'));
}

/** Includes the requests of other protocols, which name a Redis key as the store does. */
function inDatabase(
  requests: readonly ExplainedRequest[],
  { db }: DatabaseOptions,
): readonly ExplainedRequest[] {
  if (db === undefined) return requests;
  return requests
    .map((request) =>
      request.key === undefined || request.database !== undefined
        ? request
        : { ...request, ...namedKey(request.key) },
    )
    .filter(({ database }) => database === db);
}

async function collect(options: ServerOptions): Promise<readonly ExplainedRequest[]> {
  const { requests, silent } = await (
    await adminClientOf(options)
  ).ask('cluster-slow', { server: undefined });
  for (const { server, why } of silent)
    console.error(`server ${server} ${why}: its requests are not included`);
  return requests.map(({ key, ...request }) =>
    key === undefined ? request : { ...request, key: unescapeBytes(key) },
  );
}

const jsonOf = ({ key, ...request }: ExplainedRequest): object => ({
  ...request,
  ...(key !== undefined && jsonBytes('key', bytesOf(key))),
});

function subjectText({ kind, operation = kind, script, key, database }: ExplainedRequest): string {
  const words = [keyText({ key: operation }), script, key === undefined ? key : keyText({ key, database })];
  return words.filter(Boolean).join(' ');
}

function longRunningTable(requests: readonly ExplainedRequest[]): string {
  const rows = requests.map((request) => {
    const { executionMs = 0, client, at } = request;
    const from = client === undefined ? '' : clientText(client);
    return [durationText(executionMs), subjectText(request), from, new Date(at).toISOString()];
  });
  return tableOf([['RAN FOR', 'COMMAND', 'CLIENT', 'AT'], ...rows], (column) => column === 0);
}

function textOf(request: ExplainedRequest): string {
  const { at, server, operations = 1, totalMs, cause, client } = request;
  const what = subjectText(request);
  const more = operations === 1 ? '' : ` and ${operations - 1} more`;
  const from = client === undefined ? '' : `, from ${clientText(client)}`;
  const head = `${durationText(totalMs)}: ${what}${more}${from}, at server ${server}, ${new Date(at).toISOString()}`;
  return [
    coloured(process.stdout, 'bold', head),
    `  ${cause}`,
    ...waterfall(request).map((line) => `  ${line}`),
  ].join('\n');
}

const titles: Readonly<Record<Exclude<StepName, 'log' | 'send' | 'sync' | 'answer'>, string>> = {
  election: 'no leader',
  queue: 'queue',
  leader: 'leader',
  quorum: 'majority',
  execution: 'execution',
  reply: 'reply',
};

/** One line of the waterfall chart. Each server's steps share a line, with `#` for the disk and `-` for the network. */
interface Line {
  readonly title: string;
  readonly steps: readonly Step[];
}

/** Renders the steps of a request as a text chart with a horizontal time axis. */
function waterfall({ steps, totalMs }: Pick<SlowRequest, 'steps' | 'totalMs'>): string[] {
  const lines = linesOf(steps);
  const width = Math.max(...lines.map(({ title }) => title.length));
  return lines.map(
    ({ title, steps }) => `${title.padEnd(width)}  ${barOf(steps, totalMs)}  ${timeOf(steps)}`,
  );
}

function linesOf(steps: readonly Step[]): Line[] {
  const lines: Line[] = [];
  const servers = new Set<number | undefined>();
  for (const step of steps) {
    const { name, server } = step;
    if (name !== 'log' && name !== 'send' && name !== 'sync' && name !== 'answer') {
      lines.push({ title: titles[name], steps: [step] });
    } else if (!servers.has(server)) {
      servers.add(server);
      const own = steps.filter((each) => each.server === server && each.name !== 'leader');
      lines.push({ title: `server ${server}`, steps: own });
    }
  }
  return lines;
}

function barOf(steps: readonly Step[], totalMs: number): string {
  const columnOf = (ms: number): number =>
    Math.min(WIDTH, Math.round((ms / Math.max(totalMs, 1e-3)) * WIDTH));
  const cells = Array.from({ length: WIDTH }, () => ' ');
  for (const { name, fromMs, toMs } of steps) {
    const from = Math.min(columnOf(fromMs), WIDTH - 1);
    // Draw at least one cell, so that even the shortest step is visible.
    cells.fill(
      name === 'send' || name === 'answer' ? '-' : '#',
      from,
      Math.max(from + 1, columnOf(toMs ?? totalMs)),
    );
  }
  return cells.join('');
}

function timeOf(steps: readonly Step[]): string {
  const last = steps.at(-1);
  if (last?.toMs == null) return 'no response yet';
  const text = durationText(last.toMs - (steps[0]?.fromMs ?? 0));
  const disk = steps.length > 1 ? steps.find(({ name }) => name === 'sync') : undefined;
  return disk?.toMs == null ? text : `${text} (disk ${durationText(disk.toMs - disk.fromMs)})`;
}
