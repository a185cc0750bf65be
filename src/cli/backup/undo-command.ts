import { Option, type Command } from 'commander';
import { REDIS_PREFIX } from '../../api/redis/request.ts';
import { partsWithHistory } from '../../api/transfer/history.ts';
import { keyText, quotedKey, type KeyStore } from '../../api/transfer/key-store.ts';
import {
  reversalOf,
  revert,
  undoPrefix,
  type PastValue,
  type PrefixUndo,
  type Reversal,
  type Undo,
  type Undone,
  type UndoRules,
} from '../../api/transfer/undo.ts';
import { planMerge } from '../../api/transfer/merge.ts';
import { PastKeys } from '../../api/transfer/past-keys.ts';
import { bytesOf, encodeUtf8 } from '../../base/byte-strings.ts';
import { counted } from '../../base/counted.ts';
import type { Client, Moment } from '../../client/index.ts';
import { asStored, keyStoreOf } from '../../client/key-store.ts';
import { versionAt, versionBeforeDeletion } from '../../client/past.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { printNotice, reportError } from '../program/errors.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { atOption, jsonOption, parseLastingTtl } from '../keys/arguments.ts';
import { runOnKeys, type CommandKeys } from '../keys/command-keys.ts';
import { warningOfEvictions } from '../keys/evictions.ts';
import { databaseOption } from '../keys/key-naming.ts';
import { jsonBytes, RESTORE_HINT, writeVersion } from '../keys/output.ts';
import type { ClientSession } from '../connection/session.ts';
import { adviceOf } from './conflict-advice.ts';
import { allowMixingOption, fromClusterOption, identityOption, intoDatabaseOption } from './options.ts';
import type { FlushOptions } from './undo-flush.ts';

const PROGRESS_MS = 10_000;

interface UndoOptions extends UndoRules, FlushOptions {
  readonly flush?: true;
}

type Run = UndoOptions & {
  readonly signal: AbortSignal;
  readonly keys: CommandKeys;
  readonly store: KeyStore;
};
type PrefixRun = Run & { readonly prefix: string; readonly to: Moment };

export function registerUndo(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('undo'))
    .summary('undo a change or flush')
    .description(
      'revert a key or a prefix with new writes, or bring back the keys of a flushed Redis database',
    )
    .argument('[key]')
    .addOption(
      new Option('--flush', 'bring back what the last FLUSHDB or FLUSHALL has deleted').conflicts(
        'expiredTtl',
      ),
    )
    .option('--prefix <prefix>', 'revert all keys with this prefix; requires --to or --flush')
    .addOption(atOption('--to'))
    .option('--keep-newer', 'only bring back missing keys, and leave existing ones as they are')
    .addOption(
      new Option(
        '--expired-ttl <duration>',
        'also bring back keys that would have expired, with this TTL or "never"',
      ).argParser((text) => parseLastingTtl(text) ?? Infinity),
    )
    .addOption(allowMixingOption())
    .addOption(intoDatabaseOption('with --flush and --db: bring the keys back into this database'))
    .option(
      '--backup [location]',
      "with --flush: read this continuous backup, or the cluster's own, instead of the history",
    )
    .addOption(identityOption())
    .addOption(fromClusterOption())
    .option('--dry-run', 'list what would change, and change nothing')
    .addOption(databaseOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      '\nTo see what an undo of the last flush of database 0 would do:' +
        '\n  kvraft undo --flush --db 0 --dry-run' +
        '\n\nTo bring back its queues next to their successors, and to merge its sessions:' +
        '\n  kvraft undo --flush --db 0 --prefix bull: --into-db 9' +
        '\n  kvraft undo --flush --db 0 --prefix sess: --keep-newer',
    )
    .action((key: string | undefined, options: UndoOptions, command: Command) => {
      checkOptions(key, options);
      return runOnKeys(session, command, (client, signal, keys) => {
        const undo = async (): Promise<number | void> => {
          const { flush, prefix = '', to } = options;
          if (flush) return (await import('./undo-flush.ts')).undoFlush(session, client, options, signal);
          const run = { ...options, signal, keys, store: keyStoreOf(client, signal) };
          if (key !== undefined) return runOnKey(session, client, keys.key(key), run);
          return runOnPrefix(session, client, { ...run, prefix: keys.prefix(prefix), to: to as Moment });
        };
        return options.dryRun ? undo() : warningOfEvictions(client, undo);
      });
    });
}

function checkOptions(
  key: string | undefined,
  { flush, prefix, to, db, intoDb, backup, fromCluster }: UndoOptions,
): void {
  if (flush && key !== undefined) throw invalid('--flush takes no key: select keys with --db and --prefix');
  const isStoredPrefix =
    to !== undefined && intoDb === undefined && prefix?.startsWith(REDIS_PREFIX) === true;
  if (flush && db === undefined && (prefix ?? intoDb) !== undefined && !isStoredPrefix)
    throw invalid('with --flush, --prefix and --into-db require --db');
  if (flush) return;
  if ((intoDb ?? backup ?? fromCluster) !== undefined)
    throw invalid('--into-db, --backup and --from-cluster require --flush');
  if (key === undefined ? prefix === undefined || to === undefined : prefix !== undefined)
    throw invalid('specify either a key, --flush, or both --prefix and --to');
}

const lineOf = ({ action, key }: Reversal, { json, keys }: Run): string =>
  `${json ? JSON.stringify({ action, ...jsonBytes('key', bytesOf(keys.nameOf(key))) }) : `${action}\t${keyText(keys.nameOf(key))}`}\n`;

const UNAVAILABLE_HINT = `choose a later version from kvraft history, or ${RESTORE_HINT}`;

