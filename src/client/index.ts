/** The TypeScript client for a kvraft cluster. */
export { KvraftError, type ErrorCode, type Outcome } from '../common/errors.ts';

export type { CollectionType } from '../api/collections/commands.ts';
export type * from './access.ts';
export type * from './quotas.ts';
export type * from './settings.ts';
export type { ServerAddress } from './address.ts';
export type * from './client.ts';
export { connect } from './connect.ts';
export type * from './coordination.ts';
export type { Entry, KeyEntry, StoredValue } from './entry.ts';
export type { Credentials } from './credentials.ts';
export type { ClientEvents, ConnectedServer } from './events.ts';
export type * from './live.ts';
export type { ClientTls, TlsFiles } from '../common/tls/tls-files.ts';
export type * from './options.ts';
