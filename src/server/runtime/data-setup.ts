import { limits } from '../../common/limits.ts';
import type { Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { randomPrng } from '../../base/random-prng.ts';
import type { ReplicaSetup } from '../../replication/replica/open/open-data-directory.ts';
import { openLmdbStore } from '../../replication/store/lmdb-backend.ts';
import { nodeVfs } from '../../replication/wal/node-vfs.ts';
import { KvStateMachine } from '../../state/machine/machine.ts';
import { defaultKvOptions } from '../../state/options.ts';
import { serverDirectory, type ClusterConfig } from '../config/config.ts';
import { scaled } from '../host/memory-budget.ts';

export interface DataOwner {
  readonly config: ClusterConfig;
  readonly serverId: number;
  readonly logger: Logger;
  readonly onFatal: (error: Error) => void;
}

/** The options for opening a server's data directory. */
export const dataSetup = ({
  config,
  serverId,
  logger,
  onFatal,
}: DataOwner): Omit<ReplicaSetup<KvStateMachine>, 'transport'> => ({
  serverId,
  servers: config.servers.map(({ id }) => id),
  directory: serverDirectory(config, serverId),
  vfs: nodeVfs,
  openStore: (path) =>
    openLmdbStore(path, {
      clock: nodeClock,
      prng: randomPrng(),
      logger,
      checkpointBytes: scaled(config.memory, limits.checkpointBytes),
      prefetchThreadsMax: scaled(config.memory, limits.prefetchThreadsMax),
    }),
  // Never pass a configured limit that affects results: servers with different limits would diverge.
  makeMachine: (storage) =>
    new KvStateMachine(
      storage,
      {
        valueBytesMax: limits.valueBytesCeiling,
        requestMemoryBytes: config.memory.requestBytes,
        unwrittenPageBytesMax: scaled(config.memory, defaultKvOptions.unwrittenPageBytesMax),
      },
      config.history,
    ),
  clock: nodeClock,
  prng: randomPrng(),
  logger,
  options: config.replica,
  segmentBytes: config.segmentBytes,
  onFatal,
});
