import { Option, type Command } from 'commander';
import { counted } from '../../base/counted.ts';
import { lineText } from '../../base/escape.ts';
import type { Client, Moment } from '../../client/index.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { printNotice, reportError } from '../program/errors.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { atOption, jsonOption, parseLastingTtl } from './arguments.ts';
import { runOnKeys, type CommandKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import { jsonBytes, writeVersion } from './output.ts';
import { RESTORE_HINT, versionAt, versionBeforeDeletion } from './past.ts';
import type { ClientSession } from '../connection/session.ts';
import {
  nameOf,
  reversalOf,
  revert,
  undoPrefix,
  type PastValue,
  type Reversal,
  type Undo,
  type Undone,
  type UndoRules,
} from './undo.ts';

const PROGRESS_MS = 10_000;

interface UndoOptions extends UndoRules {
  readonly prefix?: string;
  readonly to?: Moment;
  readonly dryRun?: true;
  readonly json?: true;
}

type Run = UndoOptions & { readonly signal: AbortSignal; readonly keys: CommandKeys };
type PrefixRun = Run & { readonly prefix: string; readonly to: Moment };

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
    .addOption(databaseOption())
    .addOption(jsonOption())
    .action((key: string | undefined, options: UndoOptions, command: Command) =>
      runOnKeys(session, command, async (client, signal, keys) => {
        const { prefix, to } = options;
        if (key !== undefined && prefix === undefined)
          return runOnKey(session, client, keys.key(key), { ...options, signal, keys });
        if (key !== undefined || prefix === undefined || to === undefined)
          throw invalid('specify either a key, or both --prefix and --to');
        return runOnPrefix(session, client, { ...options, prefix: keys.prefix(prefix), to, signal, keys });
      }),
    );
}

const lineOf = ({ action, key }: Reversal, { json, keys }: Run): string =>
  `${json ? JSON.stringify({ action, ...jsonBytes('key', keys.nameOf(key)) }) : `${action}\t${lineText(keys.nameOf(key))}`}\n`;

const UNAVAILABLE_HINT = `choose a later version from kvraft history, or ${RESTORE_HINT}`;

const lossText = (key: Uint8Array, reason: string, { keys }: Run): string =>
  `cannot revert the Redis collection ${nameOf(keys.nameOf(key))}: ${reason}`;

/** The version to revert a key to, and its value then. Returns null if the history has no change to revert. */
async function targetOf(
  client: Client,
  key: string,
  { to, signal }: Run,
): Promise<{ readonly at: number; readonly before: PastValue | null } | null> {
  if (to !== undefined) {
    const at = typeof to === 'number' ? to : await versionAt(client, key, to, signal);
    const value = await client.get(key, { signal, at });
    return { at, before: value && { value, ttlMs: value.pastTtl ?? null } };
  }
  const [change] = await client.history(key, { signal, limit: 1 });
  if (change === undefined) return null;
  const { version, previous, previousTtl = null } = change;
  return { at: version - 1, before: previous && { value: previous, ttlMs: previousTtl } };
}

async function runOnKey(
  session: ClientSession,
  client: Client,
  key: string,
  run: Run,
): Promise<number | void> {
  const { json, signal, keys } = run;
  /** Reports a negative result. A thrown `COMPACTED` would have another exit code. */
  const refuse = (code: KvraftError['code'], message: string): number => {
    reportError(new KvraftError(code, message), json === true);
    return exitCodes.failed;
  };
  const name = JSON.stringify(keys.nameOf(key));
  const now = await client.get(key, { signal });
  const target = await targetOf(client, key, run);
  if (target === null) {
    // `hint` would not find a Redis key that has been deleted.
    const forRedis = keys.database === undefined && now === null ? '; for a Redis key, add --db' : '';
    return refuse(
      'COMPACTED',
      `the history contains no change to ${name}; for one that has been compacted, ${RESTORE_HINT}${forRedis}`,
    );
  }
  if (target.before === null && now === null) await keys.hint(target.at);
  const undo = { ...run, at: target.at };
  const reversal = await reversalOf(client, { key: Buffer.from(key), before: target.before, now }, undo);
  if (reversal.action === 'unavailable')
    return refuse('WRONG_TYPE', `${lossText(reversal.key, reversal.reason, run)}; ${UNAVAILABLE_HINT}`);
  if (run.dryRun) return session.write(lineOf(reversal, run));
  if (reversal.action === 'keep')
    return refuse('EXISTS', `${name} exists, so --keep-newer has left it as it is`);
  if (reversal.action === 'expired')
    return refuse(
      'NOT_FOUND',
      `the earlier value of ${name} has expired; to bring it back, add --expired-ttl`,
    );
  const timer = setInterval(() => printNotice(`still working on ${name}`, run), PROGRESS_MS);
  const written = await revert(client, reversal, undo).finally(() => clearInterval(timer));
  if (reversal.action === 'delete') return session.write(json ? '{"deleted":true}\n' : 'OK deleted\n');
  // Redis commands report no version.
  const entry = written ?? (await client.get(key, { signal }));
  if (entry === null)
    return refuse('NOT_FOUND', `${name} was brought back, but has already expired or been deleted again`);
  return writeVersion(session, { version: entry.version }, json);
}

