/** Runs docs/production.md from an installed package, with a network namespace for each machine. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { chmodSync, cpSync, mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, before, test } from 'node:test';
import { addressText } from '#dist/client/address.js';
import { install, pack, run } from '../../support/installed.ts';
import { Network, whyNoNamespaces } from '../../support/namespaces.ts';
import { blocks } from '../../support/pages.ts';
import { platforms, skipWithout } from '../../support/platforms.ts';
import { until } from '../../support/processes.ts';
import { programFile, whyWithout } from '../../support/programs.ts';
import { Unit } from '../../support/systemd.ts';

const PAGE = 'docs/production.md';
const [init = '', startServer = '', startBackup = '', status = '', certificates = ''] = blocks('sh', PAGE);
const [application = ''] = blocks('js', PAGE);

const skip =
  whyNoNamespaces() ||
  (spawnSync('systemd-analyze', ['--version']).status !== 0 && 'systemd is not installed') ||
  skipWithout(join(platforms, 'node_modules', 'bullmq')) ||
  whyWithout('etcdctl', 'redis-server');

let [folder, project, path] = ['', '', ''];

before(async () => {
  if (skip) return;
  folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  // The units run without privileges.
  chmodSync(folder, 0o755);
  project = await install(folder, 'installed', (await pack(folder)).whole);
  symlinkSync(join(platforms, 'node_modules', 'bullmq'), join(project, 'node_modules', 'bullmq'));
  const bin = join(project, 'node_modules', '.bin');
  cpSync(process.execPath, join(bin, 'node'));
  path = [
    bin,
    dirname(programFile('etcdctl')),
    dirname(realpathSync(programFile('redis-server'))),
    '/usr/bin',
    '/bin',
  ].join(':');
});

after(() => folder !== '' && rmSync(folder, { recursive: true }));

/** The machines, and the administrator's own. The page's addresses begin with `10.0.0.`, which `subnet` replaces. */
function createSite(subnet: string) {
  const network = new Network();
  const home = mkdtempSync(join(project, 'home-'));
  const cluster = join(home, 'kvraft-cluster');
  const units = new Map<string, Unit>();
  const address = (last: number): string => `${subnet}${last}`;
  const rootOf = (last: number): string => join(folder, `${subnet.replace(/\W/g, '')}-${last}`);
  const onOwn = (directory: string, ...command: string[]): Promise<string> =>
    run(join(home, directory), 'ip', network.on(address(1), ['env', `PATH=${path}`, ...command]));
  for (const last of [1, 10, 11, 12, 13]) network.add(address(last));
  return {
    rootOf,
    stop: (last: number, command: string) => units.get(`${last}${command}`)?.stop('SIGTERM'),
    shell: (script: string, directory = ''): Promise<string> =>
      onOwn(directory, 'sh', '-ec', script.replaceAll('10.0.0.', subnet)),
    node: (source: string): Promise<string> =>
      onOwn(
        'kvraft-cluster/clients/app',
        'node',
        '--input-type=module',
        '--eval',
        source.replaceAll('10.0.0.', subnet),
      ),
    copy(source: string, last: number, target: string): void {
      mkdirSync(join(rootOf(last), 'etc'), { recursive: true });
      cpSync(join(cluster, source), join(rootOf(last), target), { recursive: true });
    },
    /** Does what the page's systemctl command does. */
    enable(last: number, command: string): void {
      const [, unit = ''] = /^sudo systemctl enable --now (\S+)\n$/.exec(command) ?? assert.fail(command);
      const file = join(rootOf(last), unit);
      const verified = spawnSync('systemd-analyze', ['verify', file], { encoding: 'utf8' });
      assert.deepEqual([verified.status, verified.stdout + verified.stderr], [0, '']);
      units.set(
        `${last}${command}`,
        new Unit(file, rootOf(last), path, (words) => network.on(address(last), words)),
      );
    },
    logs: (): string => Array.from(units.values(), ({ log }) => log).join('\n'),
    async [Symbol.asyncDispose](): Promise<void> {
      await Promise.all(Array.from(units.values(), (unit) => unit.stop('SIGKILL')));
      network[Symbol.dispose]();
    },
  };
}

