import { Option, type Command } from 'commander';
import { loadFormats, type LoadFormat } from '../../api/export/load-formats.ts';
import { counted } from '../../base/counted.ts';
import { isRdbFile } from '../../migration/rdb/recognize.ts';
import { redisOf } from '../../client/collections.ts';
import { loadFile, type LoadResult } from './load-file.ts';
import { createProgress } from './progress.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import type { ClientSession } from './session.ts';
import { KvraftError } from '../../common/errors.ts';
import { withSourceFile } from '../../common/source-file.ts';

interface LoadFlags {
  readonly again?: boolean;
  readonly format?: LoadFormat | 'rdb';
  readonly skipUnsupported?: boolean;
}

export function registerLoad(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('load'))
    .summary('load JSON or RDB')
    .description(
      'apply the entries of a JSON file in atomic batches; run it again to resume an interrupted load',
    )
    .argument(
      '<file>',
      'file with lines like {"key": "k", "value": "v"}, as written by kvraft export, a dump.rdb of Redis or Valkey, or - for standard input',
    )
    .option('--again', 'start from the first line instead of resuming')
    .option('--skip-unsupported', 'load an RDB file without what kvraft cannot represent')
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
        '\n\nAn RDB file is checked first, and always loaded from its start. Its keys' +
        '\nreplace those with the same names.',
    )
    .action((file: string, { again = false, format, skipUnsupported = false }: LoadFlags, command: Command) =>
      runOnKeys(session, command, (client, signal, { base }) =>
        withSourceFile(file, signal, async (source) => {
          const progress = createProgress('loading', 'bytes');
          const onProgress = (bytes: number, total: number): void => progress.update(bytes, total);
          const endProgress = (): void => progress.end();
          if (format === 'rdb' || (format === undefined && (await isRdbFile(source)))) {
            if (base !== '')
              throw new KvraftError(
                'INVALID_ARGUMENT',
                '--db does not apply to an RDB file, which names its databases',
              );
            const { loadRdb } = await import('../../migration/rdb/load-rdb.ts');
            const loading = loadRdb(redisOf(client, signal).write, source, {
              skipUnsupported,
              signal,
              onProgress,
              warn,
            });
            return session.write(`${await loading.finally(endProgress)}\n`);
          }
          const result = await loadFile(client, source, { again, format, base, signal, onProgress }).finally(
            endProgress,
          );
          await session.write(`${summary(file, result)}\n`);
          result.warnings.forEach(warn);
          if (!result.isClosed) console.error(`kvraft: ${STILL_OPEN}`);
        }),
      ),
    );
}

const warn = (message: string): void => console.error(`kvraft: warning: ${message}`);

const STILL_OPEN =
  'the load is complete, but its progress marker could not be removed: use --again to load the same file again';

const ORIGINS = { kvraft: '', consul: ' as a Consul export', etcd: ' as an etcd dump' };

function summary(file: string, { lines, firstLine, format, isLines }: LoadResult): string {
  const name = file === '-' ? 'standard input' : file;
  const count = isLines ? counted(lines, 'line') : `${lines} ${lines === 1 ? 'entry' : 'entries'}`;
  const resumed = isLines ? `, resuming at line ${firstLine}` : ', resuming an earlier load';
  return `loaded ${count} of ${name}${ORIGINS[format]}${firstLine === 1 ? '' : resumed}`;
}
