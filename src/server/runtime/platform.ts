/**
 * What a server needs from its machine in order to start, replicate and stop. The simulator supplies its own, and so runs the same start.
 * Code that only observes the process, such as its memory or its crashes, uses Node.js directly.
 */
import { rm } from 'node:fs/promises';
import type { Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { FailureLog } from '../../common/failure-log.ts';
import type { ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import { TcpTransport, type TcpTransportOptions } from '../../replication/net/tcp-transport.ts';
import type { Transport } from '../../replication/net/transport.ts';
import { lockDirectory, type DirectoryLock } from '../../storage/wal/directory-lock.ts';
import type { ClusterConfig } from '../config/config.ts';
import { freeIn } from '../../storage/store/lmdb-failures.ts';
import { SpareDescriptors } from '../host/spare-descriptors.ts';
import { bytesIn, type RepairHost } from '../integrity/repair-log.ts';
import { verifyAtStart } from '../integrity/start-check.ts';
import type { ListenerContext } from '../ports/listener-context.ts';
import { Listeners } from '../ports/listeners.ts';
import { openClusterKeys } from '../security/cluster-secret.ts';
import type { ServerParts } from '../status/parts.ts';
import { nodeStorage, type Storage } from './data-setup.ts';

export type PeerTransport = Transport &
  ServerParts['transport'] &
  Pick<TcpTransport, 'listen' | 'adopt' | 'setPeers' | 'renew'>;

export type ClientPorts = Pick<Listeners, keyof Listeners>;

export interface Platform extends Storage, RepairHost {
  readonly holdDescriptors: (logger: FailureLog) => Pick<SpareDescriptors, 'check' | 'release'>;
  readonly lock: (directory: string) => Promise<DirectoryLock>;
  /** Checks the files of a store that is not open. Rejects with `STORE_DAMAGED`. */
  readonly verifyStore: (directory: string, logger: Logger) => Promise<void>;
  readonly openKeys: (config: ClusterConfig, logger: Logger) => Promise<ClusterKeys>;
  readonly newTransport: (options: TcpTransportOptions) => PeerTransport;
  readonly newPorts: (context: ListenerContext) => ClientPorts;
}

export const nodePlatform: Platform = {
  ...nodeStorage,
  freeIn,
  removeLarge: (path) => rm(path, { recursive: true, force: true }),
  bytesIn,
  holdDescriptors: (logger) => new SpareDescriptors(logger),
  lock: lockDirectory,
  verifyStore: (directory, logger) => verifyAtStart(directory, nodeClock, logger),
  openKeys: openClusterKeys,
  newTransport: (options) => new TcpTransport(options),
  newPorts: (context) => new Listeners(context),
};
