import type { Command } from 'commander';
import { KvraftError } from '../../base/errors.ts';
import type { Client, Moment, StoredValue } from '../../client/index.ts';
import { atOption, jsonOption } from './arguments.ts';
import { revertKey } from './revert-key.ts';
import { writeVersion } from './results.ts';
import type { ClientSession } from './session.ts';
import { undoPrefix } from './undo-prefix.ts';

interface UndoOptions {
  readonly prefix?: string;
  readonly to?: Moment;
  readonly json?: true;
}

export function registerUndo(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('undo'))
    .summary('revert a change')
    .description('revert the last change to a key with a new write; fails if the key is changed concurrently')
    .argument('[key]')
    .option('--prefix <prefix>', 'revert all keys with this prefix; requires --to')
    .addOption(atOption('--to'))
    .addOption(jsonOption())
    .action((key: string | undefined, { prefix, to, json }: UndoOptions, command: Command) =>
      session.run(command, async (client, signal) => {
        if (key !== undefined && prefix === undefined)
          return undoKey(session, client, { key, to, json, signal });
        if (key !== undefined || prefix === undefined || to === undefined)
          throw new KvraftError('INVALID_ARGUMENT', 'specify either a key, or both --prefix and --to');
        const undone = await undoPrefix(client, prefix, to, signal);
        const { restored, deleted, version } = undone;
        const text = `OK ${restored} brought back, ${deleted} deleted; before that was version ${version}`;
        return session.write(`${json ? JSON.stringify(undone) : text}\n`);
      }),
    );
}

interface KeyToUndo {
  readonly key: string;
  readonly to: Moment | undefined;
  readonly json: true | undefined;
  readonly signal: AbortSignal;
}

async function undoKey(
  session: ClientSession,
  client: Client,
  { key, to, json, signal }: KeyToUndo,
): Promise<void> {
  const now = await client.get(key, { signal });
  const before =
    to === undefined ? await previous(client, key, signal) : await client.get(key, { signal, at: to });
  const written = await revertKey(client, key, before, now, signal);
  if (written === null) return session.write(json ? '{"deleted":true}\n' : 'OK deleted\n');
  return writeVersion(session, written, json);
}

/** Returns the key's value before its last change, or null if the key did not exist. */
async function previous(client: Client, key: string, signal: AbortSignal): Promise<StoredValue | null> {
  const [last] = await client.history(key, { signal, limit: 1 });
  if (last !== undefined) return last.previous;
  throw new KvraftError('COMPACTED', `the history contains no change to ${JSON.stringify(key)}`);
}
