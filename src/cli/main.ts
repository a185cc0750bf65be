import { loadCommands } from './registry/commands.ts';
import { reexecServer } from './memory/allocator.ts';
import { run } from './registry/run.ts';

/** Runs the command line of the full package. */
export function main(argv: readonly string[]): Promise<void> {
  reexecServer();
  return run(argv, {
    description: 'A replicated key-value store. Try kvraft dev, or set up with init --secure.',
    loadCommands,
  });
}
