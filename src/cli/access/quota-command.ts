import { InvalidArgumentError, Option, type Command } from 'commander';
import { EVICTION_POLICIES } from '../../api/eviction-policies.ts';
import { defined } from '../../base/defined.ts';
import { lineText } from '../../base/escape.ts';
import type { Bytes, QuotaInfo, QuotaOptions, Quotas, QuotaUse } from '../../client/index.ts';
import { BYTES_RULE, bytesText, parseBytes } from '../../common/input/parse-bytes.ts';
import { jsonOption } from '../keys/arguments.ts';
import { runOnKeys } from '../keys/command-keys.ts';
import { databaseOption, type KeyNaming } from '../keys/key-naming.ts';
import { jsonBytes } from '../keys/output.ts';
import type { ClientSession } from '../connection/session.ts';
import { printNotice } from '../program/errors.ts';
import { tableOf } from '../terminal/table.ts';

type Limits = Pick<QuotaOptions, 'keys' | 'bytes' | 'requests' | 'evict' | 'history'>;

const HISTORY_IS_ON =
  'the history is on again, so values that were deleted earlier can be read: kvraft compact discards them';

export function registerQuota(program: Command, session: ClientSession): void {
  const quota = program
    .command('quota')
    .summary('limit usage by prefix')
    .description('limit the keys, bytes and request rate under a key prefix');

  session
    .addOptions(quota.command('set'))
    .description('set the quota of a prefix, replacing its limits')
    .argument('<prefix>', 'key prefix; an empty prefix matches all keys')
    .option('--keys <number>', 'maximum number of keys', parseNumber)
    .option('--bytes <size>', 'maximum size of keys and values, such as 500MB or 1GiB', parseSize)
    .option('--requests <number>', 'maximum reads and writes per second on each server', parseNumber)
    .addOption(
      new Option('--evict [policy]', 'delete keys to stay within the limits, instead of refusing writes')
        .choices(EVICTION_POLICIES)
        .preset('allkeys-lru'),
    )
    .option('--history', 'turn the history on again')
    .option('--no-history', 'let no request read a value once it has been replaced or deleted')
    .addOption(databaseOption())
    .addHelpText(
      'after',
      '\nExamples:\n  kvraft quota set sessions/ --keys 1000000 --bytes 1GiB --requests 1000' +
        '\n  kvraft quota set events: --db 0 --keys 50000' +
        '\n  kvraft quota set cache: --db 0 --bytes 2GiB --evict' +
        '\n  kvraft quota set secrets/ --no-history',
    )
    .action((prefix: string, { keys, bytes, requests, evict, history }: Limits, command: Command) =>
      runOnKeys(session, command, async ({ quotas }, signal, names) => {
        const limits = defined({ keys, bytes, requests, evict, history });
        const old = await quotaOf(quotas, names.prefix(prefix), signal);
        await quotas.set(names.prefix(prefix), { ...limits, signal });
        await session.write('OK\n');
        const dropped = old === undefined ? [] : optionsOf(old).filter(([name]) => !(name in limits));
        const options = dropped.map(([name, value]) => `--${name} ${value}`).join(' ');
        if (options !== '')
          printNotice(`the quota no longer has ${options}: to keep that, repeat the command with it`, {});
        if (history === true && old?.history === false) printNotice(HISTORY_IS_ON, {});
        await names.hint();
      }),
    );

  session
    .addOptions(quota.command('remove'))
    .description('remove the quota of a prefix')
    .argument('<prefix>')
    .addOption(databaseOption())
    .action((prefix: string, _options: object, command: Command) =>
      runOnKeys(session, command, async ({ quotas }, signal, names) => {
        const old = await quotaOf(quotas, names.prefix(prefix), signal);
        await quotas.remove(names.prefix(prefix), { signal });
        await session.write('OK\n');
        if (old?.history === false) printNotice(HISTORY_IS_ON, {});
      }),
    );

  session
    .addOptions(quota.command('list'))
    .description('list all quotas and their usage')
    .addOption(databaseOption('list only the quotas within this Redis database'))
    .addOption(jsonOption())
    .action(({ json }: { readonly json?: true }, command: Command) =>
      runOnKeys(session, command, async ({ quotas }, signal, names) => {
        const all = named(await quotas.list({ signal }), names);
        if (json) return session.write(`${JSON.stringify({ quotas: all.map(jsonOf) })}\n`);
        await session.write(tableOf(rowsOf(all)));
      }),
    );
}

async function quotaOf(quotas: Quotas, prefix: Bytes, signal: AbortSignal): Promise<QuotaInfo | undefined> {
  const all = await quotas.list({ signal });
  return all.find((quota) => Buffer.from(quota.prefix).equals(Buffer.from(prefix)));
}

/** The options of `quota set` that give a quota its limits. */
const optionsOf = ({ keys, bytes, requests, eviction }: QuotaInfo): [string, string | number | null][] =>
  Object.entries({ keys: keys.max, bytes: bytes.max, requests, evict: eviction?.policy ?? null }).filter(
    ([, value]) => value !== null,
  );

const named = (quotas: readonly QuotaInfo[], naming: KeyNaming): QuotaInfo[] =>
  quotas
    .filter(({ prefix }) => naming.contains(prefix))
    .map((quota) => ({ ...quota, prefix: naming.nameOf(quota.prefix) }));

function parseNumber(text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new InvalidArgumentError('must be a whole number, 0 or greater');
  return Number(text);
}

function parseSize(text: string): number {
  const bytes = parseBytes(text);
  if (bytes === null) throw new InvalidArgumentError(BYTES_RULE);
  return bytes;
}

/** The columns for eviction and the history appear only if a quota needs them. */
function rowsOf(quotas: readonly QuotaInfo[]): string[][] {
  const evicts = quotas.some(({ eviction }) => eviction !== undefined);
  const withholds = quotas.some(({ history }) => history === false);
  const rows = quotas.map(({ prefix, keys, bytes, requests, isCounted, eviction, history }) => {
    const of = ({ used, max }: QuotaUse, text: (number: number) => string): string =>
      `${isCounted ? '' : 'at least '}${text(used)}${max === null ? '' : ` of ${text(max)}`}`;
    return [
      ...[prefixText(prefix), of(keys, String), of(bytes, bytesText), String(requests ?? '-')],
      ...(evicts ? [eviction?.policy ?? '-', String(eviction?.evicted ?? '-')] : []),
      ...(withholds ? [history === false ? 'off' : '-'] : []),
    ];
  });
  const optional = [...(evicts ? ['eviction', 'evicted'] : []), ...(withholds ? ['history'] : [])];
  return [['prefix', 'keys', 'bytes', 'requests/s', ...optional], ...rows];
}

const prefixText = (prefix: Bytes): string => (prefix === '' ? 'all keys' : lineText(Buffer.from(prefix)));

const jsonOf = ({ prefix, ...quota }: QuotaInfo): object => ({
  prefix: typeof prefix === 'string' ? prefix : jsonBytes('prefix', prefix),
  ...quota,
});
