/** Makes the members of a replaced cluster join the recovered server. */
import { KvraftError } from '../../common/errors.ts';
import type { KnownAddress, MonitorStatus } from '../../server/status/member-status.ts';
import type { ServerStatus } from '../../server/status/status.ts';
import type { Reporter } from '../../common/reporter.ts';
import { poll } from '../../base/retry.ts';
import { monitorPort, reachesQuorum, type PeerPort } from '../admin/peer-port.ts';
import { serversOf } from './survey.ts';
import type { Recovery } from './target.ts';

const ASK_EVERY_MS = 500;
/** How long a member may take to begin its rebuild, and how long one that does not respond is given to restart. */
const BEGIN_MS_MAX = 60_000;
const SILENT_MS_MAX = 10_000;

interface Member {
  readonly id: number;
  readonly name: string;
  readonly ports: readonly PeerPort<Status>[];
}

/** Returns once all members have copied the data. Throws with the members that have not begun to. */
export async function rebuildOthers(
  recovery: Recovery,
  formerClusterId: string,
  recorded: readonly KnownAddress[],
): Promise<void> {
  const { config, keys, reporter } = recovery;
  const known = serversOf(recovery, recorded);
  const servers = [...new Set(known.map(({ id }) => id))].map((id) => ({
    id,
    name: `server ${id}`,
    ports: known.filter((each) => each.id === id),
  }));
  const monitors = config.monitors.map((monitor) => ({
    id: monitor.id,
    name: `monitor ${monitor.id}`,
    ports: [monitorPort(monitor, keys)],
  }));
  // A server needs a leader to copy from, which under the primary-backup engine needs the monitors.
  const hasLeader = (): Promise<boolean> => reachesQuorum(known);
  const failures = await Promise.all([
    ...monitors.map((monitor) => rebuild(monitor, formerClusterId, async () => true, reporter)),
    ...servers.map((server) => rebuild(server, formerClusterId, hasLeader, reporter)),
  ]);
  if (failures.flat().length === 0)
    return reporter.info('All members belong to the new cluster. Take a backup.');
  const message = `the request was skipped, but ${failures.flat().join(', and ')}; fix that, and repeat this command`;
  throw new KvraftError('UNREACHABLE', message);
}

/** Returns why the member is not rebuilt, or nothing. */
function rebuild(
  member: Member,
  clusterId: string,
  mayBegin: () => Promise<boolean>,
  reporter: Reporter,
): Promise<string[]> {
  let endMs = performance.now() + SILENT_MS_MAX;
  let hasResponded = false;
  let isAnnounced = false;
  const check = async (): Promise<string[] | false> => {
    const found = await find(member);
    if (found !== null && !hasResponded) endMs = performance.now() + BEGIN_MS_MAX;
    hasResponded ||= found !== null;
    let obstacle = 'it does not respond';
    if (found?.status.clusterId === clusterId) {
      obstacle = (await mayBegin())
        ? await askToRebuild(found.port, clusterId)
        : 'the new cluster has no leader';
      if (obstacle === '' && !isAnnounced) reporter.info(`Rebuilding ${member.name}.`);
      isAnnounced ||= obstacle === '';
    } else if (found !== null) {
      const { status } = found;
      if (hasJoined(status)) return [];
      obstacle = status.waiting || 'it has no leader';
      // A copy can take long.
      if (status.leaderId !== null) endMs = performance.now() + BEGIN_MS_MAX;
    }
    return performance.now() > endMs && [`${member.name} is not rebuilt: ${obstacle || 'see its log'}`];
  };
  return poll(check, { delayMs: ASK_EVERY_MS });
}

type Status = ServerStatus | MonitorStatus;

async function find({ id, ports }: Member): Promise<{ port: PeerPort<Status>; status: Status } | null> {
  for (const port of ports) {
    const status = await port.status();
    if (status.up && status.id === id) return { port, status };
  }
  return null;
}

async function askToRebuild(port: PeerPort<Status>, clusterId: string): Promise<string> {
  const response = await port.ask('rebuild', { clusterId }).catch(() => null);
  if (response === null) return 'it does not respond';
  return response.refusal ?? 'it does not support the request, so it must be started with --rebuild';
}

/** Under Raft, a server is a learner until it has caught up, unless it is a read replica or a spare. */
function hasJoined(status: Status): boolean {
  if (status.leaderId === null || status.clusterId === '') return false;
  if (!('voters' in status)) return true;
  const own = status.places.find(({ id }) => id === status.id);
  const needsNoVote = own?.copy === true || own?.voting !== undefined;
  return (
    status.waiting === '' && (status.role !== 'follower' || needsNoVote || status.voters.includes(status.id))
  );
}
