/** The steps that give a machine the user, the files and the unit of an installation, and start it. */
import { chmodSync, chownSync, existsSync, lstatSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { replaceFile, type FileOwner } from '../../base/replace-file.ts';
import { parseVariables } from '../../common/input/variables.ts';
import {
  parseConfig,
  readConfig,
  type ClusterConfig,
  type ServerConfig,
} from '../../server/config/config.ts';
import { isSecure } from '../../server/members/cluster-record.ts';
import { modeOf, type Files } from '../config/new-config.ts';
import { refused } from '../refused.ts';
import { ownFilesIn, textIn } from './bundle.ts';
import { unitVariables, type Installation } from './installation.ts';
import { areListening, portsOf } from './ports.ts';
import { systemctl, type Step } from './steps.ts';
import { becomesReady, failure, logOf, outputOf, propertiesOf, run, unitPath, userNamed } from './system.ts';
import { unitText } from './units.ts';

/**
 * A secure server replaces its own keys, and the sticky bit keeps it from replacing root's files. With fs.protected_regular=2,
 * that bit also keeps root from opening the server's files with an editor, so other directories do without it.
 */
const SECURE_DIRECTORY_MODE = 0o1770;
const DIRECTORY_MODE = 0o750;
/** The files that operators edit belong to root. A server reloads the others by itself. */
const READ_AT_START = ['config.json', 'environment'];
/** Exists from before the first change until the restart, so that a repeated command still restarts. */
const RESTART_MARK = '.restart-needed';
export const START_MS_MAX = 120_000;
/** The backup has no port, and counts as started if it runs this long. */
const BACKUP_START_MS = 3_000;

/** What a unit will run with. */
export interface Setup {
  readonly installation: Installation;
  /** The files to write. The other installed ones stay. */
  readonly files: Files;
  readonly variables: Readonly<Record<string, string>>;
  /** Null for the backup. */
  readonly server: InstalledServer | null;
}

export interface InstalledServer {
  readonly config: ClusterConfig;
  readonly own: ServerConfig;
}

export const installedFiles = ({ directory }: Installation): Files =>
  existsSync(directory) ? ownFilesIn(directory) : {};

/** Throws if the server would not accept its configuration. */
export function setupOf(installation: Installation, serverId: number | null, files: Files): Setup {
  const variables = { ...unitVariables(installation), ...parseVariables(textIn(files, 'environment')) };
  if (serverId === null) return { installation, files, variables, server: null };
  const file = join(installation.directory, 'config.json');
  const context = { environment: variables };
  const config =
    'config.json' in files
      ? parseConfig(textIn(files, 'config.json'), file, context)
      : readConfig(file, context);
  const own = config.servers.find(({ id }) => id === serverId);
  if (own === undefined)
    throw refused(`${file} is newer than the bundle, and has no server ${serverId}: check the host`);
  return { installation, files, variables, server: { config, own } };
}

const markOf = ({ directory }: Installation): string => join(directory, RESTART_MARK);

/**
 * The steps that are still needed, and whether the unit must then restart. A link belongs to other software, such as one that
 * renews certificates, and stays unless `replacesLinks`.
 */
export function setupSteps(
  { installation, files, server }: Setup,
  replacesLinks = false,
): { readonly steps: readonly Step[]; readonly isStale: boolean } {
  const { name, directory } = installation;
  const installed = installedFiles(installation);
  const unit = `${name}.service`;
  const isLink = (file: string): boolean =>
    lstatSync(join(directory, file), { throwIfNoEntry: false })?.isSymbolicLink() === true;
  const changed = Object.entries({ ...files, [unit]: unitText(installation) }).filter(
    ([file, text]) => installed[file] !== text && (replacesLinks || !isLink(file)),
  );
  const needsRestart = (file: string): boolean => file === unit || READ_AT_START.includes(file);
  const properties = propertiesOf(name);
  const isDynamic = properties['DynamicUser'] === 'yes';
  const mark = markOf(installation);
  const isStale = isDynamic || existsSync(mark) || changed.some(([file]) => needsRestart(file));
  const mode = server !== null && isSecure(server.config) ? SECURE_DIRECTORY_MODE : DIRECTORY_MODE;
  const steps = [
    ...(isDynamic ? [systemctl(`stop ${name}, whose user is dynamic`, 'stop', name)] : []),
    ...(isDynamic || userNamed(name) === null
      ? [{ what: `create the user ${name}`, run: () => createUser(installation) }]
      : []),
    ...directorySteps(installation, mode),
    ...changed.map(([file, text]) => ({
      what: `write ${join(directory, file)}`,
      run() {
        if (isStale) replaceFile(mark, '', modeOf(mark));
        const owner = needsRestart(file) ? undefined : ownerOf(name);
        replaceFile(join(directory, file), Buffer.from(text, 'latin1'), modeOf(file), owner);
      },
    })),
    ...unitSteps(installation, properties),
  ];
  return { steps, isStale };
}

/** Resolves once a server listens on all of its ports, which it does only after it has opened its data. */
export async function restartUnit({ installation, server }: Setup): Promise<void> {
  const { name } = installation;
  const mark = markOf(installation);
  if (propertiesOf(name)['NeedDaemonReload'] !== 'no') run('systemctl', 'daemon-reload');
  // In a bundle's own unit, the restart ends this process.
  if (propertiesOf(name)['MainPID'] === String(process.pid)) rmSync(mark, { force: true });
  run('systemctl', 'restart', name);
  rmSync(mark, { force: true });
  const startMs = performance.now();
  const isReady = (): boolean =>
    server === null ? performance.now() > startMs + BACKUP_START_MS : areListening(portsOf(server.own));
  if (!(await becomesReady(name, isReady, START_MS_MAX)))
    throw failure(
      `${name} has not started: correct the cause, and repeat this command. Its log ends with:\n${logOf(name)}`,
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

export function ownerOf(name: string): FileOwner {
  const owner = userNamed(name);
  if (owner === null) throw failure(`the user ${name} does not exist`);
  return owner;
}

function directorySteps({ name, directory }: Installation, mode: number): Step[] {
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
  const link = unitPath(`${name}.service`);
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
