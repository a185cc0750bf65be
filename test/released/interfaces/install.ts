import { Site, whyNoSite } from '../../support/site/site.ts';
import { setOf, type Interface } from './interface.ts';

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

/** The users, files and units that `kvraft install` creates, on a machine in a container with its own systemd. */
export const install: Interface<string> = {
  name: 'install',
  users: 'scripts that install servers, and the tools that manage their files and units',
  whyUnavailable: whyNoSite,
  requests: () => scripts,
  async open({ build }) {
    const site = new Site('10.0.0.1', { builds: [build] });
    const close = (): Promise<void> => site[Symbol.asyncDispose]();
    site.installPackage(build);
    await site.boot(HOST, { build, hasDisk: false }).catch(async (error: unknown) => {
      await close();
      throw error;
    });
    return {
      async answer(script) {
        const { code, stdout } = await site.try(script);
        return { code, lines: setOf(stdout.match(/.+/g) ?? []) };
      },
      close,
    };
  },
};
