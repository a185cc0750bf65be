import { Option, type Command } from 'commander';
import { WRITTEN_VERSIONS } from '../../api/redis/rdb/format.ts';
import type { ListpackForm } from '../../api/redis/rdb/packed.ts';
import { exportKeys, type Exported } from '../../api/transfer/export.ts';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import { counted } from '../../base/counted.ts';
import type { Client } from '../../client/index.ts';
import { keyStoreOf } from '../../client/key-store.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { noProgress, type Progress } from '../../common/reporter.ts';
import { etcdExportOptions } from './etcd-options.ts';
import type { EtcdExportFlags } from './export-etcd.ts';
import type { runRedisExport, RedisExportFlags } from './export-redis.ts';
import { databasesOption, redisExportOptions } from './redis-options.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { consistency, staleOption } from '../keys/arguments.ts';
import { collectionsIn, ExportFile, type ExportTarget } from './export-file.ts';
import { runOnKeys, type CommandKeys } from '../keys/command-keys.ts';
import { KeyNaming } from '../keys/key-naming.ts';
import { createProgress } from '../terminal/progress.ts';
import type { ClientSession } from '../connection/session.ts';

interface ExportOptions {
  readonly prefix?: string;
  readonly format?: 'json' | 'rdb';
  readonly rdbVersion?: string;
  readonly rdbListpacks?: ListpackForm;
  readonly resume?: true;
  readonly quiet?: true;
  readonly stale?: true;
}

type AllOptions = ExportOptions & EtcdExportFlags & RedisExportFlags;

/**
 * `export etcd <endpoints>` and `export redis <url>` are not subcommands, because `export etcd` and `export help` write to files with those names.
 * The number of arguments distinguishes the forms.
 */
