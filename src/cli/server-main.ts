import { reexecServer } from './node-settings.ts';
import { run } from './run.ts';
import { registerServer } from './server-command.ts';

/** Runs `kvraft server`, which has a bundle of its own. The help for all commands is never shown from here. */
export function main(argv: readonly string[]): Promise<void> {
  reexecServer();
  return run(argv, {
    description: '',
    firstSteps: '',
    loadCommands: async (program) => registerServer(program.enablePositionalOptions()),
  });
}
