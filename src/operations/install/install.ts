/** `kvraft install`. It compares the machine with what the bundle needs, so it can be repeated, also after an interruption. */
import {
  chmodSync,
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
} from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { silentLogger } from '../../base/logger.ts';
import { replaceFile, type FileOwner } from '../../base/replace-file.ts';
import { invalid, isSystemError, KvraftError, messageOf } from '../../common/errors.ts';
import { withVariables } from '../../common/input/variables.ts';
import { parseConfig, readConfig, serverDirectory, type ClusterConfig } from '../../server/config/config.ts';
import { isSecure, withCurrentMembers } from '../../server/members/cluster-record.ts';
import { moveAside } from '../../server/members/rebuild.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import type { Reporter } from '../../common/reporter.ts';
import { poll } from '../../base/retry.ts';
import { modeOf, type Files } from '../config/new-config.ts';
import { refused } from '../refused.ts';
import { reachesQuorum, serverPort } from '../admin/peer-port.ts';
import { ownFilesIn, textIn, type Bundle } from './bundle.ts';
import {
  BACKUP_UNIT,
  installationOf,
  SERVER_UNIT,
  unitVariables,
  variablesToKeep,
  type Installation,
} from './installation.ts';
import { isOfOtherCluster, isOutdated, mergeFiles } from './installed-files.ts';
import {
  asUser,
  failure,
  isMountPoint,
  isOwnHost,
  outputOf,
  propertiesOf,
  run,
  userNamed,
} from './system.ts';
import { unitText } from './units.ts';

/** The server can replace its own files, but the sticky bit keeps it from replacing those that systemd reads as root. */
const SERVER_DIRECTORY_MODE = 0o1770;
const BACKUP_DIRECTORY_MODE = 0o750;
/** A server reloads the others by itself. */
const READ_AT_START = ['config.json', 'environment'];
/** Exists from before the first change until the restart, so that a repeated command still restarts. */
const RESTART_MARK = '.restart-needed';
const START_MS_MAX = 120_000;
/** The backup has no port, and counts as started if it runs this long. */
const BACKUP_START_MS = 3_000;
const POLL_MS = 200;

export interface InstallOptions {
  readonly dryRun?: true;
  readonly rebuild?: true;
}

interface Step {
  /** An imperative phrase. */
  readonly what: string;
  readonly run: () => void | Promise<void>;
}

/** The directories of what is installed on this machine. */
export function installedBundles({ rebuild }: InstallOptions): string[] {
  const names = rebuild ? [SERVER_UNIT] : [SERVER_UNIT, BACKUP_UNIT];
  const directories = names
    .map((name) => installationOf(name).directory)
    .filter((directory) => existsSync(directory));
  if (directories.length > 0) return directories;
  throw invalid('nothing is installed on this machine: pass the directory of a server or of the backup');
}

export async function install(bundle: Bundle, options: InstallOptions, reporter: Reporter): Promise<void> {
  const installation = installationOf(bundle.name);
  const { name, directory } = installation;
  if (process.getuid?.() !== 0 && !options.dryRun) throw refused('this command needs root: run it with sudo');
  if (!existsSync('/run/systemd/system'))
    throw refused('this machine does not run systemd; for containers, see docs/deploying.md');
  const installed = existsSync(directory) ? ownFilesIn(directory) : {};
  checkData(installation, installed, bundle, options);
  if (!bundle.isInPlace) await checkHost(bundle, reporter);
  const { files: merged, removed, notes } = mergeFiles(installed, bundle);
  const files = withKeptVariables(installation, installed, merged);
  for (const note of notes) reporter.info(`${directory}: ${note}`);
  const unit = { [`${name}.service`]: unitText(installation) };
  const changed = Object.entries({ ...files, ...unit }).filter(
    // A link belongs to other software, such as one that renews certificates.
    ([file, text]) =>
      installed[file] !== text &&
      lstatSync(join(directory, file), { throwIfNoEntry: false })?.isSymbolicLink() !== true,
  );
  const properties = propertiesOf(name);
  const isDynamic = properties['DynamicUser'] === 'yes';
  const mark = join(directory, RESTART_MARK);
  const isStale = existsSync(mark) || changed.some(([file]) => file in unit || READ_AT_START.includes(file));
  const restarts = isStale || isDynamic || options.rebuild === true || properties['SubState'] !== 'running';
  const steps: Step[] = [
    ...(isDynamic ? [systemctl(`stop ${name}, whose user is dynamic`, 'stop', name)] : []),
    ...(isDynamic || userNamed(name) === null
      ? [{ what: `create the user ${name}`, run: () => createUser(installation) }]
      : []),
    ...directorySteps(installation, bundle),
    ...changed.map(([file, text]) => ({
      what: `write ${join(directory, file)}`,
      run() {
        if (isStale) replaceFile(mark, '', modeOf(mark));
        const owner = file in unit || file === 'environment' ? undefined : ownerOf(name);
        replaceFile(join(directory, file), Buffer.from(text, 'latin1'), modeOf(file), owner);
      },
    })),
    ...removed.map((file) => ({
      what: `remove ${join(directory, file)}`,
      run: () => rmSync(join(directory, file)),
    })),
    ...unitSteps(installation, properties),
    ...(options.rebuild && bundle.serverId !== null ? [rebuildStep(installation, bundle.serverId)] : []),
    ...(restarts ? [startStep(installation, bundle.serverId, mark)] : []),
  ];
  for (const step of steps) {
    reporter.info(options.dryRun ? `would ${step.what}` : step.what);
    try {
      if (!options.dryRun) await step.run();
    } catch (error) {
      if (!isSystemError(error)) throw error;
      throw failure(`cannot ${step.what} (${messageOf(error)}): correct the cause, and repeat this command`);
    }
  }
  if (steps.length === 0) reporter.info(`${name} is up to date and running`);
  else if (!options.dryRun) reporter.info(`${name} is running; journalctl --unit ${name} shows its log`);
}

