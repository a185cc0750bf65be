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
}

/** The stream cannot bring the copy up to date, but a new snapshot can. */
export class SnapshotNeeded extends Error {}

/** The copy differs from Redis, or would after the next command. */
export class Diverged extends KvraftError {
  constructor(reason: string) {
    super('ABORTED', `${reason}. The next run will copy all keys again`);
  }
}

export const parseCheckpoint = (text: string): Checkpoint | null =>
  text === '' ? null : (JSON.parse(text) as Checkpoint);

/** The checkpoint of a copy that cannot resume. It only identifies the source. */
export const incompleteAt = (position: Position): Checkpoint => ({
  ...position,
  isWhole: false,
  database: 0,
  sinceMs: 0,
});

export const positionOf = ({ fields }: RedisInfo): Position => ({
  runId: fields.get('run_id') ?? '',
  replicationId: fields.get('master_replid') ?? '',
  offset: Number(fields.get('master_repl_offset') ?? 0),
});

/** Throws unless the server has all writes up to the position. Otherwise, kvraft may have the only copy of some. */
export function requireHistory(info: RedisInfo, position: Position): void {
  if (hasHistory(info, position)) return;
  throw new KvraftError(
    'ABORTED',
    'this Redis may lack writes that kvraft has already copied: it has restarted, has failed over, or is another server. ' +
      'Use --start-over to replace the copy with its keys, or --detach to keep the copy',
  );
}

function hasHistory(info: RedisInfo, { runId, replicationId, offset }: Position): boolean {
  const [now, { fields }] = [positionOf(info), info];
  if (replicationId === now.replicationId && replicationId !== '') return offset <= now.offset;
  if (replicationId === fields.get('master_replid2'))
    return offset < Number(fields.get('second_repl_offset'));
  // A master takes a new replication id whenever it creates or frees its backlog.
  return runId === now.runId && fields.get('role') !== 'slave';
}
