/**
 * All that a protocol knows of the service. A protocol parses a request, passes it on with the principal that sent it, and formats the
 * result. It has no other way to the state machine or the replica: oxlint.config.mjs enforces that.
 */
import type { Service } from './service.ts';

export type KvService = Omit<Service, 'self'>;

export type { StateBackup } from '../kv/backup.ts';
export type { ReadOutcome, ReadView, Scan } from './read-view.ts';
export * from './requests.ts';
export type { ClientCommand, CommandOutcome } from './service.ts';
