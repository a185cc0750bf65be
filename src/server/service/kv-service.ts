/**
 * The interface between the protocols and the service. A protocol parses a request, passes it on with its
 * principal, and formats the result. It has no other access to the state machine or the replica, which
 * oxlint.config.mjs enforces.
 */
import type { Service } from './service.ts';

export type KvService = Omit<Service, 'self'>;

export type { StateBackup } from '../../state/backup/backup.ts';
export type { PlannedRead } from '../../state/prefetch.ts';
export type { LeaderView } from '../../replication/replica/leader-contact.ts';
export type { ReadOutcome, ReadView, Scan } from './read-view.ts';
export type { DeniedRequest, LoggedDenial } from './redis/acl-log.ts';
export type { CommandStatistics } from './redis/statistics.ts';
export * from './requests.ts';
export type { ClientCommand, CommandOutcome } from './service.ts';
export { describeRedis, describeRedisStart, Oversized } from './refusals.ts';
export { RateExceeded } from './access/request-rates.ts';
export { scopeOf, type HistoryScope } from '../../state/history/shares.ts';
