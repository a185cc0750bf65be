import { limits } from '../../common/limits.ts';
import type { Clock } from '../../base/clock.ts';
import type { Prng } from '../../base/prng.ts';
import type { Vfs } from '../../storage/wal/vfs.ts';
import type { Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { randomPrng } from '../../base/random-prng.ts';
import type { ReplicaSetup } from '../../replication/replica/open/open-data-directory.ts';
import { openLmdbStore } from '../../storage/store/lmdb-backend.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { MigratingMachine } from '../../state/frozen/migrating-machine.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import { defaultKvOptions } from '../../state/options.ts';
import { serverDirectory, type ClusterConfig } from '../config/config.ts';
import { scaled } from '../host/memory-budget.ts';

/** The part of the `Platform` on which a data directory is opened. */
export interface Storage {
  readonly clock: Clock;
  readonly vfs: Vfs;
  readonly newPrng: () => Prng;
  readonly openStore: typeof openLmdbStore;
}

export const nodeStorage: Storage = {
  clock: nodeClock,
  vfs: nodeVfs,
  newPrng: randomPrng,
  openStore: openLmdbStore,
};

export interface DataOwner {
  readonly config: ClusterConfig;
  readonly serverId: number;
  readonly logger: Logger;
  readonly onFatal: (error: Error) => void;
  readonly platform?: Storage;
}

/** The options for opening a server's data directory. */
export const dataSetup = ({
  config,
  serverId,
  logger,
  onFatal,
  platform: { clock, vfs, newPrng, openStore } = nodeStorage,
}: DataOwner): Omit<ReplicaSetup<KvStateMachine>, 'transport'> => ({
  serverId,
  servers: config.servers.map(({ id }) => id),
  directory: serverDirectory(config, serverId),
  vfs,
  openStore: (path) =>
    openStore(path, {
      clock,
      prng: newPrng(),
      logger,
      checkpointBytes: scaled(config.memory, limits.checkpointBytes),
      prefetchThreadsMax: scaled(config.memory, limits.prefetchThreadsMax),
    }),
  // Never pass a configured limit that affects results: servers with different limits would diverge.
  makeMachine: (storage) =>
    new MigratingMachine(
      storage,
      {
        valueBytesMax: limits.valueBytesCeiling,
        requestMemoryBytes: config.memory.requestBytes,
        pageCacheBytesMax: scaled(config.memory, defaultKvOptions.pageCacheBytesMax),
        recentValueBytesMax: scaled(config.memory, defaultKvOptions.recentValueBytesMax),
      },
      config.history,
    ),
  clock,
  prng: newPrng(),
  logger,
  options: config.replica,
  segmentBytes: config.segmentBytes,
  onFatal,
});
