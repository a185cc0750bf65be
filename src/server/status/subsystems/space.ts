/** Disks that are full or not writable, and etcd's alarms. The advice suggests deleting only where that can help. */
import type { Alarm } from '../../../api/access-change.ts';
import { ageText } from '../../../base/age-text.ts';
import { bytesText } from '../../../common/input/parse-bytes.ts';
import { RAISE_OPEN_FILES } from '../../../common/process-limits.ts';
import type { SpaceLevel } from '../../../common/state-machine.ts';
import type { SpaceRemedy } from '../../../replication/replica/space/space-levels.ts';
import type { PinnedSpace } from '../../../storage/store/store.ts';
import { perCluster, perServer, type Facts } from '../facts.ts';
import type { ReplicationFields } from '../member-status.ts';
import type { DiskUse } from '../parts.ts';
import { all, type Fields, type Metrics, type Problems } from '../subsystem.ts';
import { isOutage, type HealthFields } from './health.ts';
import { START_OTHERS, stepForObstacle, type IntegrityFields } from './integrity.ts';
import { FREE_INODES, type ResourceFields } from './resources.ts';

export interface SpaceFields {
  /** Free space on the data disk, or null if the system does not report it. */
  readonly diskFreeBytes: number | null;
  /** How the free space compares with the server's reserve (see docs/operations.md). */
  readonly diskSpace: SpaceLevel;
  /** Absent while the space is ample. */
  readonly spaceRemedy?: SpaceRemedy;
  /** What takes the space of the data disk. Absent while the space is ample and there is no cache. */
  readonly diskUse?: DiskUse;
  /** Present while a backup reads this server's state. */
  readonly pinnedByBackup?: PinnedSpace;
  /** True while the cluster refuses writes that add data, because too few servers have space. */
  readonly refusesNewData: boolean;
  /** The alarms that etcd clients have activated. */
  readonly alarms: readonly Alarm[];
}

export const fields: Fields<SpaceFields> = {
  diskFreeBytes: {
    read: ({ replica, diagnostics }) => replica.reserve.shortage?.freeBytes ?? diagnostics.diskFreeBytes,
    othersSee: all,
  },
  diskSpace: { read: ({ replica }) => replica.reserve.level, othersSee: all },
  spaceRemedy: { read: ({ replica }) => replica.reserve.shortage?.remedy, othersSee: all },
  diskUse: {
    read: ({ replica, machine, diagnostics }) =>
      replica.reserve.shortage === null && !machine.space.hasCache ? undefined : diagnostics.diskUse(),
    othersSee: all,
  },
  pinnedByBackup: { read: ({ store }) => store.pinned ?? undefined, othersSee: all },
  refusesNewData: { read: ({ machine }) => machine.isNearlyFull, othersSee: all },
  alarms: { read: ({ machine }) => machine.alarms.active, othersSee: all },
};

export const metrics: Metrics = (to, { replica, machine }) => {
  const takesChanges = replica.diskRefusal === '';
  to.gauge('kvraft_takes_changes', 'Whether the disk of this server accepts writes.', takesChanges);
  to.gauge(
    'kvraft_disk_space_low',
    'Whether this server has less free disk space than twice its reserve.',
    replica.reserve.level !== 'ample',
  );
  to.gauge(
    'kvraft_refuses_new_data',
    'Whether the cluster refuses writes that add data, because its disks are nearly full.',
    machine.isNearlyFull,
  );
  to.gauge('kvraft_etcd_alarms', 'Number of active etcd alarms.', machine.alarms.active.length);
};

type Status = ReplicationFields & SpaceFields & HealthFields & IntegrityFields & ResourceFields;

/** The `repairObstacle` of a lagging server that no longer needs to discard its data. */
export const HAS_SPACE_AGAIN = 'its disk has enough space again';

/** The `repairObstacle` of a lagging server whose snapshot would fit without the data that `--rebuild` has moved aside. */
export const OLD_COPIES_TAKE_SPACE = 'the files from before its rebuild take the space';

export const ADD_SPACE = 'add disk space, or delete files outside the data directory';

