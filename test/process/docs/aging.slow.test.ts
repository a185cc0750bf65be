/** Ages a cluster with the files of release 4 under a real systemd. `KVRAFT_TEST_SEED` sets the order of the procedures. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withoutBullMq } from '../../support/queue-application.ts';
import { RELEASE_4, RELEASE_6, releasedBuild, whyNotBuildable } from '../../support/released.ts';
import { root } from '../../support/root.ts';
import { AgingCluster, BACKUP_HOST } from '../../support/site/aging-cluster.ts';
import { age, AUDIT_LOG, IDS, seed } from '../../support/site/aging.ts';
import { procedure } from '../../support/site/manual.ts';
import { Site, whyNoSite } from '../../support/site/site.ts';

const skip = whyNoSite() || withoutBullMq || whyNotBuildable(RELEASE_4) || whyNotBuildable(RELEASE_6);

/** Follows the manual of release 4, with its command. The machines run `build`, from which a rolling upgrade is possible. */
async function startOnRelease4(cluster: AgingCluster, release4: string, build: string): Promise<void> {
  const { site, hosts } = cluster;
  for (const id of IDS) hosts.set(id, `10.0.0.1${id}`);
  await Promise.all(
    [...hosts.values(), BACKUP_HOST].map((host) => site.boot(host, { hasDisk: false, build })),
  );
  site.installPackage(release4);
  await site.run(`kvraft init --secure ${[...hosts.values()].join(' ')}; cp -a kvraft-cluster first-day`);
  await Promise.all(Array.from(hosts, ([id, host]) => site.enable(`server-${id}`, host)));
  await site.enable('clients/backup', BACKUP_HOST, 'kvraft-backup');
  await site.eventually(
    'cd kvraft-cluster/clients/admin; set -a; . ./environment; kvraft put first-day kept',
  );
  await cluster.restartApplication();
  await cluster.jobsAreDone();
}

async function upgrade(cluster: AgingCluster): Promise<void> {
  const { site, hosts } = cluster;
  site.installPackage(root);
  await site.run(procedure(/context add/));
  await site.run('kvraft upgrade --check');
  for (const host of [...hosts.values(), BACKUP_HOST]) {
    const machine = site.machine(host);
    machine.installPackage(root);
    assert.match(await machine.run('kvraft install --dry-run'), /^would create the user/m);
    assert.equal(
      await machine.run('systemctl show -P DynamicUser kvraft kvraft-backup | grep -c yes'),
      '1\n',
    );
    if (host !== BACKUP_HOST)
      await machine.run(`sed -i '1a "auditLog": { "file": "${AUDIT_LOG}" },' /etc/kvraft/config.json`);
    await site.run(procedure(/sudo kvraft install\n/, { '10.0.0.10': host }));
    assert.match(await machine.run('kvraft install'), /is up to date/);
  }
  await site.run('kvraft upgrade --finish; kvraft app add holder --prefix locks/');
  await cluster.holdLock();
}

test(`a cluster survives a year of procedures, with seed ${seed}`, { skip }, async (t) => {
  const release4 = await releasedBuild(RELEASE_4);
  const release6 = await releasedBuild(RELEASE_6);
  await using site = new Site('10.0.0.1', { builds: [root, release4, release6] });
  await age(t, new AgingCluster(site), {
    'start with the files of release 4, and upgrade': (cluster) =>
      startOnRelease4(cluster, release4, release6).then(() => upgrade(cluster)),
  });
});
