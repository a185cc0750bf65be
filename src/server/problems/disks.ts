/** Rules about disks that are full or not writable. They suggest deleting and compacting only where that can help. */
import { bytesText } from '../../common/input/parse-bytes.ts';
import { RAISE_OPEN_FILES } from '../host/process-limits.ts';
import type { ServerStatus } from '../status/status.ts';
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
  const compact = `; if you can do neither, ${command('compact --keep-history')} removes any garbage`;
  return ADD_SPACE + (spaceRemedy === 'compact' ? compact : '');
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
  const remedies = servers.flatMap(({ refusal, spaceRemedy = 'compact' }) =>
    refusal === '' ? spaceRemedy : [],
  );
  if (remedies.length === 0 || isOutage(facts) || (leader?.refusal ?? '') !== '') return ADD_SPACE;
  const deleteKeys = `${command('du')} shows what uses the space: delete keys`;
  if (remedies.includes('compact')) return `${deleteKeys} and run ${command('compact')}, or add disk space`;
  if (remedies.includes('delete'))
    return `${deleteKeys}, or add disk space; the state file reuses their space, but shrinks only once a copy of the rest fits`;
  return `${ADD_SPACE}; the keys and their history take too little space to matter`;
}

const lacksSpace = ({ diskSpace = 'ample' }: ServerStatus): boolean => diskSpace !== 'ample';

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