/** The files that a server is freeing or receiving count as other files. They take less than this. */
const OTHER_SHARE_MIN = 1 / 4;
const OTHER_BYTES_MIN = 4 * 1024 * 1024;

/** Names the other files on the disks of these servers, if they take enough to matter. Otherwise it is empty. */
export function otherFiles(servers: readonly (ReplicationFields & SpaceFields)[]): string {
  const notes = servers.flatMap(({ id, diskUse }) => {
    const { ownBytes = 0, otherBytes = 0 } = diskUse ?? {};
    return otherBytes < Math.max(OTHER_SHARE_MIN * ownBytes, OTHER_BYTES_MIN)
      ? []
      : `server ${id} uses ${bytesText(ownBytes)} of its disk, and other files ${bytesText(otherBytes)}`;
  });
  return notes.length === 0 ? '' : ` (${notes.join('; ')})`;
}

/** Whether the cluster can commit a removal. The leader and a majority must be able to store it. */
function acceptsRemovals(facts: Facts<Status>): boolean {
  const { engine, running, leader } = facts;
  const stores = ({ refusal, spaceRemedy, integrity }: Status): boolean =>
    (refusal === '' || spaceRemedy === 'delete') && integrity.lacksSpaceToCatchUp !== true;
  if (leader === undefined || isOutage(facts) || !stores(leader)) return false;
  const unable = running.filter((server) => leader.voters.includes(server.id) && !stores(server));
  return engine !== 'raft' || 2 * unable.length < leader.voters.length;
}

function stepForRefusal(server: Status, facts: Facts<Status>): string {
  const { command } = facts;
  const { refusal, lowResources, spaceRemedy } = server;
  if (/E[MN]FILE|too many open files/i.test(refusal)) return RAISE_OPEN_FILES;
  if (!/ENOSPC|EDQUOT|disk is full|quota exceeded/i.test(refusal))
    return 'check that its volume is mounted writable and has no I/O errors, and that its user is allowed to write the data directory';
  if (lowResources.some(({ resource }) => resource === 'inodes')) return FREE_INODES;
  const deleteKeys = `; if you can do neither, delete keys, starting with the newest: ${command('du')} shows them`;
  return (
    ADD_SPACE + otherFiles([server]) + (spaceRemedy === 'delete' && acceptsRemovals(facts) ? deleteKeys : '')
  );
}

/** A cache that takes less of a server's files than this is not what fills its disk. */
const CACHE_SHARE_MIN = 1 / 8;

const isCache = ({ diskUse }: Status): boolean =>
  diskUse !== undefined && diskUse.cacheBytes > CACHE_SHARE_MIN * diskUse.ownBytes;

/** The step that frees space on at least one of these servers. */
function stepForSpace(servers: readonly Status[], facts: Facts<Status>): string {
  const { command, leader } = facts;
  const remedies = servers.flatMap(({ refusal, spaceRemedy = 'delete' }) =>
    refusal === '' ? spaceRemedy : [],
  );
  const others = otherFiles(servers);
  const addSpace = ADD_SPACE + others;
  if (remedies.length === 0 || isOutage(facts) || (leader?.refusal ?? '') !== '') return addSpace;
  if (!remedies.includes('delete'))
    return `${addSpace}; the keys and their history take too little space to matter`;
  const first = servers.some(isPinned) ? 'stop the running backup, or wait until it ends; ' : '';
  // Deleted keys of a cache would only be written again.
  if (servers.some(isCache))
    return `${first}${addSpace}; or lower the limit of the cache: ${command('quota list')} shows it, and ${command('du')} any other data`;
  if (others !== '') return `${first}${addSpace}; or delete keys: ${command('du')} shows them`;
  return `${first}${command('du')} shows what uses the space: delete keys, or add disk space`;
}

const lacksSpace = ({ diskSpace }: Status): boolean => diskSpace !== 'ample';

/** Every database has a few free pages. */
const PINNED_BYTES_MIN = 4 * 1024 * 1024;

