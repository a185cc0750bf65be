import { existsSync, mkdirSync, readdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { KvraftError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { PRIVATE_DIRECTORY } from '../../base/private-files.ts';
import type { Address } from '../../net/tcp-sockets.ts';
import { generationOf, serverOf } from '../../raft/types.ts';
import { Identity, type IdentitySetup } from '../../replica/members/identity.ts';
import { nodeVfs } from '../../wal/node-vfs.ts';
import { majorityServes, statusesOf } from '../admin/client.ts';
import type { MonitorStatus, ServerStatus } from '../status.ts';

/** What a server keeps in its data directory. */
const CONTENT = ['identity.json', 'log', 'state'];

/** What the other members know, asked anew. */
interface Known {
  readonly clusterId: string;
  /** The newest life of this member that any of them knows. */
  readonly generation: number;
}

/**
 * Makes a data folder the begin of a new life of a member of a Raft group, a server or a monitor: what lies in it is
 * moved aside, and the new identity is of the next generation, which the others make a learner first and a voter when
 * it has caught up. Throws `UNREACHABLE`, and touches nothing, unless a majority serves without it: a rebuilt one has its
 * data from them. The folder is locked, so the member that it was does not count among them.
 */
export async function prepareRebuild(
  folder: string,
  setup: IdentitySetup,
  others: readonly Address[],
  logger: Logger,
): Promise<void> {
  const known = await askOthers(others, setup.serverId);
  moveAside(folder, logger);
  Identity.create(nodeVfs, folder, setup, { generation: known.generation + 1, clusterId: known.clusterId });
}

/**
 * The same for a server of the engine primary-backup. To empty its folder is all there is to do: it comes as a new one, and
 * the view service does not take it for who it was. Throws `UNREACHABLE`, and touches nothing, unless another server is the
 * primary, by what the view service says and by its own word: that holds everything.
 */
export async function startOver(
  folder: string,
  others: readonly Address[],
  monitors: readonly Address[],
  logger: Logger,
): Promise<void> {
  const [servers, views] = await Promise.all([
    statusesOf<ServerStatus>(others),
    statusesOf<MonitorStatus>(monitors),
  ]);
  const primary = views.find(({ role }) => role === 'leader')?.primary;
  if (!servers.some(({ id, role }) => role === 'primary' && id === primary)) {
    const message =
      'no other server is the primary, so this data may be the only copy, and stays as it is: ' +
      'start the monitors and the other servers first; kvraft status says what they wait for';
    throw new KvraftError('UNREACHABLE', message);
  }
  moveAside(folder, logger);
}

/** Moves what a former life left in a data folder into a folder of its own there. */
export function moveAside(folder: string, logger: Logger): void {
  const present = CONTENT.filter((name) => existsSync(join(folder, name)));
  if (present.length === 0) return;
  // Behind all that are there: earlier ones may have been removed.
  const numbers = readdirSync(folder).map((name) => Number(/^replaced-([0-9]+)$/.exec(name)?.[1] ?? 0));
  const aside = join(folder, `replaced-${Math.max(...numbers) + 1}`);
  mkdirSync(aside, PRIVATE_DIRECTORY);
  // The identity goes last: until then the folder is still the one that it was.
  for (const name of present.toReversed()) renameSync(join(folder, name), join(aside, name));
  nodeVfs.syncDirectory(aside);
  nodeVfs.syncDirectory(folder);
  logger.warn({ aside }, 'rebuilding: the old data was moved aside, remove it when all is well');
}

async function askOthers(others: readonly Address[], serverId: number): Promise<Known> {
  let generation = 0;
  let clusterId = '';
  const [statuses, isServed] = await Promise.all([
    statusesOf<ServerStatus | MonitorStatus>(others),
    majorityServes(others),
  ]);
  for (const status of statuses) {
    clusterId ||= status.clusterId;
    for (const member of status.members) {
      if (serverOf(member) === serverId) generation = Math.max(generation, generationOf(member));
    }
  }
  if (clusterId === '') {
    const message =
      'none of the others answers that holds data, and a rebuilt one has its data from them: start them first';
    throw new KvraftError('UNREACHABLE', message);
  }
  if (!isServed) {
    const message =
      'the others do not serve: a majority must, without this one, to make a rebuilt one a member again. ' +
      'Start them first; where most of them lost their data, see docs/lost-folders.md';
    throw new KvraftError('UNREACHABLE', message);
  }
  return { clusterId, generation };
}