export function registerExport(program: Command, session: ClientSession): void {
  const [forEtcd, forRedis] = [etcdExportOptions(), redisExportOptions()];
  const exporting = session
    .addOptions(program.command('export'))
    .summary('write keys as JSON')
    .usage(
      '[options] [file]\n       kvraft export [options] etcd <endpoints>\n       kvraft export [options] redis <url>',
    )
    .description('export a consistent snapshot of all keys as JSON lines, or copy it to etcd or Redis')
    .argument('[file]', 'output file; - or none for standard output')
    .argument(
      '[endpoints]',
      'after etcd: its endpoints, such as host:2379,host:2379; after redis: its URL, such as redis://host:6379',
    )
    .option('--prefix <prefix>', 'export only keys with this prefix')
    .addOption(
      databasesOption(
        'export only this Redis database, under its Redis names; to Redis, these databases (default: the one in the URL, or all)',
      ),
    )
    .addOption(
      new Option(
        '--format <format>',
        'rdb writes the Redis keys as a snapshot for Redis or Valkey (default: json)',
      ).choices(['json', 'rdb']),
    )
    .addOption(
      new Option(
        '--rdb-version <version>',
        'for a particular Redis, or 80 for Valkey 9 (default: the oldest that loses nothing)',
      ).choices(WRITTEN_VERSIONS),
    )
    .addOption(
      new Option(
        '--rdb-listpacks <form>',
        'for the rare stream entries that versions of Redis encode differently',
      ).choices(['padded', 'compact']),
    )
    .addOption(staleOption())
    .option('-q, --quiet', 'print only errors and warnings')
    .option('--resume', 'resume an interrupted export from <file>.partial')
    .option(
      '--overwrite',
      'write to an etcd that already has keys, users or roles, or replace the data of Redis',
    )
    .addHelpText(
      'after',
      '\nA server keeps a snapshot for at most 60 s. A resumed export reads a new' +
        '\nsnapshot, so the two parts of the file come from different points in time.',
    )
    .action(
      (name: string | undefined, endpoints: string | undefined, options: AllOptions, command: Command) => {
        if (/^rediss?(\+sentinel)?:\/\//.test(name ?? ''))
          throw invalid('to export to Redis, run kvraft export redis <url>');
        checkFormat(options, endpoints === undefined);
        const store = endpoints === undefined ? undefined : name;
        if (store !== 'etcd') refuseOptions(command, forEtcd, 'etcd <endpoints>');
        if (store !== 'redis') refuseOptions(command, forRedis, 'redis <url>');
        if (endpoints !== undefined) return exportToStore(name, endpoints, options, command);
        if (options.overwrite)
          throw invalid('--overwrite requires kvraft export etcd <endpoints> or redis <url>');
        const [database, ...others] = options.db ?? [];
        if (others.length > 0) throw invalid('an export to a file takes only one database in --db');
        if (options.format === 'rdb')
          return import('./export-rdb.ts').then(({ runRdbExport }) =>
            runRdbExport(session, command, name ?? '-', {
              ...options,
              prefix: new KeyNaming(database).stored(options.prefix ?? ''),
            }),
          );
        const file = name === '-' ? undefined : name;
        if (options.resume && file === undefined) {
          throw invalid('--resume requires an output file');
        }
        return runOnKeys(
          session,
          command,
          async (client, signal, keys) => {
            const target =
              file === undefined
                ? stream(session)
                : await ExportFile.open(file, options.resume === true, keys.base);
            const progress = options.quiet ? noProgress : createProgress('exporting', 'keys');
            try {
              const { count, warnings, inconsistency } = await exportAll(
                client,
                keys,
                target,
                options,
                signal,
                progress,
              );
              await target.finish();
              progress.end();
              for (const warning of warnings) console.error(`kvraft: ${warning}`);
              if (!options.quiet) console.error(`exported ${counted(count, 'key')}${destination(file)}`);
              if (count === 0) await keys.hint();
              if (inconsistency === null) return exitCodes.done;
              console.error(`kvraft: ${inconsistency}`);
              return exitCodes.failed;
            } catch (error) {
              await target.leave();
              throw target.partial === null ? error : resumable(error, target.partial);
            } finally {
              progress.end();
            }
          },
          database,
        );
      },
    );
  exporting.optionsGroup('Options for etcd:');
  for (const option of forEtcd) exporting.addOption(option);
  exporting.optionsGroup('Options for Redis:');
  for (const option of forRedis) exporting.addOption(option);
}

async function exportToStore(
  store: string | undefined,
  endpoints: string,
  options: AllOptions,
  command: Command,
): Promise<void> {
  if (store !== 'etcd' && store !== 'redis')
    throw invalid('too many arguments: expected one file, or etcd <endpoints>, or redis <url>');
  if (options.resume ?? options.stale)
    throw invalid('--resume and --stale apply only to an export to a file');
  if (store === 'etcd' && options.db !== undefined) throw invalid('--db does not apply to an export to etcd');
  if (store === 'etcd') return (await import('./export-etcd.ts')).runEtcdExport(endpoints, options);
  if (options.prefix !== undefined)
    throw invalid('an export to Redis copies whole databases: use --db instead of --prefix');
  const module: { readonly runRedisExport?: typeof runRedisExport } = await import('./export-redis.ts');
  if (module.runRedisExport === undefined)
    throw new KvraftError(
      'INVALID_CONFIG',
      'an export to Redis needs the kvraft package, instead of kvraft-client',
    );
  await module.runRedisExport(endpoints, options, command);
}

function refuseOptions(command: Command, options: readonly Option[], form: string): void {
  const given = options.find((option) => command.getOptionValueSource(option.attributeName()) === 'cli');
  if (given !== undefined) throw invalid(`${given.long} requires kvraft export ${form}`);
}

function destination(file: string | undefined): string {
  if (file?.endsWith('.rdb') === true) return ` to ${file} as JSON; for an RDB file, add --format rdb`;
  if (file === 'etcd') return ' to a file named etcd; to copy them to an etcd cluster, add its endpoints';
  if (file === 'redis') return ' to a file named redis; to copy them to Redis, add its URL';
  return file === undefined ? '' : ` to ${file}`;
}

function checkFormat({ format, rdbVersion, rdbListpacks }: ExportOptions, isToFile: boolean): void {
  if ((rdbVersion ?? rdbListpacks) !== undefined && format !== 'rdb')
    throw invalid('--rdb-version and --rdb-listpacks require --format rdb');
  if (format !== undefined && !isToFile) throw invalid('--format applies only to an export to a file');
}

async function exportAll(
  client: Client,
  keys: CommandKeys,
  target: ExportTarget,
  { prefix: typed, stale }: ExportOptions,
  signal: AbortSignal,
  progress: Progress,
): Promise<Exported> {
  const { base } = keys;
  const { partial, lastKey } = target;
  const prefix = encodeUtf8(keys.prefix(typed));
  const total = prefix === '' && !stale ? (await client.status({ signal })).keys : null;
  return exportKeys(keyStoreOf(client, signal, consistency(stale)), {
    prefix,
    base,
    ...(partial !== null &&
      lastKey !== null && { resumes: { lastKey, collections: collectionsIn(partial, base) } }),
    write: (line) => target.write(line),
    onProgress(count) {
      if (total !== null) progress.update(Math.min(count, total), total);
    },
  });
}

function resumable(error: unknown, partial: string): unknown {
  if (!(error instanceof KvraftError)) return error;
  const { code, outcome, retryable } = error;
  const message = `${error.message}; the partial export is in ${partial}: use --resume to continue`;
  return new KvraftError(code, message, { outcome, retryable, cause: error });
}

const stream = (session: ClientSession): ExportTarget => ({
  lastKey: null,
  partial: null,
  write: (line) => session.write(line),
  finish: () => Promise.resolve(),
  leave: () => Promise.resolve(),
});
