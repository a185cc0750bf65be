/** Rules about resources that are running out. */
import { bytesText } from '../../common/input/parse-bytes.ts';
import { RAISE_OPEN_FILES } from '../../common/process-limits.ts';
import type { Resource } from '../status/resources.ts';
import type { Rule } from './facts.ts';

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

export const resourceLow: Rule = ({ running, newest }) =>
  running.flatMap(({ id, lowResources = [] }) =>
    lowResources.flatMap(({ resource, used, limit }) => {
      // A newer server can report further resources.
      const { noun, nextStep, isBytes, isReplicated }: Description = Object.hasOwn(DESCRIPTIONS, resource)
        ? DESCRIPTIONS[resource]
        : { noun: resource, nextStep: 'a newer version of kvraft has advice for this resource' };
      if (isReplicated && id !== newest?.id) return [];
      const state = used < limit ? 'is running out' : 'has run out';
      const text = isBytes ? bytesText : String;
      return {
        severity: 'warning',
        servers: isReplicated ? [] : [id],
        summary: `${isReplicated ? 'the cluster' : `server ${id}`} ${state} of ${noun}: ${text(used)} of ${text(limit)} in use`,
        nextStep,
      };
    }),
  );

export const memoryTooSmall: Rule = ({ running }) =>
  running.flatMap(({ id, memoryShortage: shortage }) =>
    shortage === undefined
      ? []
      : {
          severity: 'warning',
          servers: [id],
          summary: `server ${id} can be killed under load: it can use ${bytesText(shortage.bytesMax)} of memory, but needs ${bytesText(shortage.neededBytes)}`,
          nextStep:
            'raise the memory limit of its container or unit, or its setting memoryBytesMax, and restart it',
        },
  );

export const requestMemoryShort: Rule = ({ running, command }) =>
  running.flatMap(({ id, requestMemoryShortage: shortage }) =>
    shortage === undefined
      ? []
      : {
          severity: 'warning',
          servers: [id],
          summary: `one Redis request can exhaust the memory of server ${id}: it is allowed to use ${bytesText(shortage.allowedBytes)}, but the server has ${bytesText(shortage.ownBytes)} for it`,
          nextStep: `${command(shortage.isSet ? 'settings reset redisRequestMemoryBytesMax' : 'upgrade --finish')} makes the limit follow the smallest server; or give this server more memory`,
        },
  );
