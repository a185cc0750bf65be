import { createHash } from 'node:crypto';
import { statSync } from 'node:fs';
import { Option, type Command } from 'commander';
import { loadFormats, type LoadFormat } from '../../api/export/load-formats.ts';
import { checkFile, expectedEvictions, loadFile, loadSummary } from '../../api/transfer/load.ts';
import { counted } from '../../base/counted.ts';
import type { Client } from '../../client/index.ts';
import { keyStoreOf } from '../../client/key-store.ts';
import { DatabaseMap } from '../../migration/database-map.ts';
import { redisFormatOf } from '../../migration/load/recognize.ts';
import { mapDbOption } from './map-db-option.ts';
import { createReporter } from '../program/reporter.ts';
import { warningOfEvictions } from '../keys/evictions.ts';
import { loadSource } from './line-reader.ts';
import { createProgress } from '../terminal/progress.ts';
import { runOnKeys } from '../keys/command-keys.ts';
import { databaseOption } from '../keys/key-naming.ts';
import type { ClientSession } from '../connection/session.ts';
import { invalid } from '../../common/errors.ts';
import { withSourceFile, type SourceFile } from '../../common/source-file.ts';
import { withUncompressed } from '../../migration/load/uncompressed.ts';

interface LoadFlags {
  readonly again?: boolean;
  readonly format?: LoadFormat | 'rdb';
  readonly skipUnsupported?: boolean;
  readonly mapDb?: readonly (readonly [from: number, to: number])[];
}

export function registerLoad(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('load'))
    .summary('load JSON, RDB or AOF')
    .description(
      'apply the entries of a JSON file in atomic batches; run it again to resume an interrupted load',
    )
    .argument(
      '<file>',
      'file with lines like {"key": "k", "value": "v"}, as written by kvraft export, a data directory, RDB file or append-only file of Redis or Valkey, or - for standard input',
    )
    .option('--again', 'start from the first line instead of resuming')
    .option('--skip-unsupported', 'load Redis data without what kvraft cannot represent or read')
    .addOption(mapDbOption())
    .addOption(
      new Option('--format <format>', 'format of the entries (default: detected)').choices([
        ...loadFormats,
        'rdb',
      ]),
    )
    .addOption(databaseOption('load the keys of a JSON file into this Redis database'))
    .addHelpText(
      'after',
      '\n"op" is put (the default), append or delete. "ttl" is in milliseconds, and' +
        '\n"flags" are memcached flags. Use "keyBase64" and "valueBase64" for binary data.' +
        '\nThe file can also be a JSON array of such objects, or the output of' +
        '\nconsul kv export or etcdctl get -w json.' +
        '\nUntil a load completes, its progress is stored under .kvraft/load/.' +
        '\n\nRedis data is checked first, and always loaded from its start. Its keys' +
        '\nreplace those with the same names. A file can be compressed with gzip.',
    )
    .action((file: string, flags: LoadFlags, command: Command) =>
      runOnKeys(session, command, (client, signal, { base }) =>
        withInput(file, signal, async (source) => {
          const { again = false, format, mapDb } = flags;
          const redisFormat = await redisFormatOf(source.path);
          if (format === 'rdb' || (format === undefined && redisFormat !== null)) {
            if (base !== '')
              throw invalid(
                '--db does not apply to the files of Redis, which name their databases: use --map-db',
              );
            return session.write(`${await loadRedis(client, source, flags, signal)}\n`);
          }
          if (redisFormat === 'directory')
            throw invalid(`--format ${format} needs a file, but ${file} is a directory`);
          if (mapDb !== undefined) throw invalid('--map-db applies only to the files of Redis: use --db');
          const store = keyStoreOf(client, signal);
          const checked = await checkFile(loadSource(source), {
            format,
            base,
            signal,
            hash: createHash('sha256'),
          });
          (await expectedEvictions(store, checked)).forEach(warn);
          const progress = createProgress('loading', 'bytes');
          const onProgress = (bytes: number, total: number): void => progress.update(bytes, total);
          const result = await warningOfEvictions(client, () =>
            loadFile(store, checked, { again, repeat: 'run the same command again', onProgress }).finally(
              () => progress.end(),
            ),
          );
          await session.write(`${loadSummary(file === '-' ? 'standard input' : file, result)}\n`);
          result.warnings.forEach(warn);
          if (!result.isClosed) console.error(`kvraft: ${STILL_OPEN}`);
        }),
      ),
    );
}

function withInput(
  file: string,
  signal: AbortSignal,
  use: (source: SourceFile) => Promise<void>,
): Promise<void> {
  if (file !== '-' && statSync(file).isDirectory()) return use({ path: file, name: file });
  return withSourceFile(file, signal, (source) => withUncompressed(source, signal, use));
}

/** Returns a summary. */
async function loadRedis(
  client: Client,
  source: SourceFile,
  { skipUnsupported = false, mapDb }: LoadFlags,
  signal: AbortSignal,
): Promise<string> {
  const { loadRedisData } = await import('../../migration/load/load-redis-data.ts');
  const { name, keys, expired } = await warningOfEvictions(client, () =>
    loadRedisData(client, source.path, {
      name: source.name,
      skipUnsupported,
      databases: new DatabaseMap(mapDb),
      signal,
      reporter: createReporter({}),
    }),
  );
  return `loaded ${counted(keys, 'Redis key')} of ${name}${expired === 0 ? '' : `, and skipped ${expired} that had expired`}`;
}

const warn = (message: string): void => console.error(`kvraft: warning: ${message}`);

const STILL_OPEN =
  'the load is complete, but its progress marker could not be removed: use --again to load the same file again';