const systemctl = (what: string, ...args: string[]): Step => ({ what, run: () => run('systemctl', ...args) });

function withKeptVariables(installation: Installation, installed: Files, files: Files): Files {
  // The unit that `install` has written has no settings of its own, and the configuration may be what it is about to repair.
  if (installed[`${installation.name}.service`] === unitText(installation)) return files;
  const kept = variablesToKeep(installation);
  if (Object.keys(kept).length === 0) return files;
  const text = withVariables(textIn({ ...installed, ...files }, 'environment'), kept);
  return { ...files, environment: Buffer.from(text).toString('latin1') };
}

/** Refuses to put the files of one server on the data of another. */
function checkData(
  installation: Installation,
  installed: Files,
  bundle: Bundle,
  { rebuild }: InstallOptions,
): void {
  const { name, directory, state } = installation;
  if (isMountPoint(`/var/lib/private/${state}`))
    throw refused(
      `a disk is mounted at /var/lib/private/${state}: stop the unit, remove the link /var/lib/${state}, and mount the disk there instead`,
    );
  const isForeign = isOfOtherCluster(installed, bundle.files);
  if (isForeign && isOutdated(installed, bundle))
    throw refused(
      `the bundle is older than ${directory} and has another CA, so it is outdated or of another cluster: check the host and the bundle`,
    );
  if (bundle.serverId === null) {
    if (rebuild) throw refused('--rebuild is for servers');
    if (isForeign)
      throw refused(
        `the bundle has another CA than the installed backup: check the host; to replace that backup, first delete ${directory}/ca.pem`,
      );
    return;
  }
  if (rebuild && !isSecure(parseConfig(textIn(bundle.files, 'config.json'), 'config.json')))
    throw refused('--rebuild needs a server from kvraft init --secure: run kvraft server --rebuild instead');
  const { KVRAFT_PATH: path = '' } = unitVariables(installation);
  const servers = (existsSync(path) ? readdirSync(path) : []).filter((each) =>
    existsSync(join(path, each, 'identity.json')),
  );
  const other = servers.find((each) => /^server-\d+$/.test(each) && each !== `server-${bundle.serverId}`);
  if (other !== undefined)
    throw refused(
      `the bundle is for server ${bundle.serverId}, but this machine has the data of ${other.replace('-', ' ')}: check the host, or first move ${join(path, other)} away`,
    );
  if (servers.length > 0 && isForeign)
    throw refused(
      `the bundle has another CA than the server that has its data in ${path}: check the host; to use it for another cluster, first stop ${name} and empty ${path}`,
    );
}

/** Behind NAT, a server's address is not one of its machine, so that alone is no error. */
async function checkHost({ serverId, files }: Bundle, reporter: Reporter): Promise<void> {
  if (serverId === null) return;
  const { servers } = parseConfig(textIn(files, 'config.json'), 'config.json');
  const areHere = await Promise.all(servers.map(({ hostname }) => isOwnHost(hostname)));
  const here = servers.filter((_, at) => areHere[at]);
  const { hostname } = servers.find(({ id }) => id === serverId) ?? {};
  if (here.some(({ id }) => id === serverId)) return;
  const mismatch = `the bundle is for server ${serverId} at ${hostname}`;
  if (here[0] !== undefined)
    throw refused(`${mismatch}, but this machine is ${here[0].hostname}, of server ${here[0].id}`);
  reporter.info(
    `${mismatch}, which is not an address of this machine: check the host, unless it is behind NAT`,
  );
}

function createUser({ name, state }: Installation): void {
  if (userNamed(name) !== null) return;
  const group = outputOf('getent', 'group', name) === null ? ['--user-group'] : ['--gid', name];
  run(
    'useradd',
    '--system',
    ...group,
    '--no-create-home',
    '--home-dir',
    `/var/lib/${state}`,
    '--shell',
    '/usr/sbin/nologin',
    name,
  );
}

