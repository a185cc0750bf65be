import type { RecordView } from '../../../state/format/records.ts';
import type { RpcExecutionHost } from './rpc-call.ts';
import { clientFeature } from '../../../api/rpc/rpc-handshake.ts';
import type { RpcRecord } from '../../../api/rpc/rpc-replies.ts';
import type { Scan } from '../../service/kv-service.ts';

type Client = Pick<RpcExecutionHost, 'canRead'>;

/** Converts an earlier record for sending. Its TTL is omitted, because it has elapsed or passed to a newer record. */
export const oldRecordOf = (record: RecordView, client: Client): RpcRecord => converted(record, 0, client);

/** Converts a current record for sending. Expired keys are never returned, so a TTL is at least 1 ms. */
export function recordOf(
  record: RecordView,
  client: Client,
  stampMs: number,
  scan?: Pick<Scan, 'endsAtMs'>,
): RpcRecord {
  const endsAtMs = scan?.endsAtMs(record) ?? record.expiresAtMs;
  return converted(record, endsAtMs === 0 ? 0 : Math.max(1, endsAtMs - stampMs), client);
}

/** Converts a record from the history, with the TTL that it would have now: 1 ms if that has passed. */
export const pastRecordOf = (
  record: RecordView,
  client: Client,
  stampMs: number,
  source: Pick<Scan, 'endsAtMs'>,
): RpcRecord =>
  client.canRead(clientFeature.pastTtls)
    ? recordOf(record, client, stampMs, source)
    : oldRecordOf(record, client);

const converted = (
  { version, flags, value, collection }: RecordView,
  ttlMs: number,
  client: Client,
): RpcRecord =>
  collection !== undefined && client.canRead(clientFeature.collections)
    ? { version, flags, value, ttlMs, collection }
    : { version, flags, value, ttlMs };
