/** Makes the members of a replaced cluster join the recovered server. */
import { setTimeout as sleep } from 'node:timers/promises';
import { KvraftError } from '../../common/errors.ts';
import type { Address } from '../../replication/net/tcp-sockets.ts';
import { monitorAddress } from '../../server/config/addresses.ts';
import { askAt, majorityServes, statusRow } from '../../server/peers/admin-client.ts';
import type { KnownAddress, MonitorStatus, ServerStatus } from '../../server/status/status.ts';
import { serversOf, type Cluster } from './survey.ts';

const ASK_EVERY_MS = 500;
/** How long a member may take to begin its rebuild, and how long one that does not respond is given to restart. */
const BEGIN_MS_MAX = 60_000;
const SILENT_MS_MAX = 10_000;

interface Member {
  readonly id: number;
  readonly name: string;
  readonly addresses: readonly Address[];
}

/** Returns once all members have copied the data. Throws with the members that have not begun to. */
export async function rebuildOthers(
  cluster: Cluster,
  formerClusterId: string,
  recorded: readonly KnownAddress[],
): Promise<void> {
  const { config, keys } = cluster;
  const known = serversOf(cluster, recorded);
  const servers = [...new Set(known.map(({ id }) => id))].map((id) => ({
    id,
    name: `server ${id}`,
    addresses: known.flatMap((each) => (each.id === id ? each.address : [])),
  }));
  const monitors = config.monitors.map((monitor) => ({
    id: monitor.id,
    name: `monitor ${monitor.id}`,
    addresses: [monitorAddress(monitor, keys)],
  }));
  // A server needs a leader to copy from, which under the primary-backup engine needs the monitors.
  const hasLeader = (): Promise<boolean> => majorityServes(known.map(({ address }) => address));
  const failures = await Promise.all([
    ...monitors.map((monitor) => rebuild(monitor, formerClusterId, async () => true)),
    ...servers.map((server) => rebuild(server, formerClusterId, hasLeader)),
  ]);
  if (failures.flat().length === 0)
    return console.log('All members belong to the new cluster. Take a backup.');
  const message = `the request was skipped, but ${failures.flat().join(', and ')}; fix that, and repeat this command`;
  throw new KvraftError('UNREACHABLE', message);
}

/** Returns why the member is not rebuilt, or nothing. */
async function rebuild(
  member: Member,
  clusterId: string,
  mayBegin: () => Promise<boolean>,
): Promise<string[]> {
  let endMs = performance.now() + SILENT_MS_MAX;
  let hasResponded = false;
  let isAnnounced = false;
  for (; ; await sleep(ASK_EVERY_MS)) {
    const found = await find(member);
    if (found !== null && !hasResponded) endMs = performance.now() + BEGIN_MS_MAX;
    hasResponded ||= found !== null;
    let obstacle = 'it does not respond';
    if (found?.status.clusterId === clusterId) {
      obstacle = (await mayBegin())
        ? await askToRebuild(found.address, clusterId)
        : 'the new cluster has no leader';
      if (obstacle === '' && !isAnnounced) console.log(`Rebuilding ${member.name}.`);
      isAnnounced ||= obstacle === '';
    } else if (found !== null) {
      const { status } = found;
      if (hasJoined(status)) return [];
      obstacle = status.waiting || 'it has no leader';
      // A copy can take long.
      if (status.leaderId !== null) endMs = performance.now() + BEGIN_MS_MAX;
    }
    if (performance.now() > endMs) return [`${member.name} is not rebuilt: ${obstacle || 'see its log'}`];
  }
}

type Status = ServerStatus | MonitorStatus;

async function find({ id, addresses }: Member): Promise<{ address: Address; status: Status } | null> {
  for (const address of addresses) {
    const status = await statusRow<Status>(id, askAt(address));
    if (status.up && status.id === id) return { address, status };
  }
  return null;
}

async function askToRebuild(address: Address, clusterId: string): Promise<string> {
  const response = await askAt(address)({ ask: 'rebuild', clusterId }).catch(() => null);
  if (response === null) return 'it does not respond';
  const { refusal = 'it runs a version before 0.5.0, so it must be started with --rebuild' } = response as {
    readonly refusal?: string;
  };
  return refusal;
}

/** Under Raft, a server is a learner until it has caught up, unless it is a read replica. */
function hasJoined(status: Status): boolean {
  if (status.leaderId === null || status.clusterId === '') return false;
  if (!('voters' in status)) return true;
  const isReadReplica = status.places?.some(({ id, copy }) => id === status.id && copy === true) === true;
  return (
    status.waiting === '' &&
    (status.role !== 'follower' || isReadReplica || status.voters.includes(status.id))
  );
}
