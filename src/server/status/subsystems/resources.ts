/** The resources that a server is running out of. Disk space and quotas are subsystems of their own. */
import { isMainThread } from 'node:worker_threads';
import { bytesText } from '../../../common/input/parse-bytes.ts';
import { limits } from '../../../common/limits.ts';
import { anonymousMemoryBytes, memoryLimitBytes, RAISE_OPEN_FILES } from '../../../common/process-limits.ts';
import { perServer } from '../facts.ts';
import type { ServerParts, Usage } from '../parts.ts';
import { all, type Fields, type Metrics, type Problems } from '../subsystem.ts';

export interface ResourceFields {
  /** The resources that are more than 90% used. */
  readonly lowResources: readonly LowResource[];
  readonly requestMemoryShortage?: RequestMemoryShortage;
  /** Present if the server can use less memory than it needs. */
  readonly memoryShortage?: MemoryShortage;
}

/** Programs depend on these names, which are also the labels of `kvraft_resource_low`. */
const RESOURCES = [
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

type Resource = (typeof RESOURCES)[number];

interface LowResource extends Usage {
  readonly resource: Resource;
}

interface MemoryShortage {
  readonly bytesMax: number;
  readonly neededBytes: number;
}

/** A server has less memory for one Redis request than the cluster allows it to use. */
interface RequestMemoryShortage {
  readonly ownBytes: number;
  readonly allowedBytes: number;
  /** Always true, because only a limit that an administrator has set can be too high. */
  readonly isSet: boolean;
}

export const fields: Fields<ResourceFields> = {
  lowResources: { read: lowResources, othersSee: all },
  requestMemoryShortage: { read: requestMemoryShortage, othersSee: all },
  memoryShortage: { read: memoryShortage, othersSee: all },
};

const USED_SHARE_MAX = 0.9;
/** A server creates few files, so this many free inodes are enough on a disk of any size. */
const AMPLE_INODES = 10_000;

function lowResources(parts: ServerParts): LowResource[] {
  const usages = usagesOf(parts);
  return RESOURCES.flatMap((resource) => {
    const usage = usages[resource];
    return usage !== null && usage.used > USED_SHARE_MAX * usage.limit ? { resource, ...usage } : [];
  });
}

function usagesOf(parts: ServerParts): Record<Resource, Usage | null> {
  const { config, admission, machine } = parts;
  const { inodes, stateFileBytes } = parts.diagnostics;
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
    map: { used: stateFileBytes, limit: parts.stateFileBytesMax },
    files: isLimitedByFiles ? connections : null,
    connections: isLimitedByFiles ? null : connections,
    // Buffers that are full for a moment are normal backpressure.
    buffers: admission.wasExhausted ? { used: bufferBytes, limit: bufferBytes } : null,
    sessions: { used: machine.sessionCount, limit: limits.sessionsMax },
    leases: { used: machine.leaseCount, limit: limits.leasesMax },
    watches: { used: parts.service.watch.count, limit: limits.watchesMax },
    scans: { used: machine.pinned.count, limit: limits.pinsMax },
  };
}

function requestMemoryShortage({ machine, config }: ServerParts): RequestMemoryShortage | undefined {
  const ownBytes = config.memory.requestBytes;
  // The automatic limit follows this server as soon as it reaches the leader.
  if (machine.chosenSettings.redisRequestMemoryBytesMax === undefined) return undefined;
  const allowedBytes = machine.settings.redisRequestMemoryBytesMax;
  return allowedBytes > ownBytes ? { ownBytes, allowedBytes, isSet: true } : undefined;
}

function memoryShortage({ config }: ServerParts): MemoryShortage | undefined {
  const { bytesMax } = config.memory;
  return bytesMax < limits.memoryBytesMin ? { bytesMax, neededBytes: limits.memoryBytesMin } : undefined;
}

export const metrics: Metrics = (to, parts) => {
  const low = lowResources(parts);
  to.gauges(
    'kvraft_resource_low',
    'Whether more than 90% of each resource is in use.',
    'resource',
    RESOURCES.map((name) => [name, Number(low.some(({ resource }) => resource === name))]),
  );
};

