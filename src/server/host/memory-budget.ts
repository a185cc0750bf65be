/** Divides the memory that a server can use (docs/adr/0070-memory-accounts.md). The parts can differ between the servers of a cluster. */
import { getHeapStatistics } from 'node:v8';
import { SETTINGS } from '../../api/settings.ts';
import type { Logger } from '../../base/logger.ts';
import { bytesText } from '../../common/input/parse-bytes.ts';
import { limits } from '../../common/limits.ts';
import { mayHaveHiddenLimit, memoryLimitBytes } from '../../common/process-limits.ts';

const MIB = 1024 * 1024;
/** What does not shrink: Node.js, the young generation, the store's thread and the sessions. */
export const FIXED_BYTES = 128 * MIB;
/** The share of the rest that one request can use. The share of V8's heap limit is higher, because a request also uses buffers. */
const REQUEST_SHARE = 0.4;
const REQUEST_HEAP_SHARE = 3 / 4;
/** The part of that share that the garbage of earlier requests takes between two collections. */
const GARBAGE_BYTES = 12 * MIB;
/** The store's buffers and the account for clients grow between these amounts of memory, from a minimum to the sizes in `limits`. */
const SCALED = { from: 288 * MIB, to: limits.memoryBytesAmple, shareMin: 1 / 20 } as const;
/** Up to this share of the rest, the account for clients is large enough for a command with the largest value. */
const CLIENT_SHARE = 0.3;
const LARGE_VALUE_BYTES = 4.5 * limits.valueBytesCeiling;
/** What an idle connection takes. */
const CONNECTION_BYTES = 16 * 1024;
/** With TLS, Node.js adds the state of OpenSSL and its buffers: 42 KiB in all when idle, and 90 KiB after large requests and replies. */
const TLS_CONNECTION_BYTES = 64 * 1024;

export interface MemoryBudget {
  /** The memory that the server's process can use. */
  readonly bytesMax: number;
  /** The memory that its files can take besides, if they are on a tmpfs. */
  readonly fileBytes?: number;
  /** What this server has for one Redis request. The cluster's limit is that of its smallest member. */
  readonly requestBytes: number;
  /** The size of the `MemoryAccount` for clients. */
  readonly clientBytes: number;
  /** What a client connection takes. */
  readonly connectionBytes: number;
  /** The share of their full sizes that the buffers of the log and the store get. */
  readonly share: number;
}

/** Scales a size or count in `limits`. */
export const scaled = ({ share }: Pick<MemoryBudget, 'share'>, full: number): number =>
  Math.ceil(share * full);

const variableBytesOf = (bytesMax: number): number => Math.max(bytesMax, limits.memoryBytesMin) - FIXED_BYTES;

/** The default number of client connections. */
export const connectionsWithin = ({ bytesMax, connectionBytes }: MemoryBudget): number =>
  Math.min(Math.floor(variableBytesOf(bytesMax) / connectionBytes), limits.connectionsMax);

/** The budget of a server whose clients all use TLS. */
export const withTls = (budget: MemoryBudget): MemoryBudget => ({
  ...budget,
  connectionBytes: TLS_CONNECTION_BYTES,
});

export function memoryBudget(
  bytesMax: number,
  heapBytesMax = getHeapStatistics().heap_size_limit,
): MemoryBudget {
  const variableBytes = variableBytesOf(bytesMax);
  const share = Math.min(Math.max((bytesMax - SCALED.from) / (SCALED.to - SCALED.from), SCALED.shareMin), 1);
  const requestBytes = Math.min(
    REQUEST_SHARE * variableBytes - GARBAGE_BYTES,
    REQUEST_HEAP_SHARE * heapBytesMax,
  );
  return {
    bytesMax,
    requestBytes: Math.max(MIB * Math.floor(requestBytes / MIB), SETTINGS.redisRequestMemoryBytesMax.min),
    clientBytes: Math.max(
      scaled({ share }, limits.clientBytesMax),
      Math.min(CLIENT_SHARE * variableBytes, LARGE_VALUE_BYTES),
    ),
    connectionBytes: CONNECTION_BYTES,
    share,
  };
}

/** The budget of a server with `memoryBytesMax`, whose files take up to `fileBytes` of the system's limit. */
export function budgetBesideFiles(
  limitBytes: number,
  fileBytes: number,
  bytesMax = limitBytes,
): MemoryBudget {
  const leftBytes = Math.max(bytesMax, limitBytes) - fileBytes;
  return { ...memoryBudget(Math.min(bytesMax, leftBytes)), ...(fileBytes > 0 && { fileBytes }) };
}

/** Logs the budget, as a warning if it is too little for any server. `isGuessed` means that a lower limit may be invisible. */
export function logMemory(
  logger: Logger,
  { bytesMax, requestBytes, fileBytes }: MemoryBudget,
  isGuessed = mayHaveHiddenLimit() && bytesMax + (fileBytes ?? 0) === memoryLimitBytes(),
): void {
  if (fileBytes !== undefined)
    logger.info({}, `the data is on a tmpfs, where it can take ${bytesText(fileBytes)} of the memory limit`);
  const canUse = `this server can use ${bytesText(bytesMax)} of memory`;
  if (bytesMax >= limits.memoryBytesMin)
    logger.info({}, `${canUse}, of which ${bytesText(requestBytes)} for one Redis request`);
  else
    logger.warn({}, `${canUse}, but needs ${bytesText(limits.memoryBytesMin)} under load: raise its limit`);
  if (!isGuessed) return;
  const advice =
    'if its ECS task, pod or slice has one, set memoryBytesMax or KVRAFT_MEMORY_BYTES_MAX to that limit';
  logger.info({}, `this container has no memory limit of its own, and cannot see those around it: ${advice}`);
}
