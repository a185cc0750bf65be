import { InvalidArgumentError, Option, type Command } from 'commander';
import { EVICTION_POLICIES } from '../../api/eviction-policies.ts';
import { estimateLoss } from '../../api/transfer/evictions.ts';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import { defined } from '../../base/defined.ts';
import { lineText } from '../../base/escape.ts';
import type { Bytes, CallOptions, QuotaInfo, QuotaOptions, Quotas, QuotaUse } from '../../client/index.ts';
import { keyStoreOf } from '../../client/key-store.ts';
import { KvraftError } from '../../common/errors.ts';
import { BYTES_RULE, bytesText, parseBytes } from '../../common/input/parse-bytes.ts';
import { jsonOption } from '../keys/arguments.ts';
import { runOnKeys } from '../keys/command-keys.ts';
import { databaseOption, type KeyNaming } from '../keys/key-naming.ts';
import { jsonBytes } from '../keys/output.ts';
import type { ClientSession } from '../connection/session.ts';
import { printNotice } from '../program/errors.ts';
import { tableOf } from '../terminal/table.ts';
import type { ChangeOptions } from '../program/change.ts';
import { change, changeCommand } from './change.ts';

type Limits = Pick<QuotaOptions, 'keys' | 'bytes' | 'requests' | 'evict' | 'history'>;

const noticeHistory = (options: ChangeOptions): void =>
  printNotice(
    `the history ${options.dryRun ? 'would be' : 'is'} on again, so values that were deleted earlier can be read: kvraft compact discards them`,
    options,
  );

export function registerQuota(program: Command, session: ClientSession): void {
  const quota = program
    .command('quota')
    .summary('limit usage by prefix')
    .description('limit the keys, bytes and request rate under a key prefix');

  addSet(session, quota, 'add').description('create the quota of a prefix');
  addSet(session, quota, 'set').description('set the quota of a prefix, replacing its limits');

  changeCommand(session, quota, 'remove')
    .description('remove the quota of a prefix')
    .argument('<prefix>')
    .addOption(databaseOption())
    .action((prefix: string, given: ChangeOptions, command: Command) =>
      change(
        session,
        command,
        `remove the quota of ${prefixText(prefix)}`,
        async ({ quotas }, options, names) => {
          const old = await quotaOf(quotas, names.prefix(prefix), options);
          await quotas.remove(names.prefix(prefix), options);
          if (old?.history === false) noticeHistory(given);
        },
      ),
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

function addSet(session: ClientSession, quota: Command, verb: 'add' | 'set'): Command {
  return changeCommand(session, quota, verb)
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
    .action((prefix: string, given: Limits & ChangeOptions, command: Command) =>
      change(
        session,
        command,
        `${verb} the quota of ${prefixText(prefix)}`,
        async ({ quotas }, options, names, client) => {
          const { keys, bytes, requests, evict, history, dryRun } = given;
          const limits = defined({ keys, bytes, requests, evict, history });
          const old = await quotaOf(quotas, names.prefix(prefix), options);
          if (verb === 'add' && old !== undefined)
            throw new KvraftError(
              'EXISTS',
              'this prefix already has a quota: replace it with kvraft quota set',
            );
          const store = keyStoreOf(client, options.signal);
          const loss = await estimateLoss(store, encodeUtf8(names.stored(prefix)), limits);
          await quotas.set(names.prefix(prefix), { ...limits, ...options });
          if (loss) printNotice(`warning: ${loss}`, given);
          const dropped = old === undefined ? [] : optionsOf(old).filter(([name]) => !(name in limits));
          const flags = dropped.map(([name, value]) => `--${name} ${value}`).join(' ');
          if (flags !== '')
            printNotice(
              `the quota ${dryRun ? 'would no longer have' : 'no longer has'} ${flags}: to keep that, repeat the command with it`,
              given,
            );
          if (history === true && old?.history === false) noticeHistory(given);
          await names.hint();
        },
      ),
    );
}

async function quotaOf(quotas: Quotas, prefix: Bytes, options: CallOptions): Promise<QuotaInfo | undefined> {
  const all = await quotas.list(options);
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
