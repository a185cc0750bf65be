import type { Command } from 'commander';
import { counted } from '../counted.ts';
import { loadFile, type LoadResult } from './load-file.ts';
import { createProgress } from './progress.ts';
import type { ClientSession } from './session.ts';
import { withSourceFile } from './source-file.ts';

export function registerLoad(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('load'))
    .summary('load keys from JSON')
    .description(
      'apply the JSON lines of a file in atomic batches; run it again to resume an interrupted load',
    )
    .argument(
      '<file>',
      'file with lines like {"key": "k", "value": "v"}, as written by kvraft export, or - for standard input',
    )
    .option('--again', 'start from the first line instead of resuming')
    .addHelpText(
      'after',
      '\n"op" is put (the default), append or delete. "ttl" is in milliseconds, and' +
        '\n"flags" are memcached flags. Use "keyBase64" and "valueBase64" for binary data.' +
        '\nUntil a load completes, its progress is stored under .kvraft/load/.',
    )
    .action((file: string, { again = false }: { again?: boolean }, command: Command) =>
      session.run(command, async (client, signal) => {
        const progress = createProgress('loading', 'bytes');
        try {
          const onProgress = (bytes: number, total: number): void => progress.update(bytes, total);
          const result = await withSourceFile(file, signal, (source) =>
            loadFile(client, source, { again, signal, onProgress }),
          );
          progress.end();
          await session.write(`${summary(file, result)}\n`);
          if (!result.isClosed) console.error(`kvraft: ${STILL_OPEN}`);
        } finally {
          progress.end();
        }
      }),
    );
}

const STILL_OPEN =
  'the load is complete, but its progress marker could not be removed: use --again to load the same file again';

function summary(file: string, { lines, firstLine }: LoadResult): string {
  const name = file === '-' ? 'standard input' : file;
  const went = firstLine === 1 ? '' : `, resuming at line ${firstLine}`;
  return `loaded ${counted(lines, 'line')} of ${name}${went}`;
}
