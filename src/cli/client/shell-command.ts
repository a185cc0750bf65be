import type { Command } from 'commander';
import { addConnectionOptions, connectBy } from './one-shot-session.ts';
import { runShell } from './shell.ts';

export function registerShell(program: Command): void {
  addConnectionOptions(program.command('shell'))
    .description('start an interactive shell with history and tab completion')
    .addHelpText(
      'after',
      '\nThe history is stored in KVRAFT_HISTORY or ~/.kvraft_history. Without a terminal,' +
        '\nthe shell runs the lines of standard input and stops at the first failure.',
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
