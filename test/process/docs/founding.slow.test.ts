/** Old or foreign files must not override a cluster, even under the units of release 4, which can write only to the data disk. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { RELEASE_4, releasedBuild, whyNotBuildable } from '../../support/released.ts';
import { root } from '../../support/root.ts';
import { printedSteps } from '../../support/site/manual.ts';
import { Site, whyNoSite } from '../../support/site/site.ts';

const skip = whyNoSite() || whyNotBuildable(RELEASE_4);

/** Runs this build under the files and units that release 4 writes. */
async function start(site: Site, hosts: readonly string[], later: readonly string[] = []): Promise<void> {
  await Promise.all([...hosts, ...later].map((host) => site.boot(host, { hasDisk: false })));
  site.installPackage(await releasedBuild(RELEASE_4));
  await site.run(`kvraft init --secure ${hosts.join(' ')}`);
  site.installPackage(root);
  await Promise.all(hosts.map((host, id) => site.enable(`server-${id}`, host)));
  await site.run('kvraft context add only kvraft-cluster; kvraft status --wait 2m');
}

const onAll = (site: Site, hosts: readonly string[], script: string): Promise<unknown> =>
  Promise.all(hosts.map((host) => site.machine(host).run(script)));

const LOSE_DISK = 'systemctl stop kvraft; rm -r /var/lib/kvraft/*';

test('empty servers join a survivor that their files do not list', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const [old, survivor] = [['10.0.0.10', '10.0.0.11'], '10.0.0.12'];
  await start(site, old, [survivor]);
  await site.run('kvraft redis SET lock first NX');
  for (const step of printedSteps(await site.run(`kvraft member add 2 ${survivor}`))) await site.run(step);
  await site.eventually('kvraft member list', /server 2 votes/);
  await onAll(site, old, LOSE_DISK);
  // The servers return before the operator has noticed anything.
  await onAll(site, old, 'systemctl start kvraft');
  for (const host of old)
    await site.eventually(`ssh ${host} journalctl --unit kvraft`, /has found its cluster/);
  await site.run(`ssh ${survivor} kvraft recover --yes`);
  await site.eventually('kvraft member list --json', /(?:"votes":true.*){3}/);
  for (const host of old)
    assert.match(await site.run(`kvraft redis GET lock --context only --servers ${host}:8000`), /first/);
  for (const log of await Promise.all(old.map((host) => site.machine(host).run('journalctl --unit kvraft'))))
    assert.ok((log.match(/created the initial users/g) ?? []).length <= 1, log);
});

test(
  'a restore into a cluster from the same files brings back the users of the backup',
  { skip },
  async () => {
    await using site = new Site('10.0.0.1');
    const hosts = ['10.0.0.10'];
    await start(site, hosts);
    const revoked = readFileSync(join(site.home, 'kvraft-cluster/clients/app/token'), 'utf8');
    const current = (await site.run('kvraft token create app')).trim();
    await site.run(
      `kvraft token remove ${revoked.split('_')[1]}; kvraft app add mail --db 1; kvraft put job 1; kvraft backup saved.kvb`,
    );
    await onAll(site, hosts, `${LOSE_DISK}; systemctl start kvraft`);
    await site.run('kvraft status --wait 2m');
    assert.match(await site.run('kvraft restore saved.kvb --dry-run'), /would restore 4 users/);
    await site.run('kvraft restore saved.kvb');
    assert.equal(await site.run(`KVRAFT_TOKEN=${current} kvraft get job`), '1');
    assert.equal((await site.try(`KVRAFT_TOKEN=${revoked} kvraft get job`)).code, 2);
    assert.match(await site.run('kvraft user list'), /mail/);
    const rotation = await site.try('kvraft secret rotate');
    assert.match(rotation.stdout, /cannot write its files.*sudo kvraft install/);
  },
);

