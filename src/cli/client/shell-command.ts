import type { Command } from 'commander';
import { addConnectionOptions, connectBy } from './one-shot-session.ts';
import { runShell } from './shell.ts';

export function registerShell(program: Command): void {
  addConnectionOptions(program.command('shell'))
    .summary('interactive shell')
    .description('start an interactive shell with history and tab completion')
    .addHelpText(
      'after',
      '\nThe history is stored in KVRAFT_HISTORY or ~/.kvraft_history. Without a' +
        '\nterminal, the shell runs the lines of standard input until one fails.',
    )
    .action(async (_options: object, command: Command) => {
      const client = await connectBy(command);
      try {
        process.exitCode = await runShell(client);
      } finally {
        await client.close();
      }
    });
}
