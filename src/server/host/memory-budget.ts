/**
 * Sizes a server's buffers and caches for the memory that it can use. None of these sizes affects a replicated result, so they can differ
 * between the servers of a cluster.
 */
import type { SettingValues } from '../../api/settings.ts';
import { bytesText } from '../../common/input/parse-bytes.ts';
import { limits } from '../../common/limits.ts';

const MIB = 1024 * 1024;
/**
 * With this much memory or more, everything has the size in `limits`. It exceeds their sum, because a server whose store lags keeps
 * up to four times `logBytesMax` in memory, and holds several copies of each request.
 */
const FULL_BYTES = 3_072 * MIB;
/** The least memory that sustains any load. Nothing shrinks any further below it. */
const BYTES_MIN = 512 * MIB;
/** What does not shrink: Node.js, the young generation, the store's thread, and the copies of a large value on its way. */
const FIXED_BYTES = 288 * MIB;
/** The memory for requests always holds a command with the largest value. */
const IN_FLIGHT_BYTES_MIN = 1.5 * limits.valueBytesCeiling;

const SCALED = [
  'logBytesMax',
  'unflushedBytesMax',
  'uncommittedBytesMax',
  'checkpointBytes',
  'serverInFlightBytesMax',
  'etcdResponseBytesMax',
  'watchHeldBytesMax',
  'redisTrackedBytesMax',
  'uncollectedBytesMax',
  'prefetchThreadsMax',
] as const;

/** The limits that depend on a server's memory. */
export type MemoryLimits = Readonly<Record<(typeof SCALED)[number], number>>;

export interface MemoryBudget extends MemoryLimits {
  /** The memory that the server can use. */
  readonly bytesMax: number;
}

export function memoryBudget(bytesMax: number): MemoryBudget {
  const usable = Math.min(Math.max(bytesMax, BYTES_MIN), FULL_BYTES);
  const share = (usable - FIXED_BYTES) / (FULL_BYTES - FIXED_BYTES);
  const scaled = SCALED.map((name) => [name, Math.ceil(share * limits[name])]);
  const budget = Object.fromEntries(scaled) as MemoryLimits;
  const serverInFlightBytesMax = Math.max(budget.serverInFlightBytesMax, IN_FLIGHT_BYTES_MIN);
  return { ...budget, bytesMax, serverInFlightBytesMax };
}

/** The replicated settings that bound the memory of one Redis request. A server cannot lower them, because all must agree on the result. */
const REQUEST_SETTINGS = ['redisScriptBytesMax', 'redisChangesBytesMax', 'redisReplyBytesMax'] as const;

const canUse = (bytesMax: number): string => `this server can use ${bytesText(bytesMax)} of memory`;

/** Warns if this much memory is too little for any server. */
export const memoryWarnings = (bytesMax: number): string[] =>
  bytesMax < BYTES_MIN
    ? [`${canUse(bytesMax)}, but needs ${bytesText(BYTES_MIN)} under load: raise its limit`]
    : [];

/** Warns if the memory is enough for a server, but not for the largest Redis request that the settings allow. */
export function requestMemoryWarnings(bytesMax: number, settings: SettingValues): string[] {
  if (bytesMax < BYTES_MIN) return [];
  const requestBytes = REQUEST_SETTINGS.reduce((sum, name) => sum + settings[name], 0);
  const share = (bytesMax - FIXED_BYTES) / requestBytes;
  if (share >= 1) return [];
  const commands = REQUEST_SETTINGS.map(
    (name) => `kvraft settings set ${name} ${Math.floor((share * settings[name]) / MIB)}MiB`,
  );
  return [
    `${canUse(bytesMax)}, but one Redis request is allowed to use ${bytesText(requestBytes)}: raise the limit, or run ${commands.join('; ')}`,
  ];
}
