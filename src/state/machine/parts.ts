/** Creates the parts of the key-value state machine and connects them. */
import { databasePrefix, REDIS_PREFIX } from '../../api/redis/request.ts';
import type { StateStorage } from '../../storage/store/store.ts';
import { Access } from '../access/access.ts';
import { rangeOf } from '../../api/transaction.ts';
import { AtomicRemoval } from '../keys/atomic-removal.ts';
import { ClusterClock } from '../cluster/clock.ts';
import { Alarms } from '../cluster/alarms.ts';
import { DiskLimit } from '../eviction/disk-limit.ts';
import { Eviction } from '../eviction/eviction.ts';
import { FileSpace } from './file-space.ts';
import { History, type HistoryLimits } from '../history/history.ts';
import { PagedValues } from '../history/paged-values.ts';
import { noteEdit, PastCollections } from '../redis/past-collections.ts';
import { KeySpace } from '../keys/key-space.ts';
import { KnownChanges } from '../past/known-changes.ts';
import { WithheldValues } from '../past/withheld-values.ts';
import { Leases } from '../leases/leases.ts';
import { ChangeLog } from '../past/change-log.ts';
import { ExpiryMigration } from '../keys/expiry-migration.ts';
import { Migration } from '../keys/record-migration.ts';
import { MetadataEntry } from '../format/metadata.ts';
import type { KvOptions } from '../options.ts';
import { Quotas } from '../keys/quotas.ts';
import { BatchCache } from '../redis/batch-cache.ts';
import { ChangeLimit } from '../redis/change-limit.ts';
import { allDescriptions } from '../redis/descriptions.ts';
import { DatabaseCount } from '../redis/database-count.ts';
import { RedisExecutor } from '../redis/executor.ts';
import { FieldRemoval } from '../redis/field-removal.ts';
import { LiveImport } from '../redis/live-import.ts';
import { WORKING_SET_SHARE } from '../redis/request-memory.ts';
import { RedisState } from '../redis/state.ts';
import { Removal } from '../keys/removal.ts';
import { Restore } from '../backup/restore.ts';
import { Sessions } from '../sessions/sessions.ts';
import { Settings } from '../cluster/settings.ts';
import { StateHash } from '../format/state-hash.ts';
import { Txn } from '../txn/txn.ts';
import { Maintenance } from './maintenance.ts';
import { ValueStorage } from '../values/value-storage.ts';

interface Host {
  /** Returns the cluster version. */
  readonly release: () => number;
  readonly onChange: (version: number, key: string) => void;
  readonly onSettingsChange: () => void;
}

export type Parts = Readonly<ReturnType<typeof createParts>>;

export function createParts(below: StateStorage, options: KvOptions, limits: HistoryLimits, host: Host) {
  const storage = new ValueStorage(below, options);
  const hash = new StateHash();
  const changes = new ChangeLog(storage);
  const history = new History({ storage, hash }, limits, options.changeLogBytesMax);
  const clock = new ClusterClock(storage, hash, history);
  const leases = new Leases(storage, hash, history, options);
  const quotas = new Quotas(storage, hash);
  history.hasOnlyBriefKeys = (share) =>
    quotas.isBriefRange(rangeOf(share === 'redis' ? REDIS_PREFIX : ''), history.hasDefaultLimits);
  const redisFacts = {
    databases: () => history.reservedDatabases(),
    describe: (command: string) => allDescriptions().get(command),
  };
  const access = new Access(storage, hash, redisFacts, (stampMs) =>
    clock.epochMs === null ? null : stampMs + clock.epochMs,
  );
  const sessions = new Sessions(storage, hash, options);
  const migration = new Migration(storage, hash);
  const settings = new Settings(storage, hash, options.requestMemoryBytes);
  settings.onChange = () => {
    history.override(settings.chosen);
    host.onSettingsChange();
  };
  const redis = new RedisState(storage, hash, {
    workingSetBytes: () =>
      Math.min(options.workingSetBytes, WORKING_SET_SHARE * settings.values.redisRequestMemoryBytesMax),
    pageCacheBytesMax: options.pageCacheBytesMax,
  });
  history.reservedDatabases = () => redis.reservedDatabases;
  const records = new PagedValues(storage, history);
  redis.pages.history = {
    keep: (key) => history.append('page', key, storage.lazyGet(key)),
    noteEdit: (id) => noteEdit(history, id),
  };
  const base = {
    ...host,
    storage,
    records,
    options,
    hash,
    changes,
    history,
    clock,
    leases,
    quotas,
    access,
    sessions,
    migration,
    redis,
    settings,
    alarms: new Alarms(storage, hash),
    space: new FileSpace(storage, history, redis.pages, quotas),
    changeLimit: new ChangeLimit(storage, hash),
    nearlyFull: new MetadataEntry<boolean>(storage, hash, 'nearlyFull'),
  };
  const keys = new KeySpace(base);
  const past = { storage: records, history, clock, leases, tombstones: keys.tombstones };
  const known = new KnownChanges(changes, past);
  const withheld = new WithheldValues(quotas, keys);
  const cache = new BatchCache(redis.pages);
  const fieldRemoval = new FieldRemoval(keys, redis, cache, host.release);
  const removal = new Removal(storage, keys, leases, fieldRemoval);
  const atomicRemoval = new AtomicRemoval(keys, leases, options);
  const expiryMigration = new ExpiryMigration(storage, hash, keys);
  const state = { ...base, keys, past, known, withheld, removal, atomicRemoval, expiryMigration };
  const liveImport = new LiveImport(state);
  const databaseCount = new DatabaseCount({ ...state, liveImport });
  const txn: Txn = new Txn({
    ...state,
    prepareDatabases: (count) => databaseCount.prepare(count),
    runRedis: (request) => redisExecutor.run(request),
    redisScope: cache,
  });
  const redisExecutor = new RedisExecutor({
    liveImport,
    storage,
    txn,
    keys,
    leases,
    quotas,
    clock,
    access,
    settings,
    state: redis,
    cache,
    fieldRemoval,
    atomicRemoval,
    changeLimit: base.changeLimit,
    restoredVersion: (): number => restore.restoredVersion,
    pastAt: (version) => new PastCollections(past, withheld, version),
    release: host.release,
  });
  const raiseIds = (above: number): void => {
    sessions.raise(above);
    leases.raise(above);
  };
  const restore = new Restore({ ...state, liveImport, databaseCount, raiseIds });
  // A restore and an import promise an exact copy.
  quotas.isProtected = (prefix) =>
    restore.isInFlight ||
    liveImport.databases
      .map(databasePrefix)
      .some((imported) => imported.startsWith(prefix) || prefix.startsWith(imported));
  const eviction = new Eviction(state);
  return {
    ...state,
    eviction,
    fieldRemoval,
    txn,
    redisExecutor,
    liveImport,
    maintenance: new Maintenance({ ...state, eviction, restore, diskLimit: new DiskLimit(state) }),
    restore,
  };
}