const isPinned = (server: Status): boolean =>
  lacksSpace(server) && (server.pinnedByBackup?.bytes ?? 0) >= PINNED_BYTES_MIN;

export const problems = {
  'disk-unwritable': {
    severity: 'critical',
    rank: 60,
    meaning: 'The disk of a server rejects writes. A warning on a follower, unless writes fail.',
    find: perServer((server, facts) =>
      server.refusal === ''
        ? null
        : {
            severity: server.id === facts.leader?.id || isOutage(facts) ? 'critical' : 'warning',
            summary: `rejects writes: ${server.refusal}`,
            nextStep: stepForRefusal(server, facts),
          },
    ),
  },
  'catch-up-blocked': {
    severity: 'warning',
    rank: 140,
    meaning: 'A lagging server lacks the disk space to catch up.',
    find: perServer(({ integrity, lastApplied }, { servers, running }) => {
      if (integrity.lacksSpaceToCatchUp !== true || integrity.damage !== '') return null;
      const { repairObstacle: obstacle } = integrity;
      const summary = 'lacks the disk space to catch up';
      if (obstacle === '' || obstacle === HAS_SPACE_AGAIN)
        return { summary, nextStep: 'wait until it has copied the data of the other servers' };
      if (obstacle === OLD_COPIES_TAKE_SPACE)
        return {
          summary: `${summary}: ${obstacle}`,
          nextStep:
            'delete the replaced-<n> directories in its data directory, or move them to another disk if you still need them',
        };
      const step = stepForObstacle(obstacle);
      const areAllUp = step === START_OTHERS && running.length === servers.length;
      return {
        summary: `${summary}${lastApplied === 0 ? '' : ', and keeps its outdated data'}: ${obstacle}`,
        nextStep: obstacle.endsWith('more disk space')
          ? `${ADD_SPACE}; also delete any replaced-<n> directories in its data directory`
          : `${areAllUp ? 'fix the problems of the other servers' : step}, or add disk space`,
      };
    }),
  },
  'backup-pins-space': {
    severity: 'warning',
    rank: 340,
    meaning: 'A running backup keeps a server that is low on disk space from freeing some.',
    find: perServer((server) => {
      const { pinnedByBackup: pinned } = server;
      if (pinned === undefined || !isPinned(server)) return null;
      return {
        summary: `cannot free up to ${bytesText(pinned.bytes)}, because a backup has been reading its data for ${ageText(pinned.ageMs)}`,
        nextStep: 'wait until the backup ends, or stop it and repeat it with a faster destination',
      };
    }),
  },
  'disk-low': {
    severity: 'warning',
    rank: 350,
    meaning: 'A server has less free space than twice its [reserve](operations.md#recover-from-a-full-disk).',
    find: perServer((server, facts) => {
      if (!lacksSpace(server)) return null;
      const { diskSpace, diskFreeBytes } = server;
      const free = diskFreeBytes === null ? '' : ` (${bytesText(diskFreeBytes)} free)`;
      return {
        summary: `has a disk that is ${diskSpace === 'short' ? 'low on space' : 'nearly full'}${free}`,
        nextStep: stepForSpace([server], facts),
      };
    }),
  },
  'cluster-full': {
    severity: 'critical',
    rank: 360,
    meaning: 'The disks are nearly full, so the cluster refuses writes that add data.',
    find: perCluster(({ refusesNewData }, facts) =>
      refusesNewData
        ? {
            summary: 'the cluster refuses writes that add data, because its disks are nearly full',
            nextStep: stepForSpace(facts.running.filter(lacksSpace), facts),
          }
        : null,
    ),
  },
  'etcd-alarm': {
    severity: 'critical',
    rank: 370,
    meaning: 'The cluster refuses writes because an etcd client has activated an alarm.',
    find: ({ newest }) =>
      [...new Set(newest?.alarms.map(({ type }) => type))].map((type) => ({
        servers: [],
        summary: `the cluster refuses writes because of the etcd alarm ${type}`,
        nextStep: 'find out why an administrator has activated it, then clear it with `etcdctl alarm disarm`',
      })),
  },
} satisfies Problems<Status>;
