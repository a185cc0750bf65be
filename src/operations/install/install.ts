/** `kvraft install`. It compares the machine with what the bundle needs, so it can be repeated, also after an interruption. */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { silentLogger } from '../../base/logger.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { withVariables } from '../../common/input/variables.ts';
import { parseConfig, serverDirectory } from '../../server/config/config.ts';
import { isSecure, withCurrentMembers } from '../../server/members/cluster-record.ts';
import { moveAside } from '../../server/members/rebuild.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import type { Reporter } from '../../common/reporter.ts';
import type { Files } from '../config/new-config.ts';
import { refused } from '../refused.ts';
import { reachesQuorum, serverPort } from '../admin/peer-port.ts';
import { textIn, type Bundle } from './bundle.ts';
import { checkCluster, checkConfiguredData, checkDisk, checkHost, checkStart } from './checks.ts';
import {
  BACKUP_UNIT,
  installationOf,
  SERVER_UNIT,
  variablesToKeep,
  type Installation,
} from './installation.ts';
import { bytesOf, mergeFiles, takeoverFiles } from './installed-files.ts';
import { claimUnit, runSteps, type Step, type StepOptions } from './steps.ts';
import { asUser, failure, propertiesOf, run } from './system.ts';
import { resumeTakeover, takeOver } from './takeover.ts';
import { adoptionDue, planTakeover } from './takeover-plan.ts';
import {
  installedFiles,
  ownerOf,
  restartUnit,
  setupOf,
  setupSteps,
  type InstalledServer,
} from './unit-setup.ts';
import { unitText } from './units.ts';

export interface InstallOptions extends StepOptions {
  readonly rebuild?: true;
  /** Where the server has its data now. */
  readonly data?: string;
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
  const { name } = installation;
  await claimUnit(name, options);
  const hasResumed = await resumeTakeover(installation, options, reporter);
  // A dry run cannot show what follows a takeover that it has not finished.
  if (hasResumed && options.dryRun) return;
  const hasChanged = await apply(installation, bundle, options, reporter);
  if (!hasChanged && !hasResumed) reporter.info(`${name} is up to date and running`);
  else if (!options.dryRun) reporter.info(`${name} is running; journalctl --unit ${name} shows its log`);
}

/** Returns false if there is nothing to do. */
async function apply(
  installation: Installation,
  bundle: Bundle,
  options: InstallOptions,
  reporter: Reporter,
): Promise<boolean> {
  const { name, directory } = installation;
  const installed = installedFiles(installation);
  const adoption = adoptionDue(installation, installed, bundle, options.data);
  if (adoption === null) checkCluster(installation, installed, bundle);
  if (options.rebuild) checkRebuild(bundle, adoption !== null);
  checkDisk(installation, bundle);
  if (!bundle.isInPlace) await checkHost(bundle, reporter);
  if (adoption !== null) {
    const files = withKeptVariables(installation, installed, takeoverFiles(installed, bundle));
    const plan = await planTakeover(installation, { ...bundle, files, adoption }, options.data);
    await takeOver(installation, plan, options, reporter);
    return true;
  }
  const { files, removed, notes } = mergeFiles(installed, bundle);
  const setup = setupOf(installation, bundle.serverId, withKeptVariables(installation, installed, files));
  const { server } = setup;
  checkConfiguredData(bundle, setup, reporter);
  const { steps, isStale } = setupSteps(setup);
  const restarts = isStale || options.rebuild === true || propertiesOf(name)['SubState'] !== 'running';
  if (restarts) await checkStart(setup);
  for (const note of notes) reporter.info(`${directory}: ${note}`);
  const all: Step[] = [
    ...removed.map((file) => ({
      what: `remove ${join(directory, file)}`,
      run: () => rmSync(join(directory, file)),
    })),
    ...steps,
    ...(options.rebuild && server !== null ? [rebuildStep(installation, server)] : []),
    ...(restarts ? [{ what: `start ${name}`, run: () => restartUnit(setup) }] : []),
  ];
  await runSteps(all, options, reporter);
  return all.length > 0;
}

function withKeptVariables(installation: Installation, installed: Files, files: Files): Files {
  // The unit that `install` has written has no settings of its own, and the configuration may be what it is about to repair.
  if (installed[`${installation.name}.service`] === unitText(installation)) return files;
  const kept = variablesToKeep(installation);
  if (Object.keys(kept).length === 0) return files;
  const text = withVariables(textIn({ ...installed, ...files }, 'environment'), kept);
  return { ...files, environment: bytesOf(text) };
}

function checkRebuild({ serverId, files }: Bundle, isTakeover: boolean): void {
  if (serverId === null) throw refused('--rebuild is for servers');
  if (isTakeover) throw refused('this server is not installed yet: install it without --rebuild first');
  if (!isSecure(parseConfig(textIn(files, 'config.json'), 'config.json')))
    throw refused('--rebuild needs a server from kvraft init --secure: run kvraft server --rebuild instead');
}

/** An empty server of a secure cluster joins by itself. */
const rebuildStep = (
  installation: Installation,
  { config: configured, own: { id: serverId } }: InstalledServer,
): Step => ({
  what: 'stop the server, and move its data aside if the others have a quorum',
  async run() {
    const config = withCurrentMembers(configured, serverId);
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
