import { Option, type Command } from 'commander';
import type { Client } from '../../client/index.ts';
import { invalid } from '../../common/errors.ts';
import { jsonOption } from '../keys/arguments.ts';
import { databaseOption, KeyNaming, type DatabaseOptions } from '../keys/key-naming.ts';
import { warningOfEvictions } from '../keys/evictions.ts';
import type { ClientAction, ClientSession } from '../connection/session.ts';
import { clientExitCodes, withExitCodes } from '../program/help.ts';
import { adviceOf } from './conflict-advice.ts';
import {
  allowMixingOption,
  fromClusterOption,
  identityOption,
  intoDatabaseOption,
  pointOption,
  skipEntryOption,
} from './options.ts';
import { findOwnBackup } from './own-backup.ts';
import { existingChoices } from '../../api/transfer/merge-passes.ts';
import { Replacing, type ReplacingOptions } from './replacing.ts';
import { printResult, reporterFor } from './restore-report.ts';
import { discardRestore } from '../../backup/restore/full.ts';
import {
  restoreCluster,
  restoreKeys,
  type ClusterRestore,
  type RestoreRequest,
} from '../../backup/restore/restore.ts';
import { noteIn, restoreStatusOf } from '../../backup/restore/status.ts';

interface RestoreOptions extends RestoreRequest, DatabaseOptions, Omit<ReplacingOptions, 'identity'> {
  readonly skipUnsupported?: true;
  readonly allowTruncated?: true;
  readonly intoDb?: number;
  readonly json?: true;
  readonly discard?: true;
  readonly quiet?: true;
}

const WORDING = {
  choices:
    'use --existing keep to keep the current values, --existing replace to overwrite them, or --into to restore the keys under an unused prefix',
  intoOther: (database: number, other: string): string =>
    `use --db ${database} --into-db ${other}, with any --prefix as Redis clients name it`,
};

export function registerRestore(program: Command, session: ClientSession): void {
  session
    .addOptions(withExitCodes(program.command('restore'), { ...clientExitCodes, 3: 'the backup is damaged' }))
    .summary('restore backup or dump')
    .description(
      "replace the cluster's data with a backup or with Redis's files, or restore the keys with one prefix",
    )
    .argument(
      '[file]',
      "a backup or a directory of them, also at ssh://host/path or s3://bucket/path; an RDB file, append-only file or data directory of Redis; or - for standard input (default: the cluster's continuous backup)",
    )
    .option('-y, --yes', "replace the cluster's data without asking for confirmation")
    .option(
      '--keep-in <directory>',
      "where to keep a backup of the replaced data (default: replaced in the server's volume, or else the working directory)",
    )
    .option('--skip-unsupported', "restore Redis's files without what kvraft cannot represent or read")
    .option('--allow-truncated', 'accept an append-only file that ends within a command')
    .option('--prefix <prefix>', 'restore only keys with this prefix ("" for all), and leave the others')
    .option('--into <prefix>', 'with --prefix: replace that prefix with this one in the restored keys')
    .addOption(
      databaseOption(
        'restore only this Redis database; --prefix and --into then apply to the names in it',
      ).conflicts('discard'),
    )
    .addOption(intoDatabaseOption('with --db: restore the keys into this database'))
    .addOption(
      new Option(
        '--existing <what>',
        'with --prefix: whether to keep or replace values that differ from the backup',
      ).choices(existingChoices),
    )
    .addOption(allowMixingOption())
    .addOption(
      pointOption(
        '--to',
        'restore a continuous backup as of this clock time, this long ago, or this version',
      ),
    )
    .addOption(fromClusterOption())
    .addOption(skipEntryOption())
    .option(
      '--ignore-state-hash',
      "restore a continuous backup although its replay differs from the server's state",
    )
    .addOption(new Option('--dry-run', 'report what would change, and change nothing').conflicts('discard'))
    .addOption(identityOption())
    .addOption(
      new Option(
        '--start-over',
        'if this command was interrupted and its file has changed since, replace what it has restored',
      ).conflicts(['discard', 'prefix', 'db']),
    )
    .option('--discard', 'abandon an interrupted restore and delete what it has restored')
    .option('-q, --quiet', 'print only errors and warnings')
    .addOption(jsonOption().conflicts('discard'))
    .addHelpText(
      'after',
      '\nTo resume an interrupted full restore, run the same command again. The cluster' +
        '\nrejects other clients until the restore is complete.' +
        '\n\nTo replace all data with a dump, or with the state of ten minutes ago:' +
        '\n  kvraft restore nightly.rdb' +
        '\n  kvraft restore /backups/ --to 10m' +
        '\n\nTo restore a queue from Redis database 0 into database 1:' +
        '\n  kvraft restore old.kvb --db 0 --prefix bull:mail: --into-db 1',
    )
    .action((file: string | undefined, typed: RestoreOptions, command: Command) => {
      const options = withStoredPrefixes(typed);
      const naming = new KeyNaming(typed.intoDb ?? typed.db);
      checkOptions(file, options);
      const action: ClientAction = async (client, signal) => {
        const replacing = new Replacing(options, signal);
        if (options.discard) return discard(client, replacing, signal);
        const { json, quiet, prefix } = options;
        const status = prefix === undefined ? await restoreStatusOf(client, signal) : null;
        const location = file ?? (await findOwnBackup(client, command.opts(), signal));
        const reporter = reporterFor(naming, { json, quiet: quiet ?? json });
        const advise = adviceOf(client, signal, WORDING);
        const setup = { ...options, reporter, signal };
        const convertRedis: ClusterRestore['convertRedis'] = async (source, begin) =>
          (await import('../../migration/load/convert.ts')).convertRedisFiles(source, begin, setup);
        const restore = () =>
          prefix === undefined
            ? restoreCluster(client, location, { ...setup, status, rules: replacing, convertRedis })
            : restoreKeys(client, location, { ...setup, prefix, advise });
        const isRestoring = status !== null && status.stage !== 'none';
        const result = await (
          options.dryRun ? restore() : warningOfEvictions(client, restore, isRestoring)
        ).catch((error: unknown) => {
          throw naming.inError(error);
        });
        return printResult(
          session,
          result,
          { ...options, kept: replacing.kept, decidedBy: '--existing keep, --existing replace or --into' },
          naming,
        );
      };
      // The credentials may be those of the old cluster, whose users are not restored yet.
      return session.run(command, action, { isLoginOptional: true });
    });
}

