import { KvraftError } from '../../base/errors.ts';
import type { RecordView } from '../../kv/records.ts';
import type { RpcRecord } from './wire/rpc-replies.ts';
import type { Past } from './wire/rpc-requests.ts';
import type { KvReads } from '../../service/kv-reader.ts';

/** The version that is meant. Throws `COMPACTED` where that is longer ago than what is known. */
export function versionOf(past: Past, stampMs: number, reads: KvReads): number {
  if ('version' in past) return past.version;
  const version = reads.versionAt(Math.max(0, stampMs - past.agoMs));
  if (version !== null) return version;
  const { oldestVersion } = reads;
  const message = `the history does not reach back that far: it begins at version ${oldestVersion}`;
  throw new KvraftError('COMPACTED', message, { version: oldestVersion });
}

/** An earlier record as it is sent. What it had left to live is over, or another record has it. */
export const oldRecordOf = ({ version, flags, value }: RecordView): RpcRecord => ({
  ...{ version, flags, value, ttlMs: 0 },
});

/** A record as it is sent: what has expired is gone, so what is there has time left. */
export function recordOf(record: RecordView, stampMs: number, reads: KvReads): RpcRecord {
  const { version, flags, value } = record;
  const endsAtMs = reads.endsAtMs(record);
  return { version, flags, value, ttlMs: endsAtMs === 0 ? 0 : Math.max(1, endsAtMs - stampMs) };
}
