import type { Command } from 'commander';
import type { Access, CallOptions } from '../../client/index.ts';
import type { ClientSession } from '../connection/session.ts';

/** Applies a change to users or roles and prints `OK`. */
export const change = (
  session: ClientSession,
  command: Command,
  run: (access: Access, options: CallOptions) => Promise<void>,
): Promise<void> =>
  session.run(command, async ({ access }, signal) => {
    await run(access, { signal });
    await session.write('OK\n');
  });

/** Collects the values of a repeatable option. */
export const collect = (value: string, earlier: readonly string[] = []): string[] => [...earlier, value];