test('servers that have all lost their data admit only the newest recorded token', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const hosts = ['10.0.0.10', '10.0.0.11', '10.0.0.12'];
  await Promise.all(hosts.map((host) => site.boot(host)));
  for (const step of printedSteps(await site.run(`kvraft init --secure ${hosts.join(' ')}`)))
    if (!step.includes('<host>')) await site.run(step);
  const revoked = readFileSync(join(site.home, 'kvraft-cluster/clients/admin/token'), 'utf8');
  await site.run('cp -a kvraft-cluster outdated');
  await site.run('ssh 10.0.0.10 kvraft token recover > kvraft-cluster/clients/admin/token');
  const restore = await site.try('kvraft init --secure --restore 10.0.0.30 --dir outdated');
  assert.match(restore.stderr, /nothing was changed: a server is running/);
  await onAll(site, hosts, LOSE_DISK);
  // Only one server has the record. It must be running before the others decide, and must not win the election.
  await onAll(site, hosts.slice(1), 'rm /etc/kvraft/cluster-record.json');
  await site
    .machine('10.0.0.10')
    .run('echo KVRAFT_ELECTION_TIMEOUT_MS=10000 >> /etc/kvraft/environment; systemctl start kvraft');
  await site.eventually('ssh 10.0.0.10 journalctl --unit kvraft', /"electionTimeoutMs":10000.*"listening"/);
  await onAll(site, hosts.slice(1), 'systemctl start kvraft');
  await site.eventually('! kvraft status', /restore-awaited/);
  assert.equal((await site.try(`KVRAFT_TOKEN=${revoked} kvraft user list`)).code, 2);
});

test('a conversion keeps the data directory and the settings of an edited unit', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  await start(site, ['10.0.0.10']);
  await site.run('kvraft put job 1');
  const machine = site.machine('10.0.0.10');
  await machine.run(`systemctl stop kvraft; mv /var/lib/private/kvraft /data; rm /var/lib/kvraft
    /usr/sbin/useradd --system kvraft; chown -R kvraft /data
    sed -i 's|^Environment=KVRAFT_PATH.*|Environment=KVRAFT_PATH=/data KVRAFT_LOG_LEVEL=info|' /etc/kvraft/kvraft.service
    systemctl daemon-reload; kvraft install`);
  assert.match(await machine.run('cat /etc/kvraft/environment'), /KVRAFT_PATH=\/data\nKVRAFT_LOG_LEVEL=info/);
  await site.eventually('kvraft get job', /^1$/);
});

test('the commands refuse the files of another cluster', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  await site.boot('10.0.0.10');
  const install = (directory: string): string =>
    `tar -cC ${directory}/server-0 . | ssh 10.0.0.10 kvraft install -`;
  for (const name of ['older', 'own', 'kvraft-cluster'])
    await site.run(`kvraft init --secure 10.0.0.10 --dir ${name}`);
  await site.run('kvraft init --secure 10.0.0.11 10.0.0.10 --dir pair');
  assert.match((await site.try(install('pair'))).stderr, /but this machine is 10.0.0.10, of server 1/);
  await site.run(`${install('own')}; kvraft context add own own; kvraft status --wait 2m; kvraft put job 1`);
  await site.run(install('own').replace('server-0', 'clients/backup'));
  assert.match(
    (await site.try(install('own').replace(' | ', ' | head -c 9216 | '))).stderr,
    /not a complete tar/,
  );
  for (const line of [
    install('older'),
    `${install('older')} --rebuild`,
    `${install('kvraft-cluster')} --rebuild`,
    install('kvraft-cluster').replace('server-0', 'clients/backup'),
    'kvraft member remove 0',
    'kvraft app add mail --db 1',
    'kvraft cert renew --dir older --context own',
  ])
    assert.match((await site.try(line)).stderr, /nothing was changed/, line);
  assert.equal(await site.run('kvraft get job'), '1');
  await site.run('ssh 10.0.0.10 systemctl stop kvraft');
  assert.equal((await site.try('kvraft cert rotate-ca --dir own')).code, 4);
  await site.run('ssh 10.0.0.10 kvraft install');
  assert.match(
    (await site.try('kvraft cert rotate-ca --finish --dir own')).stderr,
    /first step was interrupted/,
  );
});
