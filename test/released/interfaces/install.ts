import { startDebianRedis, whyNoDebianRedis } from '../../support/site/debian-redis.ts';
import { Site, whyNoSite, type Machine } from '../../support/site/site.ts';
import { fieldsOf, setOf, type Answering, type Interface } from './interface.ts';

const HOST = '10.0.0.10';

const onServer = (script: string): string => `ssh ${HOST} '${script}'`;
/** Discards output that is for people. */
const quiet = (script: string): string => `${script} >/dev/null`;
const installBundle = (bundle: string, ...options: string[]): string =>
  quiet(`tar -cC kvraft-cluster/${bundle} . | ${onServer(['kvraft install -', ...options].join(' '))}`);

const describe = (unit: string, ...directories: string[]): string[] => [
  onServer(`systemctl show ${unit} --property ActiveState,UnitFileState,User,Group`),
  onServer(`find /etc/${unit} -printf "%p %u:%g %m\\n" | sort`),
  onServer(`stat --dereference --format "%n %U:%G %a" ${directories.join(' ')}`),
];

const PROCESS = 'systemctl show kvraft --property MainPID';

/** Shell scripts for the administrator's machine. */
const scripts: readonly string[] = [
  quiet(`kvraft init --secure ${HOST}`),
  quiet(onServer('kvraft install')),
  installBundle('server-0', '--dry-run'),
  onServer('test -e /etc/kvraft'),
  installBundle('server-0'),
  ...describe('kvraft', '/var/lib/kvraft', '/var/log/kvraft'),
  quiet('kvraft context add production kvraft-cluster'),
  quiet('kvraft put greeting hello'),
  // A repeated installation does not restart the server.
  onServer(`${PROCESS} >/tmp/process`),
  installBundle('server-0'),
  onServer(`${PROCESS} | cmp - /tmp/process`),
  // It keeps the variables that were edited on the machine.
  onServer('echo KVRAFT_KEY_BYTES_MAX=300 >>/etc/kvraft/environment'),
  installBundle('server-0'),
  quiet(onServer('kvraft install')),
  onServer('grep ^KVRAFT_ /etc/kvraft/environment'),
  'kvraft get greeting',
  installBundle('clients/backup'),
  ...describe('kvraft-backup', '/var/lib/kvraft-backups'),
];

const LEGACY_CLIENT = onServer('REDISCLI_AUTH=secret redis-cli -e get job 2>/dev/null');

const adoptionScripts: readonly string[] = [
  quiet(onServer('REDISCLI_AUTH=secret redis-cli set job waiting')),
  onServer('kvraft install --redis --dry-run --json'),
  onServer('ls /etc/systemd/system/redis-server.service.d'),
  quiet(onServer('kvraft install --redis')),
  onServer('ls /etc/systemd/system/redis-server.service.d'),
  LEGACY_CLIENT,
  `kvraft adopt ${HOST} --dry-run --json`,
  `kvraft adopt ${HOST} --json`,
  'find kvraft-cluster -printf "%p %m\\n" | sort',
  installBundle('server-0'),
  onServer('systemctl is-active redis-server kvraft'),
  quiet('kvraft status --wait 1m'),
  'kvraft get job --db 0',
  'kvraft settings get legacyClients',
  LEGACY_CLIENT,
  'kvraft adopt --finish --force --json',
  'kvraft settings get legacyClients',
  LEGACY_CLIENT,
];

/** Runs scripts beside a machine in a container with its own systemd. Of JSON, only the names of the fields are compared. */
async function openSite(
  build: string,
  prepare?: (machine: Machine) => Promise<void>,
): Promise<Answering<string>> {
  const site = new Site('10.0.0.1', { builds: [build] });
  const close = (): Promise<void> => site[Symbol.asyncDispose]();
  site.installPackage(build);
  try {
    const machine = await site.boot(HOST, { build, hasDisk: false });
    await prepare?.(machine);
  } catch (error) {
    await close();
    throw error;
  }
  return {
    async answer(script) {
      const { code, stdout } = await site.try(script);
      if (stdout.startsWith('{')) return { code, output: fieldsOf(JSON.parse(stdout)) };
      return { code, lines: setOf(stdout.match(/.+/g) ?? []) };
    },
    close,
  };
}

/** The users, files and units that `kvraft install` creates. */
export const install: Interface<string> = {
  name: 'install',
  users: 'scripts that install servers, and the tools that manage their files and units',
  whyUnavailable: whyNoSite,
  requests: () => scripts,
  open: ({ build }) => openSite(build),
};

/** The way from Debian's Redis to a managed server, with `kvraft install --redis` and `kvraft adopt`. */
export const adoption: Interface<string> = {
  name: 'adoption',
  users: 'scripts that replace a Redis and adopt its server',
  whyUnavailable: () => whyNoSite() || whyNoDebianRedis(),
  requests: () => adoptionScripts,
  open: ({ build }) => openSite(build, (machine) => startDebianRedis(machine, 'secret')),
};
