import type { ChosenSettings } from '../../api/settings.ts';
import type { ClusterConfig } from '../config/config.ts';

/** Settings by name. Null stands for a default that no explicit value equals, because it depends on the machine or the protocol. */
export type ConfiguredSettings = Readonly<Record<string, number | string | boolean | null>>;

/** The settings that all servers should agree on, and that this server takes from its configuration because the cluster has not set them. */
export function configuredSettings(config: ClusterConfig, chosen: ChosenSettings): ConfiguredSettings {
  const { fileSettings, replica } = config;
  const all: ConfiguredSettings = {
    historyMsMax: config.history.msMax,
    historyBytesMax: fileSettings.historyBytesMax ?? null,
    logBytesMax: fileSettings.logBytesMax ?? null,
    keyBytesMax: config.keyBytesMax,
    valueBytesMax: fileSettings.valueBytesMax ?? null,
    requestTimeoutMs: config.requestTimeoutMs,
    etcdCompacts: config.etcdCompacts,
    heartbeatIntervalMs: replica.heartbeatIntervalMs,
    electionTimeoutMs: replica.electionTimeoutMs,
    diskStallMsMax: replica.diskStallMsMax,
    leaseReads: replica.leaseReads === true,
    finishUpgrade: replica.finishUpgradeMs === Infinity ? 'manual' : 'automatic',
    scrubIntervalMs: config.scrubIntervalMs,
    publicMetrics: config.publicMetrics,
    etcdMemberPrefix: config.etcdMemberPrefix,
    redisMasterName: config.redisMasterName,
    publicSentinel: config.publicSentinel,
    redisVersion: config.redisVersion,
  };
  return Object.fromEntries(Object.entries(all).filter(([name]) => !(name in chosen)));
}
