import { KvraftError } from '../../base/errors.ts';
import type { RecordView } from '../../kv/records.ts';
import type { RpcRecord } from './wire/rpc-replies.ts';
import type { Past } from './wire/rpc-requests.ts';
import type { KvService, ReadView, Scan } from '../../service/kv-service.ts';

/** Resolves `past` to a version. Throws `COMPACTED` if the time is before the start of the history. */
export function versionOf(past: Past, view: ReadView, { store }: KvService): number {
  if ('version' in past) return past.version;
  const version = view.versionAt(Math.max(0, view.stampMs - past.agoMs));
  if (version !== null) return version;
  const { oldestVersion } = store;
  const message = `the history does not reach back that far: it begins at version ${oldestVersion}`;
  throw new KvraftError('COMPACTED', message, { version: oldestVersion });
}

/** Converts an earlier record for sending. Its TTL is omitted, because it has elapsed or passed to a newer record. */
export const oldRecordOf = ({ version, flags, value }: RecordView): RpcRecord => ({
  ...{ version, flags, value, ttlMs: 0 },
});

/** Converts a current record for sending. Expired keys are never returned, so a TTL is at least 1 ms. */
export function recordOf(record: RecordView, stampMs: number, scan?: Pick<Scan, 'endsAtMs'>): RpcRecord {
  const { version, flags, value } = record;
  const endsAtMs = scan?.endsAtMs(record) ?? record.expiresAtMs;
  return { version, flags, value, ttlMs: endsAtMs === 0 ? 0 : Math.max(1, endsAtMs - stampMs) };
}
