/** What the code that saves Redis's files needs from its server. */
import { HELLO_CHANNEL } from '../../api/redis/hello-channel.ts';
import { poll } from '../../base/retry.ts';
import { KvraftError } from '../../common/errors.ts';
import type { Clock } from '../../base/clock.ts';
import type { Store } from '../../storage/store/store.ts';
import { CHANNEL, type PubSub } from '../../state/redis/pubsub.ts';
import { stoppingMsMax } from '../listeners/socket-listener.ts';
import type { RdbFormat, StateDump } from '../service/kv-service.ts';
import type { Service } from '../service/service.ts';

const POLL_MS = 10;
/** A start replays this many entries in under a second. */
const NEGLIGIBLE_LAG = 20_000;
/** A stalled disk must not keep a server from stopping. */
const CHECKPOINT_WAIT = { delayMs: POLL_MS, timeoutMs: 30_000 } as const;

export interface DiskFacts {
  /** Infinity if it is unknown. */
  readonly freeBytes: number;
  /** What the server keeps free, so that removing data still works. */
  readonly reserveBytes: number;
  readonly stateBytes: number;
}

export interface RedisHost {
  /** Opens a dump, which the caller has to close. It has all acknowledged writes, or if it `isStale`, those that this server has applied. */
  openDump(format: RdbFormat, isStale: boolean): Promise<StateDump>;
  /** Resolves with true once this server has applied all acknowledged writes, or with false if it cannot confirm that in time. */
  catchUp(timeoutMs: number): Promise<boolean>;
  disk(): DiskFacts;
  /** A number that changes whenever a Redis client sends something. */
  traffic(): number;
  /** A number that changes whenever this server applies a client's write, but not when a key expires. */
  writes(): number;
  /** Whether a Sentinel is connected to any server of the cluster. */
  hasSentinels(): boolean;
  /** Answers the commands that have arrived, closes all Redis connections but this one, and refuses new ones until `admitClients`. */
  drainClients(exceptId?: number): Promise<void>;
  admitClients(): void;
  /** Waits for the checkpoint in progress, if many writes have followed it. */
  finishCheckpoint(): Promise<unknown>;
}

interface HostParts {
  readonly service: Service;
  readonly store: Store;
  readonly replica: { readonly reserve: { readonly reserveBytes: number } };
  readonly machine: { readonly clientWriteCount: number; readonly pubsub: Pick<PubSub, 'subscribers'> };
  readonly clock: Clock;
}

export const redisHost = ({ service, store, replica, machine, clock }: HostParts): RedisHost => ({
  openDump: (format, isStale) =>
    new Promise((resolve, reject) => {
      const done = (dump: StateDump | KvraftError): void =>
        dump instanceof KvraftError ? reject(dump) : resolve(dump);
      service.backups.openDump(service.self, format, done, isStale);
    }),
  catchUp: (timeoutMs) =>
    new Promise((resolve) =>
      service.backups.catchUp(clock.monotonicMs() + timeoutMs, (failure) => resolve(failure === null)),
    ),
  disk: () => ({
    freeBytes: store.files.freeBytes?.() ?? Infinity,
    reserveBytes: replica.reserve.reserveBytes,
    stateBytes: store.bytesOnDisk,
  }),
  traffic: () => service.redis.statistics.totals.reads,
  writes: () => machine.clientWriteCount,
  hasSentinels: () => machine.pubsub.subscribers(CHANNEL + HELLO_CHANNEL, service.logTimeMs) > 0,
  drainClients: (exceptId) =>
    new Promise((resolve) => service.redis.clients.drain(exceptId, clock, stoppingMsMax, resolve)),
  admitClients: () => void (service.redis.clients.isDraining = false),
  finishCheckpoint: () => poll(() => store.checkpointLag < NEGLIGIBLE_LAG, CHECKPOINT_WAIT),
});
