import { loadCommands } from './registry/commands.ts';
import { reexecServer } from './memory/allocator.ts';
import { run } from './registry/run.ts';

/** Runs the command line of the full package. */
export function main(argv: readonly string[]): Promise<void> {
  reexecServer();
  return run(argv, {
    description: 'A replicated, linearizable key-value store with its own Raft.',
    firstSteps: 'Start with kvraft dev, or with kvraft init --servers 3 and kvraft cluster.',
    loadCommands,
  });
}
