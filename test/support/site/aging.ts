/** The procedures of the manual as they are written, which a cluster undergoes while BullMQ and a lock holder keep working. */
import assert from 'node:assert/strict';
import { randomInt, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { createPrng, type Prng } from '#dist/base/prng.js';
import { Authorities } from '#dist/operations/secure/authorities.js';
import { readKey } from '#dist/operations/secure/authority.js';
import { soak } from '../full.ts';
import { BACKUP_HOST, type AgingCluster } from './aging-cluster.ts';
import { printedSteps, procedure } from './manual.ts';

/** Sets the order of the procedures. */
export const seed = Number(process.env['KVRAFT_TEST_SEED'] ?? (soak ? randomInt(2 ** 31) : 1));
export const IDS = [0, 1, 2];
export const AUDIT_LOG = '/var/log/kvraft/audit.log';

export type Procedure = (cluster: AgingCluster, prng: Prng) => Promise<void>;

const pidsOf = async (cluster: AgingCluster): Promise<unknown[]> =>
  (await cluster.status()).servers.map((row) => row.up && row.pid);

const withoutRestart =
  (run: Procedure): Procedure =>
  async (cluster, prng) => {
    const before = await pidsOf(cluster);
    await run(cluster, prng);
    assert.deepEqual(await pidsOf(cluster), before);
  };

const installed = (cluster: AgingCluster, id: number, file: string): string =>
  readFileSync(join(cluster.server(id).files, 'etc/kvraft', file), 'utf8');

const installBackup = (): string =>
  procedure(/clients\/backup/)
    .trim()
    .split('\n')
    .at(-1) ?? '';

const replaceDead =
  (id: number): Procedure =>
  async (cluster) => {
    await cluster.server(id).powerOff();
    const host = await cluster.newHost();
    // If the dead server was the leader, the status advises its replacement only after the election.
    await cluster.site.eventually('kvraft put quorum yes');
    const { nextStep } = await cluster.reports('server-down');
    const advice = (/`(kvraft member replace.*)`/.exec(nextStep)?.[1] ?? assert.fail(nextStep)).replace(
      '<host>',
      host,
    );
    await cluster.interrupt(advice, /\n/);
    await cluster.follow(await cluster.site.run(advice));
    cluster.hosts.set(id, host);
  };

const PROCEDURES: Readonly<Record<string, Procedure>> = {
  'replace the dead server 0': replaceDead(0),
  'replace the dead server 2': replaceDead(2),
  async 'replace the running server 1'(cluster) {
    const [old, host] = [cluster.server(1), await cluster.newHost()];
    await cluster.site.run(procedure(/member replace/, { '10.0.0.13': host }));
    cluster.hosts.set(1, host);
    await cluster.site.run('kvraft status --wait 2m');
    await old.powerOff();
  },
  async 'add a server, move the leader to it, and remove it'(cluster) {
    const host = await cluster.newHost();
    await cluster.site.run(procedure(/member add 3 10/, { '10.0.0.13': host }));
    await cluster.site.run('cd /; kvraft leader transfer 3; kvraft member remove 3');
    await cluster.site.machine(host).powerOff();
  },
  'renew the certificates': withoutRestart(async (cluster) => {
    const certificates = (): string[] => IDS.map((id) => installed(cluster, id, 'server.pem'));
    const before = certificates();
    await cluster.interrupt(procedure(/cert renew/), /server 0 uses/);
    await cluster.site.run(procedure(/cert renew/));
    assert.equal(new Set([...before, ...certificates()]).size, 6);
    assert.equal(new Set(certificates().map((pem) => new X509Certificate(pem).validTo.slice(0, 6))).size, 3);
  }),
  async 'rotate the secret while a server is down'(cluster, prng) {
    const [id, old] = [prng.below(3), installed(cluster, 0, 'cluster-secret').trim()];
    await cluster.server(id).run('systemctl stop kvraft');
    const { code, stdout } = await cluster.site.try(procedure(/secret rotate/));
    assert.equal(code, 4, stdout);
    await cluster.reports('rotation-unfinished');
    await cluster.follow(stdout);
    await cluster.site.run('kvraft status --wait 2m');
    await withoutRestart(async () => {
      await cluster.interrupt(procedure(/secret rotate/), /server 0 accepts only/);
      await cluster.site.run(procedure(/secret rotate/));
    })(cluster, prng);
    const secrets = new Set(IDS.map((each) => installed(cluster, each, 'cluster-secret').trim()));
    assert.ok(secrets.size === 1 && !secrets.has(old));
  },
  'replace the CA': withoutRestart(async (cluster) => {
    const { site } = cluster;
    const [install = '', finish = ''] = printedSteps(await site.run(procedure(/rotate-ca\n/)));
    await site.run(install.replace('<host>', BACKUP_HOST));
    await cluster.restartApplication();
    await cluster.interrupt(finish, /server 1 uses a certificate/);
    await cluster.follow(await site.run(procedure(/rotate-ca --finish/)));
    const old = await site.try('kvraft get first-day --ca first-day/ca/ca.pem --timeout 2s');
    assert.deepEqual([old.code, /certificate/.test(old.stderr)], [2, true], old.stderr);
    for (const id of IDS) assert.equal(installed(cluster, id, 'ca.pem'), cluster.read('ca/ca.pem'));
  }),
  'add an application': withoutRestart(async ({ site }) => {
    await site.run(procedure(/app add/));
    await site.run(procedure(/app add/));
    const asMail = (line: string) => site.try(`kvraft redis ${line} --context kvraft-cluster/clients/mail`);
    await site.run('kvraft app add chat --db 2 --prefix chat: --channels chat:');
    const publish = 'kvraft redis --db 2 PUBLISH chat:room hi --context kvraft-cluster/clients/';
    assert.deepEqual(
      [(await site.try(`${publish}chat`)).code, (await site.try(`${publish}mail`)).code],
      [0, 2],
    );
    assert.deepEqual([(await asMail('--db 1 SET a b')).code, (await asMail('--db 0 GET a')).code], [0, 2]);
  }),
  'change a setting': withoutRestart(async ({ site }) => {
    await site.run(procedure(/settings set/));
    assert.match(await site.run('kvraft settings list'), /historyBytesMax +512 MiB/);
  }),
  "replace the administrator's token": withoutRestart(async (cluster, prng) => {
    const server = cluster.server(prng.below(3));
    cluster.revoked.push(cluster.read('clients/admin/token').trim());
    await cluster.site.run(procedure(/token recover/, { '10.0.0.10': server.address }));
    await cluster.site.eventually(`ssh ${server.address} grep recover-token ${AUDIT_LOG}`);
  }),
  async 'rotate the tokens of the application and the backup'(cluster) {
    const old = ['app', 'backup'].map((user) => cluster.read(`clients/${user}/token`));
    for (const user of ['app', 'backup'])
      await cluster.site.run(`kvraft token create ${user} > kvraft-cluster/clients/${user}/token`);
    await cluster.restartApplication();
    await cluster.site.run(installBackup());
    for (const token of old) await cluster.site.run(`kvraft token remove ${token.split('_')[1]}`);
    cluster.revoked.push(...old);
  },
};

/** Empties the disks of stopped servers. */
const loseDisks = (cluster: AgingCluster, ids: readonly number[]): Promise<unknown> =>
  Promise.all(
    ids.map((id) =>
      cluster
        .server(id)
        .run('systemctl kill --signal=KILL kvraft; systemctl stop kvraft; rm -r /var/lib/kvraft/*'),
    ),
  );

const startAll = (cluster: AgingCluster, ids: readonly number[]): Promise<unknown> =>
  Promise.all(ids.map((id) => cluster.server(id).run('systemctl start kvraft')));

/** Stops the clients once the backup has all of their writes, because a restore announces the loss of later ones. */
async function quiesce(cluster: AgingCluster): Promise<void> {
  await cluster.stopApplication();
  await cluster.releaseLock();
  await cluster.backupRestores();
  cluster.clusterId = null;
}

async function resume(cluster: AgingCluster): Promise<void> {
  await cluster.site.run('kvraft status --wait 2m');
  await cluster.restartApplication();
  await cluster.holdLock();
  assert.equal(await cluster.site.run('kvraft get first-day'), 'kept');
}

const FINALE: Readonly<Record<string, Procedure>> = {
  async "the first day's bundle changes nothing"(cluster) {
    const install = (id: number): string =>
      `tar -cC first-day/server-${id} . | ssh ${cluster.hosts.get(0)} sudo kvraft install -`;
    assert.match((await cluster.site.try(install(0))).stderr, /nothing was changed: the bundle is older/);
    const wrong = install(1).replace('first-day', 'kvraft-cluster');
    assert.match((await cluster.site.try(wrong)).stderr, /nothing was changed: the bundle is for server 1/);
  },
  async 'a disk is lost, and a server is rebuilt'(cluster) {
    await loseDisks(cluster, [1]);
    await startAll(cluster, [1]);
    await cluster.site.run('kvraft status --wait 2m');
    await cluster.site.run(procedure(/--rebuild/, { '10.0.0.10': cluster.server(2).address }));
  },
  async 'all certificates expire'(cluster) {
    const { issuer } = new Authorities(join(cluster.site.home, 'kvraft-cluster'));
    await cluster.releaseLock();
    for (const id of IDS) {
      const server = cluster.server(id);
      const key = readKey(join(server.files, 'etc/kvraft/server.key'));
      const expired = await issuer.issue({
        commonName: 'expired',
        hosts: [server.address],
        key,
        days: -0.01,
      });
      await server.run(`echo '${expired}' > /etc/kvraft/server.pem; systemctl restart kvraft`);
    }
    await cluster.site.eventually('! kvraft status 2>&1', /expired/);
    const { code, stdout, stderr } = await cluster.site.try(procedure(/cert renew/));
    assert.equal(code, 4, stderr);
    await cluster.follow(stdout);
    await cluster.site.run(`kvraft status --wait 2m; ${procedure(/cert renew/)}`);
    await cluster.holdLock();
  },
  async 'the majority is lost'(cluster) {
    const { site } = cluster;
    await cluster.releaseLock();
    const [first] = (await cluster.status()).servers;
    const survivor = (first?.up === true && first.leaderId) || 0;
    const [emptied = 0, dead = 0] = IDS.filter((id) => id !== survivor);
    await Promise.all([loseDisks(cluster, [emptied]), cluster.server(dead).powerOff()]);
    await startAll(cluster, [emptied]);
    await cluster.reports('no-quorum');
    await site.run(procedure(/kvraft recover/, { '10.0.0.10': cluster.server(survivor).address }));
    cluster.clusterId = null;
    const host = await cluster.newHost();
    await cluster.follow(await site.run(`kvraft member replace ${dead} ${host}`));
    cluster.hosts.set(dead, host);
    await cluster.holdLock();
  },
  async 'all disks are lost'(cluster) {
    await quiesce(cluster);
    await loseDisks(cluster, IDS);
    await startAll(cluster, IDS);
    assert.match(await cluster.site.eventually('! kvraft status', /restore-awaited/), /kvraft restore/);
    for (const user of ['app', 'admin'])
      assert.notEqual(
        (await cluster.site.try(`kvraft put early 1 --timeout 2s --context kvraft-cluster/clients/${user}`))
          .code,
        0,
      );
    await cluster.site.run(procedure(/kvraft restore --timeout/));
    await resume(cluster);
  },
  async 'all machines are lost'(cluster) {
    const { site, hosts } = cluster;
    assert.match((await site.try('kvraft init --secure --restore 10.0.0.99')).stderr, /is running with data/);
    await quiesce(cluster);
    for (const id of IDS) {
      await cluster.server(id).powerOff();
      hosts.set(id, await cluster.newHost());
    }
    await site.run(
      procedure(/--restore/, Object.fromEntries(IDS.map((id) => [`10.0.0.3${id}`, hosts.get(id) ?? '']))),
    );
    await site.run(procedure(/kvraft restore --timeout/));
    await site.run(installBackup());
    await resume(cluster);
  },
};

/**
 * Runs the `first` steps, which must leave three servers with an audit log, the key `first-day`, a copy of the first directory in
 * `first-day`, and a lock holder. Then runs all procedures, and checks the cluster after each.
 */
export async function age(
  t: TestContext,
  cluster: AgingCluster,
  first: Readonly<Record<string, Procedure>>,
): Promise<void> {
  const prng = createPrng(seed);
  const shuffled = Object.entries(PROCEDURES)
    .map((entry) => ({ entry, order: prng.float() }))
    .toSorted((a, b) => a.order - b.order)
    .map(({ entry }) => entry);
  for (const [name, run] of [...Object.entries(first), ...shuffled, ...Object.entries(FINALE)]) {
    let hasPassed = false;
    await t.test(name, async () => {
      try {
        await run(cluster, prng);
        if (!(name in first) || name === Object.keys(first).at(-1)) await cluster.check();
        hasPassed = true;
      } catch (cause) {
        throw new Error(`the servers' logs end with:\n${await cluster.site.logs()}`, { cause });
      }
    });
    if (!hasPassed) break;
  }
}
