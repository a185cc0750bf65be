import type { Command } from 'commander';
import { KvraftError } from '../base/errors.ts';
import type { Address } from '../net/tcp-sockets.ts';
import { durationText } from '../replica/traces/cause.ts';
import { joinRequests, type ExplainedRequest, type SlowAnswer } from '../server/cluster/slow-requests.ts';
import { askAll, askAt, type ServerResponse } from '../server/admin/client.ts';
import { jsonBytes, lineText } from './client/output.ts';
import type { ServerOptions } from './client/servers.ts';
import { coloured } from './colours.ts';
import { basicExitCodes, withExitCodes } from './help.ts';
import { findMembers } from './members.ts';
import { addClusterOptions, parseCount } from './options.ts';
import { waterfall } from './waterfall.ts';

const SHOWN = 5;

interface ExplainOptions extends ServerOptions {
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
    .option('--json', 'print {"requests": […]} as JSON')
    .action(explain);
}

async function explain({ limit, json, ...options }: ExplainOptions): Promise<void> {
  const requests = joinRequests(await ask(options)).slice(0, limit);
  if (json) return console.log(JSON.stringify({ requests: requests.map(jsonOf) }));
  if (requests.length === 0) return console.log('no requests in the last ten minutes');
  console.log(requests.map(textOf).join('\n\n'));
}

/** Collects the slow requests from every server. Unreachable servers are reported and skipped. */
async function ask(options: ServerOptions): Promise<readonly ServerResponse<SlowAnswer>[]> {
  const members = await findMembers(options);
  const { rows } = await members.ask();
  const addresses = new Map(members.locate(rows).map(({ id, ...address }) => [id, address]));
  const askOne = (server: number): Promise<unknown> =>
    askAt(addresses.get(server) as Address)({ ask: 'slow' });
  const { responses, silent } = await askAll<SlowAnswer>([...addresses.keys()], askOne, 'requests');
  if (responses.length === 0) throw new KvraftError('UNREACHABLE', 'no server responded');
  for (const { server, why } of silent)
    console.error(`server ${server} ${why}: its requests are not included`);
  return responses;
}

/** Decodes a latin1 string, which holds one byte per character. */
const bytesOf = (key: string): Buffer => Buffer.from(key, 'latin1');

const jsonOf = ({ key, ...request }: ExplainedRequest): object => ({
  ...request,
  ...(key !== undefined && jsonBytes('key', bytesOf(key))),
});

function textOf(request: ExplainedRequest): string {
  const { at, server, kind, operation = kind, key, operations = 1, totalMs, cause } = request;
  const what = key === undefined ? operation : `${operation} ${lineText(bytesOf(key))}`;
  const more = operations === 1 ? '' : ` and ${operations - 1} more`;
  const head = `${durationText(totalMs)}: ${what}${more}, at server ${server}, ${new Date(at).toISOString()}`;
  return [
    coloured(process.stdout, 'bold', head),
    `  ${cause}`,
    ...waterfall(request).map((line) => `  ${line}`),
  ].join('\n');
}
