/** The sizes of the state and the log. */
import { all, type Fields, type Metrics } from '../subsystem.ts';

export interface StoreFields {
  readonly keys: number;
  readonly version: number;
  /** The number of sessions in the whole cluster, held by typed clients and by servers. */
  readonly sessions: number;
  readonly logBytes: number;
  readonly walBytesOnDisk: number;
  readonly unflushedBytes: number;
}

export const fields: Fields<StoreFields> = {
  keys: { read: ({ machine }) => machine.keyCount, othersSee: all },
  version: { read: ({ machine }) => machine.version, othersSee: all },
  sessions: { read: ({ machine }) => machine.sessionCount, othersSee: all },
  logBytes: { read: (_, current) => current.logBytes, othersSee: all },
  walBytesOnDisk: { read: ({ wal }) => wal.bytesOnDisk, othersSee: all },
  unflushedBytes: { read: (_, current) => current.dirtyBytes, othersSee: all },
};

export const metrics: Metrics = (to, { replica, machine, wal, store }) => {
  to.counter(
    'kvraft_changes_total',
    'Number of key changes that this server has applied since it started.',
    machine.changeCount,
  );
  to.gauge('kvraft_keys', 'Number of keys.', machine.keyCount);
  to.gauge('kvraft_sessions', 'Number of client and server sessions.', machine.sessionCount);
  to.gauge('kvraft_log_memory_bytes', 'Size of the log in memory.', replica.node.logBytes);
  to.gauge('kvraft_log_disk_bytes', 'Size of the log on disk.', wal.bytesOnDisk);
  to.gauge(
    'kvraft_store_unflushed_bytes',
    'Size of the changes not yet flushed to the store.',
    store.dirtyBytes,
  );
  to.gauge('kvraft_store_cache_bytes', 'Size of the store cache in memory.', store.cachedBytes);
  const { isActive = false, fetchCount = 0, timeoutCount = 0 } = store.prefetcher ?? {};
  to.gauge('kvraft_prefetch_active', 'Whether reads miss the page cache, and are prefetched.', isActive);
  to.counter(
    'kvraft_prefetches_total',
    'Number of keys and values read ahead by background threads.',
    fetchCount,
  );
  to.counter(
    'kvraft_prefetch_timeouts_total',
    'Number of reads that stopped waiting for a prefetch.',
    timeoutCount,
  );
  to.gauge('kvraft_store_disk_bytes', 'Size of the store on disk.', store.bytesOnDisk);
  to.gauge(
    'kvraft_change_log_bytes',
    'Size of the recent changes kept in memory for resuming watches.',
    machine.changeLogBytes,
  );
};
