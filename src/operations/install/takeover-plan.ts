/** Decides whether a bundle takes over from an earlier server, finds that server's data, and checks that the takeover can succeed. */
import { existsSync, readFileSync, realpathSync, statfsSync, statSync } from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { assert } from '../../base/assert.ts';
import type { FileOwner } from '../../base/replace-file.ts';
import { messageOf } from '../../common/errors.ts';
import { freeBlockBytes } from '../../common/free-space.ts';
import { withVariables } from '../../common/input/variables.ts';
import { serverOf } from '../../replication/raft/types.ts';
import { Identity } from '../../replication/replica/members/identity.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { serverDirectory } from '../../server/config/config.ts';
import { REDIS_VOLUME } from '../config/layout.ts';
import type { Files } from '../config/new-config.ts';
import { refused } from '../refused.ts';
import { ADOPTION_FILE, type Adoption } from './adoption-file.ts';
import { textIn, type Bundle } from './bundle.ts';
import { checkStart, configuredData, hasData } from './checks.ts';
import { unitVariables, type Installation } from './installation.ts';
import { bytesOf, isManagedAlike, isOutdated } from './installed-files.ts';
import { canRename, contentsOf, filesBelow, nearestExisting } from './move-data.ts';
import { isInContainer, isSameFile } from './processes.ts';
import { findServer, type LocalServer } from './running-servers.ts';
import { mountPoints, propertiesOf } from './system.ts';
import { setupOf } from './unit-setup.ts';

/** For what the server writes during the copy, and at its start. */
const SPARE_BYTES = 128 * 1024 * 1024;

export interface TakeoverPlan {
  readonly serverId: number;
  /** The files to install. */
  readonly files: Files;
  /** The server's directory before and after. */
  readonly from: string;
  readonly to: string;
  readonly method: 'stay' | 'rename' | 'copy';
  readonly owner: FileOwner;
  readonly parentOwner: FileOwner;
  /** The unit of the earlier server. Null if that has none, or is stopped. */
  readonly unit: string | null;
  readonly wasRunning: boolean;
}

const clusterIdOf = (directory: string): string | undefined =>
  hasData(directory) ? Identity.peek(nodeVfs, directory)?.clusterId : undefined;

/**
 * Returns null if the bundle needs no takeover. After one, the installed keys show that, and they outlast the data disk. With
 * `data`, any configuration takes over the data that its `path` names.
 */
export function adoptionDue(
  installation: Installation,
  installed: Files,
  bundle: Bundle,
  data: string | undefined,
): Adoption | null {
  const { adoption, serverId, files, isInPlace } = bundle;
  if (adoption !== undefined) {
    if (isInPlace)
      throw refused(
        `a bundle with ${ADOPTION_FILE} replaces ${installation.directory}: move it elsewhere, and pass that directory`,
      );
    return isManagedAlike(installed, files) || isOutdated(installed, bundle) ? null : adoption;
  }
  if (data === undefined) return null;
  if (serverId === null) throw refused('--data is for servers');
  const dataDirectory = configuredData(bundle) ?? '';
  const isOwn = candidatesIn(data, serverId).some((each) => isSameFile(each, dataDirectory));
  const clusterId = isOwn ? clusterIdOf(dataDirectory) : undefined;
  if (clusterId !== undefined) return { clusterId, dataDirectory, files: {} };
  // The command has already moved it.
  if (isOwn && hasData(join(unitVariables(installation)['KVRAFT_PATH'] ?? '', basename(dataDirectory))))
    return null;
  throw refused(
    `--data must be the data that the configuration names; for any other, install the bundle of kvraft adopt`,
  );
}

/** An operator can name the server's directory, a volume, or Redis's `dir`. */
const candidatesIn = (data: string, serverId: number): string[] => [
  resolve(data),
  ...['', REDIS_VOLUME].map((volume) => resolve(data, volume, `server-${serverId}`)),
];

export async function planTakeover(
  installation: Installation,
  bundle: Bundle & { readonly adoption: Adoption },
  data: string | undefined,
): Promise<TakeoverPlan> {
  const { adoption } = bundle;
  const planned = setupOf(installation, bundle.serverId, bundle.files);
  assert(planned.server !== null, 'only a server has data to take over');
  const serverId = planned.server.own.id;
  const to = serverDirectory(planned.server.config, serverId);
  const { from, running } = await findData(adoption, serverId, to, data);
  const method = isSameFile(from, to) ? 'stay' : canRename(from, to) ? 'rename' : 'copy';
  if (method !== 'stay') checkMove(from, to, method);
  const unit = running?.unit ?? null;
  if (unit !== null && unit !== `${installation.name}.service`) checkDependents(unit, installation);
  const files = {
    ...keptFiles(bundle, from),
    ...bundle.files,
    environment: withPath(installation, bundle.files, dirname(to)),
  };
  await checkStart({ ...planned, files }, running === undefined ? [] : [running.pid]);
  const [owner, parentOwner] = [ownerOfFile(from), ownerOfFile(dirname(from))];
  return { serverId, files, from, to, method, owner, parentOwner, unit, wasRunning: running !== undefined };
}

