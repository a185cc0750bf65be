import { decodeUtf8 } from '../../base/byte-strings.ts';
import { REDIS_VERSION } from '../../api/redis/request.ts';
import { limits } from '../../common/limits.ts';
import type { Announcement } from '../config/announce.ts';
import type { AuditConfig } from '../config/security.ts';
import type { AuditInput, ConfigInput, TlsInput } from '../config/input.ts';
import {
  ETCD_MEMBER_PREFIX,
  REDIS_MASTER_NAME,
  SCRUB_INTERVAL_MS,
  type ClusterConfig,
} from '../config/config.ts';
import { scaled } from '../host/memory-budget.ts';

/** The configuration sent to a joining server. It omits the TLS files and mode, which are local to each machine. */
export type JoinConfig = Omit<ConfigInput, 'tls'> & { readonly tls?: Pick<TlsInput, 'clientCertAuth'> };

type SettingName = Exclude<keyof ConfigInput, 'servers'>;

/** For every setting, a function that returns the value to send to a joining server, or undefined to send none. */
type Settings = {
  readonly [Name in SettingName]: (config: ClusterConfig) => JoinConfig[Name] | undefined;
};

/** Not shared: each machine sets this in its own environment. */
const ofMachine = (): undefined => undefined;
/** Not shared separately: the server entries contain this setting. */
const ofServers = (): undefined => undefined;
/** Not shared: only the primary-backup engine has this setting, and its servers cannot join. */
const ofPrimaryBackup = (): undefined => undefined;

const settings: Settings = {
  path: ofMachine,
  bind: ofMachine,
  clusterSecretFile: ofMachine,
  initialUsersFile: ofMachine,
  clientThreads: ofMachine,
  memoryBytesMax: ofMachine,
  clusterSecret: ofMachine,
  // Not shared, because servers start requiring the secret one at a time, and one server must not turn the requirement
  // off for another.
  clusterSecretRequired: ofMachine,
  dialect: ofServers,
  monitors: ofPrimaryBackup,
  pingIntervalMs: ofPrimaryBackup,
  deadPings: ofPrimaryBackup,
  engine: ({ engine }) => engine,
  tls: ({ tls }) => (tls?.clientCertAuth === true ? { clientCertAuth: true } : undefined),
  auditLog: ({ audit }) => (audit === null ? undefined : auditInput(audit)),
  httpHosts: ({ httpHosts }) => httpHosts,
  publicMetrics: ({ publicMetrics }) => publicMetrics,
  requestTimeoutMs: ({ requestTimeoutMs }) => requestTimeoutMs,
  keyBytesMax: ({ keyBytesMax }) => keyBytesMax,
  // Left out unless it is set, because its default depends on the protocol.
  valueBytesMax: ({ valueBytesMax, redisValueBytesMax }) =>
    valueBytesMax === redisValueBytesMax ? valueBytesMax : undefined,
  connectionsMax: ({ connectionsMax, memory }) => unless(memory.connectionsMax, connectionsMax),
  heartbeatIntervalMs: ({ replica }) => replica.heartbeatIntervalMs,
  electionTimeoutMs: ({ replica }) => replica.electionTimeoutMs,
  diskStallMsMax: ({ replica }) => replica.diskStallMsMax,
  leaseReads: ({ replica }) => unless(false, replica.leaseReads === true),
  // These defaults are left out, because they depend on the machine.
  logBytesMax: ({ replica, memory }) => unless(scaled(memory, limits.logBytesMax), replica.logBytesMax),
  unflushedBytesMax: ({ replica, memory }) =>
    unless(scaled(memory, limits.unflushedBytesMax), replica.dirtyBytesMax),
  uncommittedBytesMax: ({ replica, memory }) =>
    unless(scaled(memory, limits.uncommittedBytesMax), replica.uncommittedBytesMax),
  historyBytesMax: ({ history }) => (history.fitsDisk === true ? undefined : history.bytesMax),
  historyMsMax: ({ history }) => history.msMax,
  etcdCompacts: ({ etcdCompacts }) => etcdCompacts,
  // These defaults are left out, because earlier releases reject the settings.
  etcdMemberPrefix: ({ etcdMemberPrefix }) => unless(ETCD_MEMBER_PREFIX, etcdMemberPrefix),
  redisMasterName: ({ redisMasterName }) => unless(REDIS_MASTER_NAME, redisMasterName),
  publicSentinel: ({ publicSentinel }) => unless(false, publicSentinel),
  redisVersion: ({ redisVersion }) => unless(REDIS_VERSION, redisVersion),
  redisAnnounce: ({ redisAnnounce }) => textsOf(redisAnnounce),
  sentinelAnnounce: ({ sentinelAnnounce }) => textsOf(sentinelAnnounce),
  scrubIntervalMs: ({ scrubIntervalMs }) => unless(SCRUB_INTERVAL_MS, scrubIntervalMs),
  founding: ({ replica }) => (replica.foundingWaitMs === Infinity ? 'all' : 'majority'),
  finishUpgrade: ({ replica }) => (replica.finishUpgradeMs === Infinity ? 'manual' : 'automatic'),
};

const unless = <T>(byDefault: T, value: T): T | undefined => (value === byDefault ? undefined : value);

const textsOf = (entries: readonly Announcement[]): string[] | undefined =>
  entries.length === 0 ? undefined : entries.map(({ text }) => text);

const auditInput = ({ fileAsNamed, reads, writes }: AuditConfig): AuditInput => {
  const texts = (prefixes: readonly string[]): string[] => prefixes.map((prefix) => decodeUtf8(prefix));
  return { file: fileAsNamed, reads: texts(reads), writes: texts(writes) };
};

/** The settings that apply to the whole cluster rather than to one machine. */
export function sharedSettings(config: ClusterConfig): Omit<JoinConfig, 'servers'> {
  const shared = Object.entries(settings).map(([name, of]) => [name, of(config)] as const);
  return Object.fromEntries(shared.filter(([, value]) => value !== undefined));
}
