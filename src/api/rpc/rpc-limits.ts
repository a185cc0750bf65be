import { assert } from '../../base/assert.ts';
import { limits } from '../../common/limits.ts';

const KIB = 1024;
const MIB = 1024 * KIB;

/** The limits of the RPC protocol, in addition to those in `limits`. */
export const rpcLimits = {
  /** The payload of a frame, in both directions. */
  frameBytesMax: 20 * MIB,
  /** The payload of a client's first frame. */
  helloBytesMax: 4 * KIB,
  /** Operations per batch. */
  opsMax: limits.rpcBatchOpsMax,
  /** Operations per batch whose results carry values. */
  valueOpsMax: limits.rpcBatchValueOpsMax,
  /** Keys per read. */
  keysMax: limits.rpcReadKeysMax,
  /** Changes per history reply. */
  historyChangesMax: 100,
  /** The total size of the records of one read, so that its reply fits in a frame. */
  readBytesMax: limits.rpcValueBytesMax,
  /** A page of a range or a watch: at least one entry, then as many as fit. */
  pageBytesMax: 1 * MIB,
  pageEntriesMax: 4_096,
  /** Pending watches and open ranges per connection. */
  watchesMax: limits.rpcWatchesMax,
  rangesMax: 64,
  /** The length of an error message. */
  messageCharsMax: 1_000,
  hostCharsMax: 255,
  /** The length of the reply to `describe`. */
  descriptionCharsMax: 64 * KIB,
} as const;

assert(limits.valueBytesCeiling + 64 * KIB <= rpcLimits.readBytesMax, 'a reply holds the largest value');
assert(rpcLimits.readBytesMax + MIB <= rpcLimits.frameBytesMax, 'a frame holds the largest read');
assert(rpcLimits.frameBytesMax + 64 * KIB <= limits.entryBytesMax, 'an entry holds the largest batch');
