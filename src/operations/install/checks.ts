/** What `kvraft install` checks before its first change. */
import { existsSync, readdirSync } from 'node:fs';
import { dirname, isAbsolute, join, normalize, relative } from 'node:path';
import { shellWord } from '../../base/shell-word.ts';
import { isMoved } from '../../server/members/moved-data.ts';
import { isOwnHost } from '../../base/own-host.ts';
import type { Reporter } from '../../common/reporter.ts';
import { parseConfig, serverDirectory } from '../../server/config/config.ts';
import { DEFAULT_PATH } from '../../server/config/settings.ts';
import type { Files } from '../config/new-config.ts';
import { refused } from '../refused.ts';
import { textIn, type Bundle } from './bundle.ts';
import { unitVariables, type Installation } from './installation.ts';
import { hasOtherCa, hasOtherSecret, isOutdated } from './installed-files.ts';
import { checkPorts } from './ports.ts';
import { isSameFile } from './processes.ts';
import { mountPoints, propertiesOf, userNamed } from './system.ts';
import { checkProgram, hiddenPart } from './unit-program.ts';
import type { Setup } from './unit-setup.ts';

export const hasData = (directory: string): boolean =>
  existsSync(join(directory, 'identity.json')) && !isMoved(directory);

/** The names of the servers' directories that have data in the installed place. */
function serversAt(installation: Installation): { readonly path: string; readonly servers: string[] } {
  const { KVRAFT_PATH: path = '' } = unitVariables(installation);
  return {
    path,
    servers: (existsSync(path) ? readdirSync(path) : []).filter((each) => hasData(join(path, each))),
  };
}

/** Refuses to put the files of one server on the data of another. */
export function checkDisk(installation: Installation, { serverId }: Bundle): void {
  const { state } = installation;
  if (mountPoints().includes(`/var/lib/private/${state}`))
    throw refused(
      `a disk is mounted at /var/lib/private/${state}: stop the unit, remove the link /var/lib/${state}, and mount the disk there instead`,
    );
  if (serverId === null) return;
  const { path, servers } = serversAt(installation);
  const other = servers.find((each) => /^server-\d+$/.test(each) && each !== `server-${serverId}`);
  if (other !== undefined)
    throw refused(
      `the bundle is for server ${serverId}, but this machine has the data of ${other.replace('-', ' ')}: check the host, or first move ${join(path, other)} away`,
    );
}

/** Refuses the keys of another cluster. */
export function checkCluster(installation: Installation, installed: Files, bundle: Bundle): void {
  const { name, directory } = installation;
  const isForeign = hasOtherCa(installed, bundle.files);
  if (isForeign && isOutdated(installed, bundle))
    throw refused(
      `the bundle is older than ${directory} and has another CA, so it is outdated or of another cluster: check the host and the bundle`,
    );
  if (isForeign && bundle.serverId === null)
    throw refused(
      `the bundle has another CA than the installed backup: check the host; to replace that backup, first delete ${directory}/ca.pem`,
    );
  if (bundle.serverId === null || bundle.isInPlace) return;
  const { path, servers } = serversAt(installation);
  if (isForeign && servers.length > 0)
    throw refused(
      `the bundle has another CA than the server that has its data in ${path}: check the host; to use it for another cluster, first stop ${name} and empty ${path}`,
    );
  if (hasOtherSecret(installed, bundle.files))
    throw refused(
      `the bundle has another secret than the server in ${directory}: check the host. To secure that server, use kvraft adopt. To rotate its secret, list the old one too. ` +
        `To use the machine for another cluster, first stop ${name}, move ${directory} away, and empty ${path}`,
    );
}

const configOf = ({ files, directory }: Bundle) =>
  parseConfig(textIn(files, 'config.json'), join(directory ?? '/', 'config.json'));

/** The server's directory by the `path` of the bundle's configuration, which the unit overrides. Null if an archive hides it. */
export function configuredData(bundle: Bundle, config = configOf(bundle)): string | null {
  const { directory, serverId } = bundle;
  const isKnown = directory !== undefined || isAbsolute(config.explicit.path ?? DEFAULT_PATH);
  return isKnown && serverId !== null ? serverDirectory(config, serverId) : null;
}

/** Refuses to start a server without the data that its own configuration names. */
export function checkConfiguredData(bundle: Bundle, { server }: Setup, reporter: Reporter): void {
  if (server === null) return;
  const target = serverDirectory(server.config, server.own.id);
  const config = configOf(bundle);
  const data = configuredData(bundle, config);
  if (hasData(target) || data === target || (data !== null && isSameFile(data, target))) return;
  if (data !== null && hasData(data))
    throw refused(
      `the configuration has its data in ${data}, but the unit would start empty in ${target}: to move the data there, add --data ${shellWord(data)}; ` +
        'to start without it, first move it away',
    );
  const { path = DEFAULT_PATH } = config.explicit;
  if (normalize(path) === normalize(DEFAULT_PATH)) return;
  if (data === null)
    throw refused(
      `the configuration has its data in ${path}, which an archive cannot refer to: pass its directory on this machine, or remove the setting path`,
    );
  reporter.info(`the data will be in ${dirname(target)}, because the unit overrides the setting path`);
}

/** Checks that the unit will be able to start, once the processes in `replaced` and its own have stopped. */
export async function checkStart(
  { installation: { name, directory }, files, variables, server }: Setup,
  replaced: readonly number[] = [],
): Promise<void> {
  checkProgram(userNamed(name), variables);
  if (server === null) return;
  const { tls, secret, initialUsersFile, path, audit } = server.config;
  const needed = [tls?.cert, tls?.key, tls?.ca, secret?.file, initialUsersFile].flatMap((file) => file ?? []);
  const missing = needed.find((file) => !(relative(directory, file) in files) && !existsSync(file));
  if (missing !== undefined)
    throw refused(
      `the configuration needs ${missing}: put that file beside config.json, and name it without a directory`,
    );
  const [hidden] = [...needed, path, ...(audit === null ? [] : [audit.file])].flatMap(
    (each) => hiddenPart(each) ?? [],
  );
  if (hidden !== undefined)
    throw refused(
      `the configuration needs ${hidden}, but units cannot see home and temporary directories: move it`,
    );
  const mainPid = Number(propertiesOf(name)['MainPID']);
  await checkPorts(server.own, mainPid > 0 ? [mainPid, ...replaced] : replaced);
}

/** Behind NAT, a server's address is not one of its machine, so that alone is no error. */
export async function checkHost({ serverId, files }: Bundle, reporter: Reporter): Promise<void> {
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