function ownerOf(name: string): FileOwner {
  const owner = userNamed(name);
  if (owner === null) throw failure(`the user ${name} does not exist`);
  return owner;
}

function directorySteps({ name, directory }: Installation, { serverId }: Bundle): Step[] {
  const mode = serverId === null ? BACKUP_DIRECTORY_MODE : SERVER_DIRECTORY_MODE;
  const stats = lstatSync(directory, { throwIfNoEntry: false });
  if (stats?.uid === 0 && stats.gid === userNamed(name)?.gid && (stats.mode & 0o7777) === mode) return [];
  const prepare = (): void => {
    mkdirSync(directory, { recursive: true, mode });
    // A copied bundle can belong to the user who copied it.
    for (const file of [`${name}.service`, 'environment'])
      if (existsSync(join(directory, file))) chownSync(join(directory, file), 0, 0);
    chownSync(directory, 0, ownerOf(name).gid);
    chmodSync(directory, mode);
  };
  return [{ what: `give the group ${name} access to ${directory}`, run: prepare }];
}

function unitSteps({ name, unitFile }: Installation, properties: Readonly<Record<string, string>>): Step[] {
  const link = `/etc/systemd/system/${name}.service`;
  const stats = lstatSync(link, { throwIfNoEntry: false });
  const isLinked = stats?.isSymbolicLink() === true && outputOf('readlink', link) === unitFile;
  if (isLinked && properties['UnitFileState'] === 'enabled') return [];
  const enable = (): void => {
    // This removes the links to an earlier unit, and fails if there is none.
    outputOf('systemctl', 'disable', name);
    if (stats?.isFile() === true) renameSync(link, `${link}.old`);
    run('systemctl', 'enable', '--force', unitFile);
  };
  return [
    {
      what: `enable ${unitFile}${stats?.isFile() === true ? `, and rename the earlier unit to ${link}.old` : ''}`,
      run: enable,
    },
  ];
}

const installedConfig = (installation: Installation, serverId: number): ClusterConfig =>
  withCurrentMembers(
    readConfig(`${installation.directory}/config.json`, { environment: unitVariables(installation) }),
    serverId,
  );

/** An empty server of a secure cluster joins by itself. */
const rebuildStep = (installation: Installation, serverId: number): Step => ({
  what: 'stop the server, and move its data aside if the others have a quorum',
  async run() {
    const config = installedConfig(installation, serverId);
    const keys = await openClusterKeys(config);
    const others = config.servers.flatMap((server) =>
      server.id === serverId ? [] : serverPort(server, keys),
    );
    run('systemctl', 'stop', installation.name);
    if (!(await reachesQuorum(others))) {
      run('systemctl', 'start', installation.name);
      const message =
        'the data was kept, because the other servers have no quorum without this one: start them, or see docs/recovery.md#a-majority-is-lost';
      throw new KvraftError('UNREACHABLE', message);
    }
    const directory = serverDirectory(config, serverId);
    asUser(ownerOf(installation.name), () => moveAside(directory, silentLogger));
    if (existsSync(join(directory, 'identity.json')))
      throw failure(`the user ${installation.name} cannot reach ${directory}: run kvraft install first`);
  },
});

const startStep = (installation: Installation, serverId: number | null, mark: string): Step => ({
  what: `start ${installation.name}`,
  async run() {
    const { name } = installation;
    run('systemctl', 'daemon-reload');
    // In a bundle's own unit, the restart ends this process.
    if (propertiesOf(name)['MainPID'] === String(process.pid)) rmSync(mark, { force: true });
    run('systemctl', 'restart', name);
    rmSync(mark, { force: true });
    const startMs = performance.now();
    const hasStarted =
      serverId === null
        ? () => Promise.resolve(performance.now() > startMs + BACKUP_START_MS)
        : listensAt(installedConfig(installation, serverId), serverId);
    const check = async (): Promise<'started' | 'stopped' | false> => {
      const isStarted = await hasStarted();
      return propertiesOf(name)['SubState'] === 'running' ? isStarted && 'started' : 'stopped';
    };
    if ((await poll(check, { delayMs: POLL_MS, timeoutMs: START_MS_MAX })) === 'started') return;
    const log = outputOf('journalctl', '--unit', name, '--lines=5', '--output=cat', '--no-pager') ?? '';
    throw failure(
      `${name} is installed, but has not started; correct the cause, and repeat this command. Its log ends with:\n${log}`,
    );
  },
});

/** The server opens its client port only after it has opened its data. */
function listensAt({ servers }: ClusterConfig, serverId: number): () => Promise<boolean> {
  const { bind = null, clientPort: port = 0 } = servers.find(({ id }) => id === serverId) ?? {};
  return () =>
    new Promise((resolve) => {
      const socket = connect({ host: bind ?? 'localhost', port });
      socket.once('connect', () => resolve(true)).once('error', () => resolve(false));
      socket.once('connect', () => socket.destroy());
    });
}
