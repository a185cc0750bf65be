/** `kvraft undo --flush`: finds the flush that the options select, and prints the result. */
import { largestOf, type Flush } from '../../api/redis/flushes.ts';
import { REDIS_PREFIX } from '../../api/redis/request.ts';
import { timeText } from '../../backup/archive/timelines.ts';
import { backupFactsOf } from '../../backup/cluster-notes.ts';
import { restoreFlushed } from '../../backup/restore/flushed.ts';
import type { RestoreRequest } from '../../backup/restore/restore.ts';
import { counted } from '../../base/counted.ts';
import { shellWord } from '../../base/shell-word.ts';
import { requireDatabase } from '../../client/databases.ts';
import type { Client, Moment } from '../../client/index.ts';
import { versionAt } from '../../client/past.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import type { ClusterOptions } from '../connection/contexts.ts';
import type { ClientSession } from '../connection/session.ts';
import { KeyNaming, type DatabaseOptions } from '../keys/key-naming.ts';
import { adviceOf } from './conflict-advice.ts';
import { pointOf } from './options.ts';
import { findOwnBackup } from './own-backup.ts';
import { withStoredPrefixes } from './restore-command.ts';
import { printResult, reporterFor } from './restore-report.ts';

const EARLIER_SHOWN_MAX = 3;

export interface FlushOptions
  extends
    DatabaseOptions,
    ClusterOptions,
    Pick<RestoreRequest, 'prefix' | 'dryRun' | 'allowMixing' | 'identity' | 'fromCluster'> {
  readonly to?: Moment;
  readonly intoDb?: number;
  readonly keepNewer?: true;
  /** Reads this backup instead of the history, or with true, the cluster's own. */
  readonly backup?: string | true;
  readonly json?: true;
}

export async function undoFlush(
  session: ClientSession,
  client: Client,
  options: FlushOptions,
  signal: AbortSignal,
): Promise<number> {
  const { json, intoDb } = options;
  if (intoDb !== undefined) await requireDatabase(client, intoDb, { signal });
  const flush = await (options.to === undefined ? findFlush : flushAt)(client, options, signal);
  const to = options.to ?? (flush as Flush).versionBefore;
  const db = options.db ?? flush?.database ?? undefined;
  const { to: _, ...others } = options;
  const stored = withStoredPrefixes({ ...others, ...(db !== undefined && { db }) });
  const naming = new KeyNaming(intoDb ?? db);
  const reporter = reporterFor(naming, { json, quiet: json });
  const advise = adviceOf(client, signal, {
    choices: intoDb === undefined ? 'to keep the newer values, add --keep-newer' : 'choose another --into-db',
    intoOther: (database, other) => `use --db ${options.db ?? database} --into-db ${other}`,
  });
  const request = {
    ...{ prefix: REDIS_PREFIX, ...stored, reporter, signal, advise },
    ...(options.keepNewer && ({ existing: 'keep' } as const)),
  };
  const optionsFor = (version: number): string =>
    `${db === undefined ? `--prefix ${shellWord(request.prefix)}` : `--db ${db}`} --to ${version}`;
  const ownBackup = (): Promise<string> => findOwnBackup(client, options, signal);
  const source = { to, point: pointOf(to), flush, backup: options.backup, ownBackup, optionsFor };
  const result = await restoreFlushed(client, source, request).catch((error: unknown) => {
    throw naming.inError(error);
  });
  await printResult(session, result, { ...request, decidedBy: '--keep-newer or --into-db' }, naming);
  return 'conflict' in result && result.conflict !== null ? exitCodes.failed : exitCodes.done;
}

async function recordedFlushes(
  client: Client,
  db: number | undefined,
  signal: AbortSignal,
): Promise<readonly Flush[]> {
  // This read makes the connected server catch up, before it reports its own state.
  await versionAt(client, new KeyNaming(db).base || REDIS_PREFIX, undefined, signal);
  return (await backupFactsOf(client, signal)).redisFlushes ?? [];
}

/** The flush right after `--to`, which selects the database. Returns null if the options select the keys. */
async function flushAt(
  client: Client,
  { db, prefix, to }: FlushOptions,
  signal: AbortSignal,
): Promise<Flush | null> {
  if ((db ?? prefix) !== undefined) return null;
  // One request can flush several databases.
  const flushes = (await recordedFlushes(client, db, signal)).filter(
    ({ versionBefore }) => versionBefore === to,
  );
  const flush = flushes.length === 1 ? flushes[0] : flushes.find(({ database }) => database === null);
  if (flush !== undefined) return flush;
  throw invalid(
    `--to is not the version before ${flushes.length === 0 ? 'a recorded' : 'a single'} flush: select a database with --db, or all of them with --prefix ${REDIS_PREFIX}`,
  );
}

/** The latest flush of the selected database, or of any. It also names the earlier ones, and warns of a larger one. */
async function findFlush(client: Client, { db, json }: FlushOptions, signal: AbortSignal): Promise<Flush> {
  const redisFlushes = await recordedFlushes(client, db, signal);
  const [latest, ...earlier] = redisFlushes
    .filter(({ database }) => db === undefined || database === null || database === db)
    .reverse();
  if (latest === undefined)
    throw new KvraftError(
      'NOT_FOUND',
      `no flush${db === undefined ? '' : ` of database ${db}`} is known: administrators see the latest ones; otherwise, find the version before it with kvraft history or kvraft backup deletions, and add --to with --db`,
    );
  const reporter = reporterFor(new KeyNaming(), { json });
  reporter.notice(`found ${flushText(latest)}`);
  const largest = largestOf(earlier.filter(({ keys }) => keys > latest.keys).reverse());
  const describe = (flush: Flush): string =>
    `${flushText(flush)}; to undo that one, repeat this command with ${selectorOf(flush, db)}`;
  for (const flush of earlier.filter((each) => each !== largest).slice(0, EARLIER_SHOWN_MAX))
    reporter.notice(`before it: ${describe(flush)}`);
  if (largest !== undefined) reporter.notice(`warning: an earlier flush was larger: ${describe(largest)}`);
  return latest;
}

const flushText = ({ database, keys, user, timeMs, versionBefore }: Flush): string =>
  `${database === null ? 'FLUSHALL' : `FLUSHDB of database ${database}`}${user === '' ? '' : ` by ${user}`} at ${timeText(timeMs)}, ` +
  `which deleted ${counted(keys, 'key')} after version ${versionBefore}`;

const selectorOf = ({ database, versionBefore }: Flush, db: number | undefined): string =>
  `${db === undefined && database !== null ? `--db ${database} ` : ''}--to ${versionBefore}`;