interface Description {
  readonly noun: string;
  readonly nextStep: string;
  readonly isBytes?: true;
  /** Whether all servers have the same usage. */
  readonly isReplicated?: true;
}

export const FREE_INODES =
  'delete files outside the data directory, or enlarge the file system; `df -i` shows its inodes';

const HOLDERS = 'the console and GET /v1/cluster/holders list them';

const DESCRIPTIONS: Record<Resource, Description> = {
  inodes: { noun: 'inodes', nextStep: FREE_INODES },
  memory: {
    noun: 'memory',
    isBytes: true,
    nextStep:
      'raise the memory limit of its container or systemd unit, and memoryBytesMax if that is set; then restart it',
  },
  map: {
    noun: 'address space for its state file',
    isBytes: true,
    nextStep:
      'raise the limit (`ulimit -v`, `LimitAS=` of systemd) and restart it, because it cannot start with a larger state file',
  },
  files: { noun: 'file descriptors for clients', nextStep: `${RAISE_OPEN_FILES}, and restart it` },
  connections: {
    noun: 'client connections',
    nextStep: `close unused clients (${HOLDERS}), or raise connectionsMax in the configuration and restart it`,
  },
  buffers: {
    noun: 'buffer space for clients',
    isBytes: true,
    nextStep:
      'stop the clients that send or read large values slowly, or spread them over more servers; this message stays for 30 seconds',
  },
  sessions: {
    noun: 'sessions',
    isReplicated: true,
    nextStep: `close unused clients, and share one client in each process; ${HOLDERS}`,
  },
  leases: {
    noun: 'leases',
    isReplicated: true,
    nextStep: `revoke unused leases, and attach several keys to one lease; ${HOLDERS}`,
  },
  watches: {
    noun: 'watches',
    nextStep: 'close unused watches and blocked commands, or spread them over more servers',
  },
  scans: { noun: 'concurrent scans', nextStep: 'make the clients finish or close the ranges that they open' },
};

export const problems = {
  'resource-low': {
    severity: 'warning',
    rank: 210,
    meaning: 'More than 90% of a [resource](#resources) is in use.',
    find: ({ running, newest }) =>
      running.flatMap(({ id, lowResources }) =>
        lowResources.flatMap(({ resource, used, limit }) => {
          // A newer server can report further resources.
          const { noun, nextStep, isBytes, isReplicated }: Description = Object.hasOwn(DESCRIPTIONS, resource)
            ? DESCRIPTIONS[resource]
            : { noun: resource, nextStep: 'a newer version of kvraft has advice for this resource' };
          if (isReplicated && id !== newest?.id) return [];
          const state = used < limit ? 'is running out' : 'has run out';
          const text = isBytes ? bytesText : String;
          return {
            servers: isReplicated ? [] : [id],
            summary: `${isReplicated ? 'the cluster' : `server ${id}`} ${state} of ${noun}: ${text(used)} of ${text(limit)} in use`,
            nextStep,
          };
        }),
      ),
  },
  'memory-too-small': {
    severity: 'warning',
    rank: 220,
    meaning: 'A server has less than 256 MiB of memory.',
    find: perServer(({ memoryShortage: shortage }) =>
      shortage === undefined
        ? null
        : {
            summary: `can be killed under load: it can use ${bytesText(shortage.bytesMax)} of memory, but needs ${bytesText(shortage.neededBytes)}`,
            nextStep:
              'raise the memory limit of its container or unit, or its setting memoryBytesMax, and restart it',
          },
    ),
  },
  'request-memory-short': {
    severity: 'warning',
    rank: 230,
    meaning: 'A server has less [memory](configuration.md#memory) than one Redis request is allowed to use.',
    find: ({ running, command }) =>
      running.flatMap(({ id, requestMemoryShortage: shortage }) =>
        shortage === undefined
          ? []
          : {
              servers: [id],
              summary: `one Redis request can exhaust the memory of server ${id}: it is allowed to use ${bytesText(shortage.allowedBytes)}, but the server has ${bytesText(shortage.ownBytes)} for it`,
              nextStep: `${command('settings reset redisRequestMemoryBytesMax')} makes the limit follow the smallest server; or give this server more memory`,
            },
      ),
  },
} satisfies Problems<ResourceFields>;