const lossText = (key: string, reason: string, { keys }: Run): string =>
  `cannot revert the Redis collection ${quotedKey(keys.nameOf(key))}: ${reason}`;

/** The version to revert a key to, and its value then. Returns null if the history has no change to revert. */
async function targetOf(
  client: Client,
  key: string,
  { to, signal, store }: Run,
): Promise<{ readonly at: number; readonly before: PastValue | null } | null> {
  if (to !== undefined) {
    const at = typeof to === 'number' ? to : await versionAt(client, key, to, signal);
    return { at, before: await store.get(encodeUtf8(key), at) };
  }
  const [change] = await client.history(key, { signal, limit: 1 });
  if (change === undefined) return null;
  const { version, previous, previousTtl = null } = change;
  const facts = { ttlMs: previousTtl, readAtMs: store.clock.monotonicMs() };
  return { at: version - 1, before: previous && asStored(previous, facts) };
}

async function runOnKey(
  session: ClientSession,
  client: Client,
  key: string,
  run: Run,
): Promise<number | void> {
  const { json, signal, keys, store } = run;
  /** Reports a negative result. A thrown `COMPACTED` would have another exit code. */
  const refuse = (code: KvraftError['code'], message: string): number => {
    reportError(new KvraftError(code, message), json === true);
    return exitCodes.failed;
  };
  const name = JSON.stringify(keys.nameOf(key));
  const stored = encodeUtf8(key);
  const now = await store.get(stored);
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
  const reversal = await reversalOf(store, { key: stored, before: target.before, now }, undo);
  if (reversal.action === 'unavailable')
    return refuse('WRONG_TYPE', `${lossText(reversal.key, reversal.reason, run)}; ${UNAVAILABLE_HINT}`);
  if (run.dryRun) await session.write(lineOf(reversal, run));
  if (reversal.action === 'keep')
    return refuse(
      'EXISTS',
      `${name} exists, so --keep-newer ${run.dryRun ? 'would leave' : 'has left'} it as it is`,
    );
  if (reversal.action === 'expired')
    return refuse(
      'NOT_FOUND',
      `the earlier value of ${name} has expired; to bring it back, add --expired-ttl`,
    );
  if (run.dryRun) return;
  const timer = setInterval(() => printNotice(`still working on ${name}`, run), PROGRESS_MS);
  const written = await revert(store, reversal, undo).finally(() => clearInterval(timer));
  if (reversal.action === 'delete') return session.write(json ? '{"deleted":true}\n' : 'OK deleted\n');
  // Redis commands report no version.
  const version = written ?? (await client.get(key, { signal }))?.version;
  if (version === undefined)
    return refuse('NOT_FOUND', `${name} was brought back, but has already expired or been deleted again`);
  return writeVersion(session, { version }, json);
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
  const { checkedAt, conflict = null } = run.keepNewer ? await checkQueues(client, undo) : {};
  if (conflict !== null && !run.dryRun) throw new KvraftError('EXISTS', conflict);
  const undone = await undoWithProgress(session, {
    ...undo,
    prefix: encodeUtf8(prefix),
    ...(checkedAt !== undefined && { checkedAt }),
  });
  for (const skipped of undone.skipped)
    printNotice(
      `skipped the prefix ${quotedKey(run.keys.nameOf(skipped))}, whose history a quota turns off`,
      run,
    );
  if (Object.values(undone.counts).every((count) => count === 0)) await run.keys.hint(undo.at);
  await printSummary(session, undone, run);
  if (conflict !== null)
    throw new KvraftError('EXISTS', `without --dry-run, this would be refused: ${conflict}`);
  const count = undone.counts.unavailable;
  if (count > 0)
    throw new KvraftError('WRONG_TYPE', `${count} of the keys cannot be reverted: ${UNAVAILABLE_HINT}`);
}

/** Says why a part of a queue would come back, and which version it has checked. The result is empty if no key is a Redis key. */
async function checkQueues(
  client: Client,
  undo: PrefixRun & Undo,
): Promise<{ readonly checkedAt?: number; readonly conflict?: string | null }> {
  const { prefix, at, signal, allowMixing, keys, store } = undo;
  if (!prefix.startsWith(REDIS_PREFIX) && !REDIS_PREFIX.startsWith(prefix)) return {};
  const checkedAt = await versionAt(client, prefix, undefined, signal);
  const { parts } = await partsWithHistory(store, encodeUtf8(prefix));
  const warn = (warning: string): void => printNotice(`warning: ${keys.inMessage(warning)}`, undo);
  const advise = adviceOf(client, signal, {
    intoOther: (database, other) => `run kvraft undo --flush --to ${at} --db ${database} --into-db ${other}`,
  });
  const check = { store, warn, advise, allowMixing, existing: 'keep' } as const;
  const { conflict } = await planMerge(check, new PastKeys(store, { prefix: encodeUtf8(prefix), parts, at }));
  return { checkedAt, conflict };
}

async function undoWithProgress(session: ClientSession, undo: Run & PrefixUndo): Promise<Undone> {
  const inFlight = new Set<string>();
  let done = 0;
  const timer = setInterval(() => {
    const [oldest] = inFlight;
    printNotice(
      `processed ${counted(done, 'key')}${oldest === undefined ? '' : `; working on ${quotedKey(undo.keys.nameOf(oldest))}`}`,
      undo,
    );
  }, PROGRESS_MS);
  try {
    return await undoPrefix(undo.store, undo, async (reversal) => {
      if (reversal.action === 'unavailable') printNotice(lossText(reversal.key, reversal.reason, undo), undo);
      inFlight.add(reversal.key);
      const step = undo.dryRun ? session.write(lineOf(reversal, undo)) : revert(undo.store, reversal, undo);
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
