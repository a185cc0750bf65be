/** Rules about disks that are full or not writable. They suggest deleting only where that can help. */
import { ageText } from '../../base/age-text.ts';
import { bytesText } from '../../common/input/parse-bytes.ts';
import { RAISE_OPEN_FILES } from '../../common/process-limits.ts';
import { HAS_SPACE_AGAIN, OLD_COPIES_TAKE_SPACE, type ServerStatus } from '../status/status.ts';
import { stepForObstacle } from './data.ts';
import { isOutage, perCluster, perServer, type Facts } from './facts.ts';
import { FREE_INODES } from './resources.ts';

const ADD_SPACE = 'add disk space, or delete files outside the data directory';

function stepForRefusal(
  { refusal, lowResources = [], spaceRemedy }: ServerStatus,
  { command }: Facts,
): string {
  if (/E[MN]FILE|too many open files/i.test(refusal)) return RAISE_OPEN_FILES;
  if (!/ENOSPC|EDQUOT|disk is full|quota exceeded/i.test(refusal))
    return 'check that its volume is mounted writable and has no I/O errors, and that its user is allowed to write the data directory';
  if (lowResources.some(({ resource }) => resource === 'inodes')) return FREE_INODES;
  const deleteKeys = `; if you can do neither, delete keys, starting with the newest: ${command('du')} shows them`;
  return ADD_SPACE + (spaceRemedy === 'delete' ? deleteKeys : '');
}

export const diskUnwritable = perServer((server, facts) =>
  server.refusal === ''
    ? null
    : {
        severity: server.id === facts.leader?.id || isOutage(facts) ? 'critical' : 'warning',
        summary: `rejects writes: ${server.refusal}`,
        nextStep: stepForRefusal(server, facts),
      },
);

/** The step that frees space on at least one of these servers. */
function stepForSpace(servers: readonly ServerStatus[], facts: Facts): string {
  const { command, leader } = facts;
  const remedies = servers.flatMap(({ refusal, spaceRemedy = 'delete' }) =>
    refusal === '' ? spaceRemedy : [],
  );
  if (remedies.length === 0 || isOutage(facts) || (leader?.refusal ?? '') !== '') return ADD_SPACE;
  if (!remedies.includes('delete'))
    return `${ADD_SPACE}; the keys and their history take too little space to matter`;
  const first = servers.some(isPinned) ? 'stop the running backup, or wait until it ends; ' : '';
  return `${first}${command('du')} shows what uses the space: delete keys, or add disk space`;
}

const lacksSpace = ({ diskSpace = 'ample' }: ServerStatus): boolean => diskSpace !== 'ample';

/** Every database has a few free pages. */
const PINNED_BYTES_MIN = 4 * 1024 * 1024;

const isPinned = (server: ServerStatus): boolean =>
  lacksSpace(server) && (server.pinnedByBackup?.bytes ?? 0) >= PINNED_BYTES_MIN;

export const backupPinsSpace = perServer((server) => {
  const { pinnedByBackup: pinned } = server;
  if (pinned === undefined || !isPinned(server)) return null;
  return {
    severity: 'warning',
    summary: `cannot free up to ${bytesText(pinned.bytes)}, because a backup has been reading its data for ${ageText(pinned.ageMs)}`,
    nextStep: 'wait until the backup ends, or stop it and repeat it with a faster destination',
  };
});

export const catchUpBlocked = perServer(({ integrity }) => {
  if (integrity?.lacksSpaceToCatchUp !== true || integrity.damage !== '') return null;
  const { repairObstacle: obstacle } = integrity;
  const summary = 'lacks the disk space to catch up';
  if (obstacle === '' || obstacle === HAS_SPACE_AGAIN)
    return {
      severity: 'warning',
      summary,
      nextStep: 'wait until it has copied the data of the other servers',
    };
  if (obstacle === OLD_COPIES_TAKE_SPACE)
    return {
      severity: 'warning',
      summary: `${summary}: ${obstacle}`,
      nextStep:
        'delete the replaced-<n> directories in its data directory, or move them to another disk if you still need them',
    };
  return {
    severity: 'warning',
    summary: `${summary}, and keeps its outdated data: ${obstacle}`,
    nextStep: obstacle.endsWith('more disk space')
      ? `${ADD_SPACE}; also delete any replaced-<n> directories in its data directory`
      : `${stepForObstacle(obstacle)}, or add disk space`,
  };
});

export const diskLow = perServer((server, facts) => {
  if (!lacksSpace(server)) return null;
  const { diskSpace, diskFreeBytes } = server;
  const free = diskFreeBytes == null ? '' : ` (${bytesText(diskFreeBytes)} free)`;
  return {
    severity: 'warning',
    summary: `has a disk that is ${diskSpace === 'short' ? 'low on space' : 'nearly full'}${free}`,
    nextStep: stepForSpace([server], facts),
  };
});

export const clusterFull = perCluster(({ refusesNewData }, facts) =>
  refusesNewData === true
    ? {
        severity: 'critical',
        summary: 'the cluster refuses writes that add data, because its disks are nearly full',
        nextStep: stepForSpace(facts.running.filter(lacksSpace), facts),
      }
    : null,
);
