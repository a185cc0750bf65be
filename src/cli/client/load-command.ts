import { Option, type Command } from 'commander';
import { loadFormats, type LoadFormat } from '../../base/input/load-formats.ts';
import { counted } from '../counted.ts';
import { loadFile, type LoadResult } from './load-file.ts';
import { createProgress } from './progress.ts';
import type { ClientSession } from './session.ts';
import { withSourceFile } from './source-file.ts';

interface LoadFlags {
  readonly again?: boolean;
  readonly format?: LoadFormat;
}

export function registerLoad(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('load'))
    .summary('load keys from JSON')
    .description(
      'apply the entries of a JSON file in atomic batches; run it again to resume an interrupted load',
    )
    .argument(
      '<file>',
      'file with lines like {"key": "k", "value": "v"}, as written by kvraft export, or - for standard input',
    )
    .option('--again', 'start from the first line instead of resuming')
    .addOption(
      new Option('--format <format>', 'format of the entries (default: detected)').choices(loadFormats),
    )
    .addHelpText(
      'after',
      '\n"op" is put (the default), append or delete. "ttl" is in milliseconds, and' +
        '\n"flags" are memcached flags. Use "keyBase64" and "valueBase64" for binary data.' +
        '\nThe file can also be a JSON array of such objects, or the output of' +
        '\nconsul kv export or etcdctl get -w json.' +
        '\nUntil a load completes, its progress is stored under .kvraft/load/.',
    )
    .action((file: string, { again = false, format }: LoadFlags, command: Command) =>
      session.run(command, async (client, signal) => {
        const progress = createProgress('loading', 'bytes');
        try {
          const onProgress = (bytes: number, total: number): void => progress.update(bytes, total);
          const result = await withSourceFile(file, signal, (source) =>
            loadFile(client, source, { again, format, signal, onProgress }),
          );
          progress.end();
          await session.write(`${summary(file, result)}\n`);
          for (const warning of result.warnings) console.error(`kvraft: warning: ${warning}`);
          if (!result.isClosed) console.error(`kvraft: ${STILL_OPEN}`);
        } finally {
          progress.end();
        }
      }),
    );
}

const STILL_OPEN =
  'the load is complete, but its progress marker could not be removed: use --again to load the same file again';

const ORIGINS = { kvraft: '', consul: ' as a Consul export', etcd: ' as an etcd dump' };

function summary(file: string, { lines, firstLine, format, isLines }: LoadResult): string {
  const name = file === '-' ? 'standard input' : file;
  const count = isLines ? counted(lines, 'line') : `${lines} ${lines === 1 ? 'entry' : 'entries'}`;
  const resumed = isLines ? `, resuming at line ${firstLine}` : ', resuming an earlier load';
  return `loaded ${count} of ${name}${ORIGINS[format]}${firstLine === 1 ? '' : resumed}`;
}
