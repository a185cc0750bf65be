import { join } from 'node:path';
import { KvraftError } from '../../common/errors.ts';
import type { Clock } from '../../base/clock.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { Vfs } from '../../storage/wal/vfs.ts';
import type { Logger } from '../../base/logger.ts';
import type { Address } from '../../replication/net/tcp-sockets.ts';
import { generationOf, serverOf } from '../../replication/raft/types.ts';
import { VERDICT_PREFIX } from '../../replication/replica/integrity/verdicts.ts';
import { Identity, type IdentitySetup } from '../../replication/replica/members/identity.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { majorityServes, statusesOf, surveyUntilQuorum } from '../peers/admin-client.ts';
import { withoutSuperseded } from '../recovery/superseded.ts';
import type { MonitorStatus } from '../status/member-status.ts';
import type { ServerStatus } from '../status/status.ts';

/** The files and directories in a server's data directory. */
const CONTENT = ['identity.json', 'log', 'state'];
const REPLACED = /^replaced-([0-9]+)$/;

export interface Rebuilding {
  readonly logger: Logger;
  readonly clock?: Clock;
  readonly vfs?: Vfs;
  /** Removes the old data. Default: `moveAside`. */
  readonly clear?: ((directory: string, logger: Logger, vfs: Vfs) => void) | undefined;
}

/** What the other members currently report about this member. */
interface Known {
  readonly clusterId: string;
  /** The highest generation of this member that any other member knows. */
  readonly generation: number;
}

/**
 * Prepares a data directory for a new incarnation of a Raft member (a server or a monitor). Moves the old
 * contents aside and creates an identity with the next generation, which the others add as a learner and
 * promote once it has caught up. Throws `UNREACHABLE` and changes nothing unless the others have a quorum,
 * because they must supply the data. The directory is locked, so the old incarnation cannot be part of that
 * quorum.
 */
export async function prepareRebuild(
  directory: string,
  setup: IdentitySetup,
  others: readonly Address[],
  { logger, clock = nodeClock, vfs = nodeVfs, clear = moveAside }: Rebuilding,
): Promise<void> {
  const known = await askOthers(others, setup.serverId, clock);
  clear(directory, logger, vfs);
  Identity.create(vfs, directory, setup, {
    generation: known.generation + 1,
    clusterId: known.clusterId,
  });
}

/**
 * Prepares the rebuild of a server of the primary-backup engine. Emptying the directory is enough, because
 * the view service then treats the server as new. Throws `UNREACHABLE` and changes nothing unless another
 * server is the primary, and so has all data, according to both the view service and that server itself.
 */
export async function startOver(
  directory: string,
  others: readonly Address[],
  monitors: readonly Address[],
  { logger, vfs = nodeVfs, clear = moveAside }: Rebuilding,
): Promise<void> {
  const [servers, views] = await Promise.all([
    statusesOf<ServerStatus>(others),
    statusesOf<MonitorStatus>(monitors),
  ]);
  const primary = views.find(({ role }) => role === 'leader')?.primary;
  if (!withoutSuperseded(servers).some(({ id, role }) => role === 'primary' && id === primary)) {
    const message =
      'cannot rebuild: no other server is the primary, so this data may be the only copy; ' +
      'start the monitors and the other servers first (kvraft status shows what they are waiting for)';
    throw new KvraftError('UNREACHABLE', message);
  }
  clear(directory, logger, vfs);
}

/** The subdirectories to which `moveAside` has moved the data of earlier incarnations. */
export const replacedIn = (directory: string, vfs = nodeVfs): string[] =>
  vfs
    .entries(directory)
    .filter((name) => REPLACED.test(name))
    .map((name) => join(directory, name));

/** Moves the data of the previous incarnation into a new subdirectory, `replaced-<n>`. */
export function moveAside(directory: string, logger: Logger, vfs = nodeVfs): void {
  const present = CONTENT.filter((name) => vfs.exists(join(directory, name)));
  if (present.length === 0) return;
  // Continue from the highest number, because earlier directories may have been deleted.
  const numbers = vfs.entries(directory).map((name) => Number(REPLACED.exec(name)?.[1] ?? 0));
  const aside = join(directory, `replaced-${Math.max(...numbers) + 1}`);
  vfs.makeDirectory(aside);
  // Move the identity last: until then, the directory still belongs to the old incarnation.
  for (const name of present.toReversed()) vfs.rename(join(directory, name), join(aside, name));
  // Verdicts apply to the old identity, so they must not leave before it.
  for (const name of vfs.entries(directory))
    if (name.startsWith(VERDICT_PREFIX)) vfs.rename(join(directory, name), join(aside, name));
  vfs.syncDirectory(aside);
  vfs.syncDirectory(directory);
  logger.warn(
    { aside },
    'rebuilding: the old data was moved aside; delete it once the rebuild has succeeded',
  );
}

/** Like `moveAside`, for a disk that needs the space. After a crash, the server finds its files damaged, and repairs itself. */
export function discard(directory: string, logger: Logger, vfs: Vfs): void {
  const verdicts = vfs.entries(directory).filter((name) => name.startsWith(VERDICT_PREFIX));
  for (const name of [...CONTENT.toReversed(), ...verdicts]) {
    vfs.removeAll(join(directory, name));
    vfs.syncDirectory(directory);
  }
  logger.info({}, 'deleted the outdated data, because it took the space that this server needs to catch up');
}

/** The status of a member that has data, and whether it reaches a quorum. Empty if there is none at this address. */
async function askMember(
  address: Address,
): Promise<
  (Pick<ServerStatus, 'clusterId' | 'formerClusterIds' | 'members'> & { readonly isServing: boolean })[]
> {
  const [[status], isServing] = await Promise.all([
    statusesOf<ServerStatus | MonitorStatus>([address]),
    majorityServes([address]),
  ]);
  return status === undefined || status.clusterId === '' ? [] : [{ ...status, isServing }];
}

async function askOthers(others: readonly Address[], serverId: number, clock: Clock): Promise<Known> {
  // After a recovery, some of the others may still belong to the old cluster.
  const statuses = await surveyUntilQuorum(
    others,
    async () => withoutSuperseded((await Promise.all(others.map(askMember))).flat()),
    clock,
  );
  if (statuses.length === 0) {
    const message = 'cannot rebuild: no other member with data is responding; start the others first';
    throw new KvraftError('UNREACHABLE', message);
  }
  const [clusterId, second] = new Set(
    statuses.flatMap((status) => (status.isServing ? status.clusterId : [])),
  );
  if (clusterId === undefined) {
    const message =
      'cannot rebuild: the other members have no quorum, which is needed to readmit this one; ' +
      'start them first, or see docs/recovery.md#a-majority-is-lost if most of them have lost their data';
    throw new KvraftError('UNREACHABLE', message);
  }
  if (second !== undefined) {
    const message = `cannot rebuild: the other members form two clusters, ${clusterId} and ${second}; stop the wrong one first`;
    throw new KvraftError('UNREACHABLE', message);
  }
  const members = statuses.flatMap((status) => (status.clusterId === clusterId ? status.members : []));
  const generations = members.filter((member) => serverOf(member) === serverId).map(generationOf);
  return { clusterId, generation: Math.max(0, ...generations) };
}
