/** The warnings of `kvraft status` about disk space and other limits. */
import type { ServerStatus } from '../server/status.ts';
import { leaderOf, type StatusRow } from './status-rows.ts';

export function formatLimits(rows: readonly StatusRow[]): string[] {
  const servers = rows.filter((row) => row.up);
  // A follower can lag, so only the leader knows whether the cluster still refuses data.
  const leader = leaderOf(rows);
  return [
    ...servers.flatMap(formatDisk),
    ...(leader?.up && leader.refusesNewData
      ? ['warning: the cluster refuses writes that add data: remove data, or add disk space to the servers']
      : []),
    ...(leader?.up ? formatAlarms(leader) : []),
    ...servers.flatMap(formatRefusals),
  ];
}

const formatAlarms = ({ alarms = [] }: ServerStatus): string[] =>
  [...new Set(alarms.map(({ type }) => type))].map(
    (type) =>
      `warning: the cluster refuses writes because of the etcd alarm ${type}: clear it with etcdctl alarm disarm`,
  );

function formatDisk({ id, diskSpace = 'ample' }: ServerStatus): string[] {
  if (diskSpace === 'ample') return [];
  return [`warning: the disk of server ${id} is ${diskSpace === 'short' ? 'low on space' : 'nearly full'}`];
}

const formatRefusals = ({ id, recentRefusals = [] }: ServerStatus): string[] =>
  recentRefusals.map(
    ({ limit, ageMs, remedy }) =>
      `server ${id} last refused a request ${Math.round(ageMs / 1_000)} s ago because of the limit ${limit}: ${remedy}`,
  );
