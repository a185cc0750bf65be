/**
 * Records this build's stored data, or only the named recordings:
 * `node dist/test/released/stored/record/main.js <release> [name …]`
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { recordBackups } from './backups.ts';
import { recordClusterOfThree } from './cluster-of-three.ts';
import {
  recordClusterState,
  recordHistoryDiscarded,
  recordHistoryShares,
  recordPendingTrims,
  recordRecovered,
  recordRecoveryBegun,
  recordUpgraded,
} from './cluster-state.ts';
import {
  recordCollectionsPrimaryBackup,
  recordCollectionsRaft,
  recordCopies,
  recordPendingDeletions,
} from './collections.ts';
import { recordExport, recordHistories } from './files.ts';
import { recordFlushBegun, recordFlushedKeys, recordFlushHalfDone } from './flushes.ts';
import { recordBoundedReplies, recordLargeReply } from './large-reply.ts';
import { recordLibrary } from './library.ts';
import { recordLogGaps } from './log-gaps.ts';
import {
  recordClockSetback,
  recordOperations,
  recordReplaced,
  recordSharedLocation,
  recordSkipBegun,
} from './operations.ts';
import { recordPrimaryBackup } from './primary-backup.ts';
import { recordRedisState } from './redis-state.ts';
import { recordRedisVolume, recordReplicaSet, recordWitnessedPair } from './redis-volumes.ts';
import { recordSnapshotHalfReceived, recordSnapshotSwitched } from './snapshots.ts';

/** The recordings, by the base name of their files. */
const recordings: Readonly<Record<string, (file: string) => Promise<void>>> = {
  'cluster-of-three': recordClusterOfThree,
  'flush-begun': recordFlushBegun,
  'flush-half-done': recordFlushHalfDone,
  'flushed-keys': recordFlushedKeys,
  'snapshot-half-received': recordSnapshotHalfReceived,
  'snapshot-switched': recordSnapshotSwitched,
  'primary-backup': recordPrimaryBackup,
  'collections-raft': recordCollectionsRaft,
  'collections-primary-backup': recordCollectionsPrimaryBackup,
  'pending-deletions': recordPendingDeletions,
  copies: recordCopies,
  'cluster-state': recordClusterState,
  'pending-trims': recordPendingTrims,
  'large-reply': recordLargeReply,
  'history-shares': recordHistoryShares,
  'history-discarded': recordHistoryDiscarded,
  recovered: recordRecovered,
  'recovery-begun': recordRecoveryBegun,
  upgraded: recordUpgraded,
  backups: recordBackups,
  operations: recordOperations,
  'clock-setback': recordClockSetback,
  'bounded-replies': recordBoundedReplies,
  'skip-begun': recordSkipBegun,
  'log-gaps': recordLogGaps,
  'shared-location': recordSharedLocation,
  'redis-volume': recordRedisVolume,
  'redis-state': recordRedisState,
  'replica-set': recordReplicaSet,
  'witnessed-pair': recordWitnessedPair,
  replaced: recordReplaced,
  library: recordLibrary,
  export: recordExport,
  histories: recordHistories,
};

const ROOT = join(import.meta.dirname, '..', '..', '..', '..', '..');

const [release, ...names] = process.argv.slice(2);
if (release === undefined) throw new Error('usage: main <release> [name …]');
const folder = join(ROOT, 'test', 'released', release, 'stored');
mkdirSync(folder, { recursive: true });
for (const [name, record] of Object.entries(recordings)) {
  if (names.length > 0 && !names.includes(name)) continue;
  console.log(name);
  await record(join(folder, name));
}
// The clients are still trying to reconnect.
process.exit();
