/** The one key that an export keeps in Redis. */
import type { RedisReply } from '../../../api/collections/commands.ts';
import { orNull } from '../../../base/or-null.ts';
import type { WriteCount } from '../write-count.ts';

/** In the lowest exported database. Its value is an `ExportCheckpoint` in JSON. */
export const CHECKPOINT_KEY = 'kvraft:export';

/** A state of kvraft. */
export interface ClusterPosition {
  /** Identifies the cluster and its last restore. */
  readonly source: string;
  readonly version: number;
  /** When the state was current. */
  readonly time: string;
}

export interface ExportCheckpoint extends ClusterPosition, WriteCount {
  /**
   * - `copying`: Redis has a mix of old and new keys.
   * - `consistent`: Redis has the state at this position.
   * - `abandoned`: other clients have written to Redis since.
   */
  readonly state: 'copying' | 'consistent' | 'abandoned';
  readonly databases: string;
  /** Identifies a run of the command. */
  readonly owner: string;
  /** Numbers the transactions of the owner. */
  readonly sequence: number;
}

export function parseExportCheckpoint(reply: RedisReply | undefined): ExportCheckpoint | null {
  const parsed = orNull(() => JSON.parse(reply as string) as ExportCheckpoint | null);
  return typeof parsed?.owner === 'string' ? parsed : null;
}
