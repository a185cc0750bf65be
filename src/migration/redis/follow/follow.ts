/** The steps of `kvraft import redis --follow`. See docs/adr/0049-live-import-from-redis.md. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ImportStatus } from '../../../api/redis/import.ts';
import { counted } from '../../../base/counted.ts';
import type { RedisAccess } from '../../../client/collections.ts';
import { KvraftError, messageOf } from '../../../common/errors.ts';
import { databaseSizes, ImportTarget, isSessionLost } from '../import-target.ts';
import { clockShiftMs, sideOf, timeOn } from '../key-reader.ts';
import type { ImportOptions } from '../options.ts';
import { ALL_DATABASES, readInfo } from '../redis-info.ts';
import { lossesIn, readSetting } from '../survey.ts';
import { isTransient } from '../transient.ts';
import {
  Diverged,
  incompleteAt,
  parseCheckpoint,
  positionOf,
  requireHistory,
  SnapshotNeeded,
} from './checkpoint.ts';
import type { LiveEnds } from './ends.ts';
import { Follower } from './follower.ts';
import { loadSnapshot } from './load-snapshot.ts';
import { masterInfo } from './master.ts';
import { followInPasses } from './passes.ts';
import { BACKLOG_LOST, ReplicationForbidden, ReplicationLink, RETRY_MS } from './replication-link.ts';

export async function follow(
  ends: Omit<LiveEnds, 'target'>,
  kvraft: RedisAccess,
  status: ImportStatus,
  options: ImportOptions,
): Promise<void> {
  const { reporter } = ends;
  const databases = ends.chosen ?? ALL_DATABASES;
  const info = await readInfo(ends.source.send);
  const losses = lossesIn(info, ends.chosen);
  if (losses.length > 0) throw new KvraftError('ABORTED', `cannot copy ${losses.join('; ')}`);
  const checkpoint = parseCheckpoint(status.checkpoint);
  if (checkpoint !== null && !options.startOver) requireHistory(info, checkpoint);
  await warnOfSideEffects(ends, kvraft);
  await masterInfo(ends.source.endpoint, info).catch((error: unknown) => reporter.warn(messageOf(error)));
  if (status.following.length === 0) await refuseToOverwrite(kvraft, databases, options);
  const target = await ImportTarget.begin(kvraft, databases, options.startOver);
  try {
    if (options.startOver) await target.advance(incompleteAt(positionOf(info)));
    await followUntilSwitch({ ...ends, target });
    await target.end();
  } catch (error) {
    if (!(error instanceof KvraftError && error.code === 'LOCK_LOST'))
      reporter.notice(
        'the imported databases stay read-only until the import is completed, or ended with --detach',
      );
    throw error;
  }
  reporter.notice('import complete: start the applications on kvraft');
}

async function refuseToOverwrite(
  { send }: RedisAccess,
  databases: readonly number[],
  { existing, deleteOthers }: ImportOptions,
): Promise<void> {
  const keys = (await databaseSizes(send, databases)).reduce((sum, size) => sum + size);
  if (keys === 0 || (existing === 'replace' && deleteOthers)) return;
  throw new KvraftError(
    'INVALID_ARGUMENT',
    `--follow replaces whole databases, and kvraft has ${counted(keys, 'key')} in them: choose others with --db, or add --existing replace --delete-others`,
  );
}

async function warnOfSideEffects(
  { side, reporter }: Pick<LiveEnds, 'side' | 'reporter'>,
  kvraft: RedisAccess,
): Promise<void> {
  const shiftMs = clockShiftMs(side, await sideOf(kvraft));
  if (shiftMs !== 0)
    reporter.warn(
      `the clocks of Redis and kvraft differ by ${Math.round(Math.abs(shiftMs) / 1_000)} s, so replicated keys will expire that much ${shiftMs > 0 ? 'earlier' : 'later'}`,
    );
  if (Number(await readSetting(side.send, 'min-replicas-to-write')) > 0)
    reporter.warn('Redis counts this import towards min-replicas-to-write');
}

async function followUntilSwitch(ends: LiveEnds): Promise<void> {
  const { source, target, switchover, reporter } = ends;
  for (let canReplicate = true; ;) {
    try {
      return await (canReplicate ? replicate(ends) : followInPasses(ends));
    } catch (error) {
      if ((error instanceof Diverged || error instanceof SnapshotNeeded) && target.checkpoint !== null)
        await target.advance(incompleteAt(target.checkpoint));
      const recovery = describeRecovery(error);
      // The writers are paused during the switch, so the operator must learn of an outage at once.
      if (recovery === null || (switchover.stop.aborted && isTransient(error))) throw error;
      if (error instanceof ReplicationForbidden) canReplicate = false;
      switchover.withdraw();
      reporter.notice(recovery);
      await sleep(RETRY_MS, undefined, { signal: switchover.signal });
      source.reconnect();
    }
  }
}

/** Returns null if the error ends the import. */
function describeRecovery(error: unknown): string | null {
  const reason = messageOf(error);
  if (error instanceof ReplicationForbidden)
    return `Redis forbids replication (${reason}): copying the differences in passes instead. The switch will take up to two passes`;
  if (error instanceof SnapshotNeeded || isSessionLost(error)) return `${reason}: copying all keys again`;
  return isTransient(error) ? `${reason}: trying again` : null;
}

async function replicate(ends: LiveEnds): Promise<void> {
  const { source, side, target, switchover, reporter } = ends;
  const [resumes, sinceMs] = [target.checkpoint?.isWhole === true, timeOn(side)];
  await using link = new ReplicationLink(source.endpoint, switchover.signal, reporter);
  const { start, hasSnapshot } = await link.open(target.checkpoint, resumes);
  if (hasSnapshot) {
    if (resumes) reporter.notice(`${BACKLOG_LOST}: copying all keys again`);
    await target.advance(
      incompleteAt(start),
      target.databases.flatMap((database) => [['SELECT', String(database)], ['FLUSHDB']]),
    );
    const database = await loadSnapshot(link, ends);
    await target.advance({ ...start, isWhole: true, database, sinceMs });
  } else reporter.notice(`resuming at offset ${start.offset}`);
  await new Follower(ends, link).run();
}
