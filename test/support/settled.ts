import type { ServerStatus } from '#dist/server/status/status.js';

/** What keeps these servers from being settled, or null if nothing does. `rows` has the status of each one, or null if it gave none. */
export function whyUnsettled(rows: readonly (ServerStatus | null)[]): string | null {
  const servers = rows.filter((row) => row !== null);
  if (servers.length < rows.length) return 'a server does not respond';
  const leader = servers.find(({ id, leaderId }) => id === leaderId);
  if (leader === undefined) return 'there is no leader';
  if (leader.clusterId === '') return 'the cluster is not founded';
  for (const server of servers) {
    const reason = whyBusy(server, leader);
    if (reason !== null) return `server ${server.id} ${reason}`;
  }
  return null;
}

function whyBusy(server: ServerStatus, leader: ServerStatus): string | null {
  if (server.leaderId !== leader.id || server.clusterId !== leader.clusterId)
    return 'does not follow the leader';
  if (server.waiting !== '') return `is waiting: ${server.waiting}`;
  if (server.integrity?.isQuarantined) return `is quarantined: ${server.integrity.damage}`;
  if (server.reconfiguring === true) return 'has an unfinished configuration change';
  if (awaitsVote(server.id, leader)) return 'has yet to become a voter';
  if (server.lastApplied !== leader.commitIndex || server.commitIndex !== leader.commitIndex)
    return `has applied index ${server.lastApplied} of ${leader.commitIndex}`;
  if (server.upgrade !== '') return `has an upgrade that waits for ${server.upgrade}`;
  if (server.migrating) return 'is migrating records';
  return server.unflushedBytes > 0 ? 'has yet to write a checkpoint' : null;
}

/** A read replica never votes, and neither does the spare of a primary. */
function awaitsVote(id: number, { role, voters, learners, places }: ServerStatus): boolean {
  if (role !== 'leader' || (voters.includes(id) && !learners.includes(id))) return false;
  return places.find((place) => place.id === id)?.copy !== true;
}