async function runOnPrefix(session: ClientSession, client: Client, run: PrefixRun): Promise<void> {
  const { prefix, to, signal } = run;
  const undo = { ...run, at: await versionBeforeDeletion(client, prefix, to, signal) };
  if (typeof to === 'number' && undo.at !== to)
    printNotice(
      `version ${to} is in the middle of a request that deleted keys; using version ${undo.at}, before it`,
      run,
    );
  if (typeof to !== 'number' && !run.json) {
    const time = to instanceof Date ? to.toISOString() : `${to.ago / 1_000} seconds ago`;
    printNotice(`using version ${undo.at}, as of ${time}`, run);
  }
  const undone = await undoWithProgress(session, client, undo);
  for (const skipped of undone.skipped)
    printNotice(
      `skipped the prefix ${nameOf(run.keys.nameOf(skipped))}, whose history a quota turns off`,
      run,
    );
  if (Object.values(undone.counts).every((count) => count === 0)) await run.keys.hint(undo.at);
  await printSummary(session, undone, run);
  const count = undone.counts.unavailable;
  if (count > 0)
    throw new KvraftError('WRONG_TYPE', `${count} of the keys cannot be reverted: ${UNAVAILABLE_HINT}`);
}

async function undoWithProgress(
  session: ClientSession,
  client: Client,
  undo: PrefixRun & Undo,
): Promise<Undone> {
  const inFlight = new Set<Uint8Array>();
  let done = 0;
  const timer = setInterval(() => {
    const [oldest] = inFlight;
    printNotice(
      `processed ${counted(done, 'key')}${oldest === undefined ? '' : `; working on ${nameOf(undo.keys.nameOf(oldest))}`}`,
      undo,
    );
  }, PROGRESS_MS);
  try {
    return await undoPrefix(client, undo, async (reversal) => {
      if (reversal.action === 'unavailable') printNotice(lossText(reversal.key, reversal.reason, undo), undo);
      inFlight.add(reversal.key);
      const step = undo.dryRun ? session.write(lineOf(reversal, undo)) : revert(client, reversal, undo);
      await step.finally(() => inFlight.delete(reversal.key));
      done++;
    });
  } catch (error) {
    if (done > 0 && !undo.dryRun && error instanceof KvraftError && error.code !== 'VERSION_MISMATCH')
      error.message += `; stopped after ${counted(done, 'key')}: to continue, repeat the command with --to ${undo.at}`;
    throw error;
  } finally {
    clearInterval(timer);
  }
}

function printSummary(session: ClientSession, { counts, version }: Undone, run: PrefixRun): Promise<void> {
  const { dryRun, json } = run;
  const { restore: restored, delete: deleted, keep: kept, expired, unavailable } = counts;
  if (expired > 0)
    console.error(
      `skipped ${expired} of the keys, whose earlier values have expired; --expired-ttl includes them`,
    );
  if (json)
    return session.write(`${JSON.stringify({ restored, deleted, kept, expired, unavailable, version })}\n`);
  const summary = `${deleted} deleted${kept > 0 ? `, ${kept} kept` : ''}`;
  return session.write(
    dryRun
      ? `${restored} would be brought back, ${summary}; nothing was changed\n`
      : `${unavailable > 0 ? '' : 'OK '}${restored} brought back, ${summary}; before that was version ${version}\n`,
  );
}