function ownerOfFile(path: string): FileOwner {
  const { uid, gid } = statSync(path);
  return { uid, gid };
}

/** The earlier unit can have assigned the path. */
const withPath = ({ state }: Installation, files: Files, path: string): string =>
  bytesOf(
    withVariables(textIn(files, 'environment'), path === `/var/lib/${state}` ? {} : { KVRAFT_PATH: path }),
  );

async function findData(
  { clusterId, dataDirectory }: Adoption,
  serverId: number,
  to: string,
  data: string | undefined,
): Promise<{ readonly from: string; readonly running: LocalServer | undefined }> {
  const isOwn = (directory: string): boolean => {
    const identity = hasData(directory) ? Identity.peek(nodeVfs, directory) : null;
    return identity?.clusterId === clusterId && serverOf(identity.member) === serverId;
  };
  const running = await findServer((server) => isOwn(server.dataDirectory));
  if (running !== undefined && isInContainer(running.pid))
    throw refused(
      `server ${serverId} runs in a container, as process ${running.pid}: stop the container, and repeat this command with --data and the directory of its volume`,
    );
  const candidates =
    data === undefined
      ? [running?.dataDirectory ?? [], dataDirectory, to].flat()
      : candidatesIn(data, serverId);
  const from = candidates.find(isOwn);
  if (from === undefined)
    throw refused(
      data === undefined
        ? `the bundle takes over server ${serverId} of the cluster ${clusterId}, which is not running here, and has no data in ${dataDirectory}: ` +
            'check the host, or name its directory with --data; if the data is lost, see docs/recovery.md'
        : `${data} does not have the data of server ${serverId} of the cluster ${clusterId}`,
    );
  if (running !== undefined && !isSameFile(running.dataDirectory, from))
    throw refused(
      `${from} is only a copy, because the server is running in ${running.dataDirectory}: omit --data`,
    );
  return { from: realpathSync(from), running };
}

function checkMove(from: string, to: string, method: TakeoverPlan['method']): void {
  if (existsSync(to) && contentsOf(to).length > 0)
    throw refused(`the server has its data in ${from}, but ${to} is not empty: first move that away`);
  const files = filesBelow(from);
  const foreign =
    files.find(({ isLink }) => isLink)?.path ?? mountPoints().find((point) => point.startsWith(`${from}/`));
  if (foreign !== undefined)
    throw refused(
      `${foreign} is a link or a mount point, which cannot be moved: stop the server, and put its contents there`,
    );
  const free = freeBlockBytes(statfsSync(nearestExisting(to)));
  const needed = files.reduce((sum, { bytes }) => sum + bytes, SPARE_BYTES);
  if (method === 'copy' && free < needed)
    throw refused(
      `the data needs ${megabytes(needed)} in ${dirname(to)}, which has ${megabytes(free)}: free some space, or mount a larger disk there`,
    );
}

const megabytes = (bytes: number): string => `${Math.round(bytes / 2 ** 20)} MiB`;

/** Such units would stop with the earlier server, and never start again. */
function checkDependents(unit: string, { name }: Installation): void {
  const properties = propertiesOf(unit);
  const dependents = ['RequiredBy', 'RequisiteOf', 'BoundBy', 'ConsistsOf'].flatMap(
    (property) => properties[property]?.match(/\S+/g) ?? [],
  );
  if (dependents.length > 0)
    throw refused(
      `${unit} will be stopped and masked, but ${dependents.join(', ')} cannot run without it: replace that dependency with Wants=${name}.service, and run systemctl daemon-reload`,
    );
}

/** A file on the volume of a container is found beside the data. The operator can also have added one to the bundle. */
function keptFiles({ adoption, files }: Bundle & { readonly adoption: Adoption }, from: string): Files {
  const read = (name: string, path: string): string => {
    const beside = resolve(from, relative(adoption.dataDirectory, path));
    try {
      return readFileSync(existsSync(beside) ? beside : path, 'latin1');
    } catch (error) {
      throw refused(
        `cannot read the server's ${path} (${messageOf(error)}): add it to the bundle as ${name}`,
      );
    }
  };
  return Object.fromEntries(
    Object.entries(adoption.files).flatMap(([name, path]) =>
      name in files ? [] : [[name, read(name, path)]],
    ),
  );
}
