import { Option, type Command } from 'commander';
import { databasePrefix, REDIS_PREFIX } from '../../api/redis/request.ts';
import { KvraftError } from '../../base/errors.ts';
import type { Client, Moment } from '../../client/index.ts';
import { reportError } from '../errors.ts';
import { exitCodes } from '../exit-codes.ts';
import { lineText } from '../terminal.ts';
import { atOption, jsonOption, parseLastingTtl } from './arguments.ts';
import { jsonBytes, writeVersion } from './output.ts';
import type { ClientSession } from './session.ts';
import {
  reversalOf,
  revert,
  undoPrefix,
  type PastValue,
  type PrefixUndo,
  type Reversal,
  type UndoRules,
} from './undo.ts';

interface UndoOptions extends UndoRules {
  readonly prefix?: string;
  readonly to?: Moment;
  readonly dryRun?: true;
  readonly json?: true;
}

type Run = UndoOptions & { readonly signal: AbortSignal };

export function registerUndo(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('undo'))
    .summary('revert a change')
    .description('revert the last change to a key with a new write; fails if the key is changed concurrently')
    .argument('[key]')
    .option('--prefix <prefix>', 'revert all keys with this prefix; requires --to')
    .addOption(atOption('--to'))
    .option('--keep-newer', 'only bring back missing keys, and leave existing ones as they are')
    .addOption(
      new Option(
        '--expired-ttl <duration>',
        'also bring back keys that would have expired, with this TTL or "never"',
      ).argParser((text) => parseLastingTtl(text) ?? Infinity),
    )
    .option('--dry-run', 'list what would change, and change nothing')
    .addOption(jsonOption())
    .action((key: string | undefined, options: UndoOptions, command: Command) =>
      session.run(command, async (client, signal) => {
        const { prefix, to } = options;
        if (key !== undefined && prefix === undefined)
          return runOnKey(session, client, key, { ...options, signal });
        if (key !== undefined || prefix === undefined || to === undefined)
          throw new KvraftError('INVALID_ARGUMENT', 'specify either a key, or both --prefix and --to');
        return runOnPrefix(session, client, { ...options, prefix, to, signal });
      }),
    );
}

const lineOf = ({ action, key }: Reversal, { json }: Run): string =>
  `${json ? JSON.stringify({ action, ...jsonBytes('key', key) }) : `${action}\t${lineText(key)}`}\n`;

/** Returns null if the key did not exist, and undefined if the history has no change to revert. */
async function pastValueOf(
  client: Client,
  key: string,
  { to, signal }: Run,
): Promise<PastValue | null | undefined> {
  if (to !== undefined) {
    const value = await client.get(key, { signal, at: to });
    return value && { value, ttlMs: value.pastTtl ?? null };
  }
  const [change] = await client.history(key, { signal, limit: 1 });
  return change?.previous && { value: change.previous, ttlMs: change.previousTtl ?? null };
}

async function runOnKey(
  session: ClientSession,
  client: Client,
  key: string,
  run: Run,
): Promise<number | void> {
  const { json, signal } = run;
  /** Reports a negative result. A thrown `COMPACTED` would have another exit code. */
  const refuse = (code: KvraftError['code'], message: string): number => {
    reportError(new KvraftError(code, message), json === true);
    return exitCodes.failed;
  };
  const name = JSON.stringify(key);
  const now = await client.get(key, { signal });
  const before = await pastValueOf(client, key, run);
  if (before === undefined) return refuse('COMPACTED', `the history contains no change to ${name}`);
  const reversal = reversalOf(Buffer.from(key), before, now, run);
  if (run.dryRun) return session.write(lineOf(reversal, run));
  if (reversal.action === 'keep')
    return refuse('EXISTS', `${name} exists, so --keep-newer has left it as it is`);
  if (reversal.action === 'expired')
    return refuse(
      'NOT_FOUND',
      `the earlier value of ${name} has expired; to bring it back, add --expired-ttl`,
    );
  const written = await revert(client, reversal, signal);
  if (written === null) return session.write(json ? '{"deleted":true}\n' : 'OK deleted\n');
  return writeVersion(session, written, json);
}

async function runOnPrefix(session: ClientSession, client: Client, run: Run & PrefixUndo): Promise<void> {
  const { prefix, dryRun, json, signal } = run;
  const { counts, version } = await undoPrefix(client, run, (reversal) =>
    dryRun ? session.write(lineOf(reversal, run)) : revert(client, reversal, signal),
  );
  const { restore: restored, delete: deleted, keep: kept, expired } = counts;
  if (expired > 0)
    console.error(
      `skipped ${expired} of the keys, whose earlier values have expired; --expired-ttl includes them`,
    );
  if (
    restored + deleted + kept + expired === 0 &&
    !prefix.startsWith(REDIS_PREFIX) &&
    !REDIS_PREFIX.startsWith(prefix)
  )
    console.error(
      `no key with this prefix has changed; for Redis keys in database 0, use the prefix ${lineText(Buffer.from(databasePrefix(0) + prefix))}`,
    );
  if (json) return session.write(`${JSON.stringify({ restored, deleted, kept, expired, version })}\n`);
  const summary = `${deleted} deleted${kept > 0 ? `, ${kept} kept` : ''}`;
  return session.write(
    dryRun
      ? `${restored} would be brought back, ${summary}; nothing was changed\n`
      : `OK ${restored} brought back, ${summary}; before that was version ${version}\n`,
  );
}
