/** Finds the resources that a server is running out of. Disk space and quotas have their own fields in the status. */
import { isMainThread } from 'node:worker_threads';
import { limits } from '../../common/limits.ts';
import { supports } from '../../common/releases.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import type { ClusterConfig } from '../config/config.ts';
import { MEMORY_BYTES_MIN, type MemoryBudget } from '../host/memory-budget.ts';
import { anonymousMemoryBytes, memoryLimitBytes } from '../../common/process-limits.ts';
import type { Admission } from '../listeners/admission.ts';

/** Programs depend on these names, which are also the labels of `kvraft_resource_low`. */
export const RESOURCES = [
  'inodes',
  'memory',
  'map',
  'files',
  'connections',
  'buffers',
  'sessions',
  'leases',
  'watches',
  'scans',
] as const;

export type Resource = (typeof RESOURCES)[number];

export interface Usage {
  readonly used: number;
  readonly limit: number;
}

export interface LowResource extends Usage {
  readonly resource: Resource;
}

export interface ResourceParts {
  readonly config: Pick<ClusterConfig, 'connectionsMax' | 'memory'>;
  readonly admission: Pick<Admission, 'connections' | 'connectionsMax' | 'inFlightBytesMax' | 'wasExhausted'>;
  readonly machine: Pick<KvStateMachine, 'sessionCount' | 'leaseCount' | 'pinned'>;
  /** The size of the state file, in bytes. */
  readonly map: Usage;
  readonly watches: number;
  /** Those of the data disk, or null if they are unknown. */
  readonly inodes: Usage | null;
}

const USED_SHARE_MAX = 0.9;
/** A server creates few files, so this many free inodes are enough on a disk of any size. */
const AMPLE_INODES = 10_000;

export function lowResources(parts: ResourceParts): LowResource[] {
  const usages = usagesOf(parts);
  return RESOURCES.flatMap((resource) => {
    const usage = usages[resource];
    return usage !== null && usage.used > USED_SHARE_MAX * usage.limit ? { resource, ...usage } : [];
  });
}

/** A server has less memory for one Redis request than the cluster allows it to use. */
export interface MemoryShortage {
  readonly bytesMax: number;
  readonly neededBytes: number;
}

export interface RequestMemoryShortage {
  readonly ownBytes: number;
  readonly allowedBytes: number;
  /** Whether an administrator has set the limit. Otherwise the cluster version has none. */
  readonly isSet: boolean;
}

export const memoryShortage = ({ bytesMax }: MemoryBudget): { readonly memoryShortage?: MemoryShortage } =>
  bytesMax < MEMORY_BYTES_MIN ? { memoryShortage: { bytesMax, neededBytes: MEMORY_BYTES_MIN } } : {};

export function requestMemoryShortage(
  machine: Pick<KvStateMachine, 'settings' | 'chosenSettings' | 'release'>,
  { requestBytes: ownBytes }: MemoryBudget,
): { readonly requestMemoryShortage?: RequestMemoryShortage } {
  const { settings, release } = machine;
  const isSet = machine.chosenSettings.redisRequestMemoryBytesMax !== undefined;
  // The automatic limit follows this server as soon as it reaches the leader.
  if (!supports(release, 'replicatedSettings') || (supports(release, 'requestMemory') && !isSet)) return {};
  const allowedBytes = isSet
    ? settings.redisRequestMemoryBytesMax
    : settings.redisScriptBytesMax + settings.redisChangesBytesMax + settings.redisReplyBytesMax;
  return allowedBytes > ownBytes ? { requestMemoryShortage: { ownBytes, allowedBytes, isSet } } : {};
}

function usagesOf(parts: ResourceParts): Record<Resource, Usage | null> {
  const { config, admission, machine, map, inodes } = parts;
  const connections = { used: admission.connections, limit: admission.connectionsMax };
  const isLimitedByFiles = admission.connectionsMax < config.connectionsMax;
  const bufferBytes = admission.inFlightBytesMax;
  return {
    inodes: inodes !== null && inodes.limit - inodes.used < AMPLE_INODES ? inodes : null,
    // An embedded server shares its process with an application, which its budget does not cover.
    memory: {
      used: anonymousMemoryBytes(),
      limit: isMainThread ? config.memory.bytesMax : memoryLimitBytes(),
    },
    map,
    files: isLimitedByFiles ? connections : null,
    connections: isLimitedByFiles ? null : connections,
    // Buffers that are full for a moment are normal backpressure.
    buffers: admission.wasExhausted ? { used: bufferBytes, limit: bufferBytes } : null,
    sessions: { used: machine.sessionCount, limit: limits.sessionsMax },
    leases: { used: machine.leaseCount, limit: limits.leasesMax },
    watches: { used: parts.watches, limit: limits.watchesMax },
    scans: { used: machine.pinned.count, limit: limits.pinsMax },
  };
}
