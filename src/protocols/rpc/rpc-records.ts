import { KvraftError } from '../../base/errors.ts';
import type { RecordView } from '../../kv/records.ts';
import type { RpcRecord } from './wire/rpc-replies.ts';
import type { Past } from './wire/rpc-requests.ts';
import type { KvService, ReadView, Scan } from '../../service/kv-service.ts';

/** The version that is meant. Throws `COMPACTED` where that is longer ago than what is known. */
export function versionOf(past: Past, view: ReadView, { store }: KvService): number {
  if ('version' in past) return past.version;
  const version = view.versionAt(Math.max(0, view.stampMs - past.agoMs));
  if (version !== null) return version;
  const { oldestVersion } = store;
  const message = `the history does not reach back that far: it begins at version ${oldestVersion}`;
  throw new KvraftError('COMPACTED', message, { version: oldestVersion });
}

/** An earlier record as it is sent. What it had left to live is over, or another record has it. */
export const oldRecordOf = ({ version, flags, value }: RecordView): RpcRecord => ({
  ...{ version, flags, value, ttlMs: 0 },
});

/** A record as it is sent: what has expired is gone, so what is there has time left. */
export function recordOf(record: RecordView, stampMs: number, scan?: Pick<Scan, 'endsAtMs'>): RpcRecord {
  const { version, flags, value } = record;
  const endsAtMs = scan?.endsAtMs(record) ?? record.expiresAtMs;
  return { version, flags, value, ttlMs: endsAtMs === 0 ? 0 : Math.max(1, endsAtMs - stampMs) };
}