/** The indented lines below a heading in the output of a command. */
const section = (output: string, heading: string): string =>
  /^(?: {2}.*\n)+/m.exec(output.slice(output.indexOf(heading)))?.[0] ?? assert.fail(heading);

const WORKER = `
  const worker = new Worker('mail', async (job) => job.data.to, { connection });
  console.log(await new Promise((resolve) => worker.on('completed', (_, result) => resolve(result))));
  await worker.close();`;

const IMPORTS = `import { readFileSync } from 'node:fs'; import { Worker } from 'bullmq'; import { connect } from 'kvraft/client';`;

for (const [family, subnet] of [
  ['IPv4', '10.0.0.'],
  ['IPv6', 'fd00::'],
] as const)
  test(`the page gives a secure cluster with backups, over ${family}`, { skip }, async (t) => {
    await using site = createSite(subnet);
    const asAdmin = (command: string): Promise<string> =>
      site.shell(status.replace('kvraft status', command));
    const eventually = (command: string, wanted: RegExp): Promise<boolean> =>
      until(`${command} prints ${wanted}`, async () =>
        wanted.test(await asAdmin(command).catch(String)),
      ).catch(async (error: unknown) => {
        t.diagnostic(`${await asAdmin(command).catch(String)}\n${site.logs()}`);
        throw error;
      });

    const printed = await site.shell(init);
    for (const command of [startServer, startBackup, ...status.split('\n')])
      assert.ok(printed.includes(command), command);
    for (const id of [0, 1, 2]) {
      site.copy(`server-${id}`, 10 + id, 'etc/kvraft');
      site.enable(10 + id, startServer);
    }
    site.copy('clients/backup', 12, 'etc/kvraft-backup');
    site.enable(12, startBackup);
    await eventually('kvraft status && echo healthy', /^healthy$/m);

    await site.node(application);
    assert.equal(await site.node(IMPORTS + section(printed, 'BullMQ') + WORKER), 'ada@example.com\n');
    await site.node(
      `${IMPORTS}${section(printed, 'The typed client')} await db.put('greeting', 'hello'); await db.close();`,
    );
    assert.match(await asAdmin('kvraft slow-requests'), /, at server \d/);
    await site.shell('kvraft cert client reports');
    await asAdmin('kvraft get greeting --cert ../reports/client.pem --key ../reports/client.key');
    const asApp = (script: string): Promise<string> => site.shell(script, 'kvraft-cluster/clients/app');
    assert.equal(await asApp(section(printed, 'etcd clients')), 'greeting\nhello\n');
    const ping = section(printed, 'Other Redis clients');
    assert.equal(await asApp(ping), 'PONG\n');
    assert.match(await asApp(ping.replace('ping', 'flushall')), /^NOPERM User app .* 'flushall' command/);
    assert.match(await asApp(ping.replace(/REDISCLI_AUTH=".*"|--user app/g, '')), /^NOAUTH/);

    const backups = join(site.rootOf(12), 'var/lib/kvraft-backups/');
    await asAdmin('kvraft put marker saved');
    await eventually(
      `kvraft restore ${backups} --prefix marker --into restored; kvraft get restored`,
      /^saved$/m,
    );

    const steps = await site.shell(certificates);
    await site.stop(11, startServer);
    site.copy('server-1/server.pem', 11, 'etc/kvraft/server.pem');
    site.enable(11, startServer);
    await eventually('kvraft status && echo healthy', /^healthy$/m);
    await site.shell(section(steps, 'Add the server'));
    site.copy('server-3', 13, 'etc/kvraft');
    site.enable(13, startServer);
    await eventually('kvraft member list --json', /(?:"votes":true.*){4}/);
    await eventually(
      `KVRAFT_SERVERS=${addressText({ host: `${subnet}13`, port: 8_000 })} kvraft get marker`,
      /^saved$/m,
    );
  });
