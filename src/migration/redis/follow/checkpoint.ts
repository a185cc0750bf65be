/** How far an import has come, and whether it can continue from there. */
import { KvraftError } from '../../../common/errors.ts';
import type { RedisInfo } from '../redis-info.ts';

/** A point in the history of a Redis data set. */
export interface Position {
  /** Identifies the server's process. */
  readonly runId: string;
  readonly replicationId: string;
  /** The number of bytes in the replication stream so far. */
  readonly offset: number;
}

export interface Checkpoint extends Position {
  /** True if kvraft has exactly the keys that Redis had at this position. */
  readonly isWhole: boolean;
  /** The database that the stream has selected. */
  readonly database: number;
  /** All later commands ran after this time, by the clock of Redis. */
  readonly sinceMs: number;
  /** The offset after the last command that has changed the copy. The default is `offset`. */
  readonly writtenOffset?: number;
  /** The text of the import's `DatabaseMap`. */
  readonly databaseMap?: string;
}

/** The stream cannot bring the copy up to date, but a new snapshot can. */
export class SnapshotNeeded extends Error {}

/** The stream has ended, and the checkpoint decides how the import continues. */
export class SourceChanged extends Error {}

export const failedOver = (): SourceChanged => new SourceChanged('Sentinel has promoted another master');

/** The copy differs from Redis, or would after the next command. */
export class Diverged extends KvraftError {
  constructor(reason: string) {
    super('ABORTED', `${reason}. The next run will copy all keys again`);
  }
}

export const parseCheckpoint = (text: string): Checkpoint | null =>
  text === '' ? null : (JSON.parse(text) as Checkpoint);

/** The checkpoint of a copy that cannot resume. It only identifies the source. */
export const incompleteAt = ({ runId, replicationId, offset }: Position): Checkpoint => ({
  runId,
  replicationId,
  offset,
  isWhole: false,
  database: 0,
  sinceMs: 0,
});

export const positionOf = ({ fields }: RedisInfo): Position => ({
  runId: fields.get('run_id') ?? '',
  replicationId: fields.get('master_replid') ?? '',
  offset: Number(fields.get('master_repl_offset') ?? 0),
});

/**
 * Returns the checkpoint from which the import continues on this server. Throws if the server lacks writes, of which kvraft may have the
 * only copy. With `followsFailovers`, a promoted replica is right even so, and the result requires a new copy.
 */
export function continuationOn(
  info: RedisInfo,
  checkpoint: Checkpoint,
  followsFailovers: boolean,
): Checkpoint {
  if (hasHistory(info, checkpoint)) return checkpoint;
  const { fields } = info;
  if (checkpoint.replicationId === fields.get('master_replid2')) {
    const lastShared = Number(fields.get('second_repl_offset')) - 1;
    // An old master keeps sending heartbeats and the messages of Sentinel. The new one starts with a SELECT.
    if ((checkpoint.writtenOffset ?? checkpoint.offset) <= lastShared)
      return { ...checkpoint, offset: lastShared };
    // A server that has restarted from an older RDB file has no earlier part of the stream.
    const isPromoted = Number(fields.get('repl_backlog_first_byte_offset')) <= lastShared;
    if (followsFailovers && isPromoted) return incompleteAt(positionOf(info));
  }
  throw new KvraftError(
    'ABORTED',
    'this Redis may lack writes that kvraft has already copied: it has restarted, has failed over, or is another server. ' +
      'Use --start-over to replace the copy with its keys, or --detach to keep the copy',
  );
}

/** Whether the server has all writes up to the position. */
export function hasHistory(info: RedisInfo, { runId, replicationId, offset }: Position): boolean {
  const [now, { fields }] = [positionOf(info), info];
  if (replicationId === now.replicationId && replicationId !== '') return offset <= now.offset;
  if (replicationId === fields.get('master_replid2'))
    return offset < Number(fields.get('second_repl_offset'));
  // A master takes a new replication id whenever it creates or frees its backlog.
  return runId === now.runId && fields.get('role') !== 'slave';
}
