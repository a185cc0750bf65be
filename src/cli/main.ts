import { loadCommands } from './commands.ts';
import { settleServer } from './node-settings.ts';
import { run } from './run.ts';

/** Runs the command line of the full package. */
export function main(argv: readonly string[]): Promise<void> {
  settleServer();
  return run(argv, {
    description: 'A replicated, linearizable key-value store with its own Raft.',
    firstSteps: [
      'kvraft dev                     run a development server',
      'kvraft init --servers 3        write a ./config.json',
      'kvraft cluster                 run every server of ./config.json on this machine',
      'kvraft status                  show the status of each server',
    ],
    loadCommands,
  });
}
