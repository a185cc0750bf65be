/** The steps of `kvraft import redis --follow`. See docs/adr/0049-live-import-from-redis.md. */
import { retry, type Attempt } from '../../../base/retry.ts';
import type { ImportStatus } from '../../../api/redis/import.ts';
import { counted } from '../../../base/counted.ts';
import type { RedisAccess } from '../../../client/collections.ts';
import { invalid, KvraftError, messageOf } from '../../../common/errors.ts';
import { Spool } from '../../spool.ts';
import { databaseSizes, ImportTarget, isSessionLost } from '../import-target.ts';
import { clockShiftMs, sideOf, timeOn } from '../key-reader.ts';
import type { ImportOptions } from '../options.ts';
import { readInfo, refuseIfStale } from '../redis-info.ts';
import { lossesIn } from '../survey.ts';
import { isTransient } from '../transient.ts';
import { ReplicationForbidden } from './attachment.ts';
import {
  continuationOn,
  Diverged,
  incompleteAt,
  parseCheckpoint,
  positionOf,
  SnapshotNeeded,
  SourceChanged,
  type Checkpoint,
} from './checkpoint.ts';
import type { LiveEnds } from './ends.ts';
import { Follower } from './follower.ts';
import { checkSnapshot, loadSnapshot } from './load-snapshot.ts';
import { followInPasses } from './passes.ts';
import { BACKLOG_LOST, ReplicationLink, RETRY_MS } from './replication-link.ts';

export async function follow(
  ends: Omit<LiveEnds, 'target'>,
  kvraft: RedisAccess,
  status: ImportStatus,
  options: ImportOptions,
): Promise<void> {
  const { source, selection, reporter } = ends;
  const info = await readInfo(source.send);
  const losses = lossesIn(info, selection);
  if (losses.length > 0) throw new KvraftError('ABORTED', `cannot copy ${losses.join('; ')}`);
  const checkpoint = parseCheckpoint(status.checkpoint);
  if (checkpoint !== null && !options.startOver) {
    refuseOtherMap(checkpoint, String(selection.map));
    continuationOn(info, checkpoint, source.sentinels !== null);
  }
  await warnOfClockSkew(ends, kvraft);
  const target = new ImportTarget(kvraft, selection);
  // A new import leaves kvraft as it is until Redis has delivered data that kvraft can hold.
  const begin = async (): Promise<void> => {
    if (target.hasBegun) return;
    await refuseToOverwrite(target, options);
    await target.begin(options.startOver);
  };
  if (status.following.length === 0) await refuseToOverwrite(target, options);
  else {
    await target.begin(options.startOver);
    reporter.notice('taking over an unfinished import: its earlier command can no longer write');
  }
  try {
    if (target.hasBegun && options.startOver) await target.advance(incompleteAt(positionOf(info)));
    await ends.health.reportDuring(target, ends.switchover.signal, (report) =>
      followUntilSwitch({ ...ends, target }, () => begin().then(report)),
    );
    await target.end();
  } catch (error) {
    if (target.hasBegun && !(error instanceof KvraftError && error.code === 'LOCK_LOST'))
      reporter.notice(
        'the imported databases stay read-only until the import is completed, or ended with --detach',
      );
    throw error;
  }
  reporter.notice('import complete: start the applications on kvraft');
}

function refuseOtherMap({ databaseMap = '' }: Checkpoint, wanted: string): void {
  if (databaseMap === wanted) return;
  const flags = databaseMap === '' ? 'no --map-db' : databaseMap.replace(/^|,/g, ' --map-db ').trim();
  throw invalid(
    `an import with ${flags} is incomplete: resume it with the same mapping, or end it with --detach`,
  );
}

async function refuseToOverwrite(
  { send, databases }: ImportTarget,
  { existing, deleteOthers }: ImportOptions,
): Promise<void> {
  const keys = (await databaseSizes(send, databases)).reduce((sum, size) => sum + size);
  if (keys === 0 || (existing === 'replace' && deleteOthers)) return;
  throw invalid(
    `--follow replaces whole databases, and kvraft has ${counted(keys, 'key')} in them: import into others with --map-db, leave them out with --db, or add --existing replace --delete-others`,
  );
}

