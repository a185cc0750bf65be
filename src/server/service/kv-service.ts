/**
 * The interface between the protocols and the service. A protocol parses a request, passes it on with its
 * principal, and formats the result. It has no other access to the state machine or the replica, which
 * oxlint.config.mjs enforces.
 */
import type { Service } from './service.ts';

export type KvService = Omit<Service, 'self'>;

export type { StateBackup } from '../../state/backup/backup.ts';
export type { StateDump } from '../../state/backup/dump.ts';
export type { RdbFormat } from '../../state/redis/rdb-encoder.ts';
export type { PlannedRead } from '../../state/machine/prefetch.ts';
export type { LeaderView } from '../../replication/replica/time/leader-contact.ts';
export type { ReadOutcome, ReadView, Scan } from './read-view.ts';
export type { DeniedRequest, LoggedDenial } from './redis/acl-log.ts';
export type { CommandStatistics } from './redis/statistics.ts';
export type { RequestSettings } from './effective-settings.ts';
export * from './requests.ts';
export type { ClientCommand, CommandOutcome } from './writes/client-commands.ts';
export { liftedBy } from './access/restrictions.ts';
export { describeRedis } from '../../state/machine/describe.ts';
export { endpoint } from './activity/executed.ts';
export type { Monitor } from './activity/monitors.ts';
export {
  joinSpikes,
  SLOW_LOG_LENGTH_MAX,
  type SlowLogAnswer,
  type SlowLogEntry,
  type SlowLogQuestion,
  type SlowLogSettings,
  type Spikes,
} from './activity/slow-log.ts';
export { describeRedisStart, Oversized } from './refusals.ts';
export { RateExceeded } from './access/request-rates.ts';
export { scopeOf, type HistoryScope } from '../../state/format/history-shares.ts';