type Destination = Pick<RestoreOptions, 'db' | 'intoDb' | 'prefix' | 'into'>;

/** Converts `--db` and `--into-db` to prefixes of the store. */
export function withStoredPrefixes<Options extends Destination>(options: Options): Options {
  const { db, intoDb, prefix = '', into } = options;
  if (db === undefined) {
    if (intoDb !== undefined) throw invalid('--into-db requires --db');
    return options;
  }
  if (intoDb === db && into === undefined)
    throw invalid('--into-db is the same as --db: omit it to restore the keys in place');
  return {
    ...options,
    prefix: new KeyNaming(db).stored(prefix),
    ...((into ?? intoDb) !== undefined && { into: new KeyNaming(intoDb ?? db).stored(into ?? prefix) }),
  };
}

function checkOptions(
  file: string | undefined,
  { prefix, into, existing, discard, to, keepIn }: RestoreOptions,
): void {
  const refuse = (fault: string): never => {
    throw invalid(fault);
  };
  if (discard && (file !== undefined || prefix !== undefined))
    refuse('--discard cannot be combined with a file or --prefix');
  // The newest state of the backup is only an older copy of the live keys.
  if (file === undefined && prefix !== undefined && to === undefined)
    refuse("without a file, --prefix and --db read the cluster's continuous backup, and require --to");
  if (existing !== undefined && prefix === undefined)
    refuse('--existing requires --prefix, because a full restore replaces all keys');
  if (keepIn !== undefined && prefix !== undefined)
    refuse('--keep-in applies only to a full restore, without --prefix and --db');
  if (into !== undefined && prefix === undefined)
    refuse('--into requires --prefix, the part of each key that it replaces');
  if (into !== undefined && into === prefix)
    refuse('--into is the same as --prefix: omit it to restore the keys in place');
}

async function discard(client: Client, replacing: Replacing, signal: AbortSignal): Promise<void> {
  const status = await restoreStatusOf(client, signal);
  await discardRestore(client, signal);
  console.error(
    `discarded the interrupted restore: the cluster ${status?.stage === 'held' ? 'has its earlier data' : 'is empty'}`,
  );
  const { kept } = noteIn(status) ?? {};
  if (kept !== undefined) replacing.onKept(kept);
}