async function warnOfClockSkew(
  { side, reporter }: Pick<LiveEnds, 'side' | 'reporter'>,
  kvraft: RedisAccess,
): Promise<void> {
  const shiftMs = clockShiftMs(side, await sideOf(kvraft));
  if (shiftMs !== 0)
    reporter.warn(
      `the clocks of Redis and kvraft differ by ${Math.round(Math.abs(shiftMs) / 1_000)} s, so replicated keys will expire that much ${shiftMs > 0 ? 'earlier' : 'later'}`,
    );
}

async function followUntilSwitch(ends: LiveEnds, begin: () => Promise<void>): Promise<void> {
  const { source, target, switchover, health, reporter } = ends;
  let canReplicate = true;
  const follow = async ({ failures }: Attempt): Promise<void> => {
    if (failures > 0) source.relocate();
    // After a failover, the clock is that of another machine.
    const current = { ...ends, side: await sideOf(source) };
    health.set(source, null);
    if (canReplicate) return replicate(current, begin);
    await begin();
    return followInPasses(current);
  };
  const faultOf = async (error: unknown): Promise<string | null> => {
    if ((error instanceof Diverged || error instanceof SnapshotNeeded) && target.checkpoint !== null)
      await target.advance(incompleteAt(target.checkpoint));
    if (error instanceof ReplicationForbidden) canReplicate = false;
    // The writers are paused during the switch, so the operator must learn of an outage at once.
    return switchover.stop.aborted && isTransient(error) ? null : describeRecovery(error);
  };
  const onFault = (recovery: string | null): void => {
    if (recovery === null) return;
    switchover.withdraw();
    health.set(source, recovery);
    reporter.notice(recovery);
  };
  await retry(follow, { signal: switchover.signal, delayMs: RETRY_MS, faultOf, onFault });
}

/** Returns null if the error ends the import. */
function describeRecovery(error: unknown): string | null {
  const reason = messageOf(error);
  if (error instanceof ReplicationForbidden)
    return `Redis forbids replication (${reason}): copying the differences in passes instead. The switch will take up to two passes`;
  if (error instanceof SnapshotNeeded || isSessionLost(error)) return `${reason}: copying all keys again`;
  return isTransient(error) || error instanceof SourceChanged ? `${reason}: trying again` : null;
}

/** Moves the checkpoint to the history of the current source. */
async function adoptHistory({ source, target, reporter }: LiveEnds): Promise<void> {
  const { checkpoint } = target;
  if (checkpoint === null) return;
  const info = await readInfo(source.send);
  refuseIfStale(info);
  const next = continuationOn(info, checkpoint, source.sentinels !== null);
  if (checkpoint.isWhole && !next.isWhole)
    reporter.notice('the new master lacks the last writes of the old one: copying all keys again');
  if (next !== checkpoint) await target.advance(next);
}

async function replicate(ends: LiveEnds, begin: () => Promise<void>): Promise<void> {
  const { source, side, master, target, switchover, reporter } = ends;
  await adoptHistory(ends);
  const [resumes, sinceMs] = [target.checkpoint?.isWhole === true, timeOn(side)];
  await using link = new ReplicationLink(source, master, switchover.signal, reporter);
  const { start, hasSnapshot } = await link.open(target.checkpoint, resumes);
  if (hasSnapshot) {
    await target.requireFlush();
    if (resumes) reporter.notice(`${BACKLOG_LOST}: copying all keys again`);
    await using snapshot = new Spool();
    await checkSnapshot(link.snapshot, snapshot, ends);
    await begin();
    await target.advance(
      incompleteAt(start),
      target.databases.flatMap((database) => [['SELECT', String(database)], ['FLUSHDB']]),
    );
    const database = await loadSnapshot(snapshot, link, ends);
    await target.advance({ ...start, isWhole: true, database, sinceMs });
  } else reporter.notice(`resuming at offset ${start.offset}`);
  await new Follower(ends, link).run();
}
