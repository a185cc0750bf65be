/**
 * Follows docs/redis-server.md#systemd and docs/redis-migration.md#adopt-a-running-server under a real systemd, on one data set, while
 * BullMQ and a session writer run. Each command that changes something is killed once, and repeated. The cluster then undergoes all
 * procedures of the manual.
 */
import assert from 'node:assert/strict';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Prng } from '#dist/base/prng.js';
import { blocks } from '../../support/pages.ts';
import { platforms } from '../../support/platforms.ts';
import { until } from '../../support/processes.ts';
import { withoutBullMq } from '../../support/queue-application.ts';
import { AgingCluster, BACKUP_HOST } from '../../support/site/aging-cluster.ts';
import { age, AUDIT_LOG, IDS, seed, type Procedure } from '../../support/site/aging.ts';
import { startDebianRedis, whyNoDebianRedis } from '../../support/site/debian-redis.ts';
import { procedure } from '../../support/site/manual.ts';
import { Site, whyNoSite } from '../../support/site/site.ts';

const skip = whyNoSite() || withoutBullMq || whyNoDebianRedis();
const RECOVERY = 'docs/recovery.md';
const WAIT_MS = 120_000;
const PASSWORD = 'the-old-password';

const linesOf = (wanted: RegExp, values = {}): string[] => procedure(wanted, values).trim().split('\n');

const swap = linesOf(/^sudo kvraft install --redis\n/).map((line) => `ssh 10.0.0.10 ${line}`);
const cluster3 = linesOf(/^kvraft adopt 10/);
const finish = linesOf(/^kvraft adopt --finish\n/);
const replacement = linesOf(/member replace/, { 'replace 1': 'replace 0', 'server-1': 'server-0' });
const preview = procedure(/^kvraft undo --flush --dry-run\n/).trim();

const withSentinels = `const password = '${PASSWORD}';
const connection = {
  name: 'kvraft',
  sentinels: ['10.0.0.10', '10.0.0.11', '10.0.0.12'].map((host) => ({ host, port: 6379 })),
  ...{ password, sentinelPassword: password },
  failoverDetector: true,
  sentinelCommandTimeout: 1000,
};`;
const [withTls = ''] = blocks('js', 'docs/redis-migration.md');

/** Kills the command in its other arguments once that has printed as many lines as the first says. Fails if it has printed fewer. */
const INTERRUPT = `lines=$1; shift; log=$(mktemp); exec 3<&0
"$@" <&3 > $log 2>&1 &
while [ $(wc -l < $log) -lt $lines ] && kill -0 $! 2> /dev/null; do sleep 0.01; done
kill -KILL $! 2> /dev/null; wait; cat $log; [ $(wc -l < $log) -ge $lines ]`;

/** Runs the lines of a block. A command on a machine is interrupted there. */
async function follow({ site }: AgingCluster, lines: readonly string[], prng: Prng): Promise<string> {
  let output = '';
  for (const line of lines) {
    const [, host] = /ssh (\S+)/.exec(line) ?? [];
    const script = host === undefined ? join(site.home, 'interrupt') : '/root/interrupt';
    writeFileSync(host === undefined ? script : join(site.machine(host).files, script), INTERRUPT);
    if (!line.startsWith('kvraft status')) {
      const steps = host === undefined ? 1 : (await site.run(`${line} --dry-run`)).match(/^would /gm)!.length;
      await site.run(line.replace(/(?<=^|sudo )kvraft /, `sh ${script} ${1 + prng.below(steps)} kvraft `));
    }
    output += await site.run(line);
  }
  return output;
}

async function nothingIsLost(cluster: AgingCluster): Promise<void> {
  await cluster.jobsAreDone();
  await cluster.sessionsAreKept();
}

const JOURNEY: Readonly<Record<string, Procedure>> = {
  async 'replace Redis'(cluster, prng) {
    const { site, hosts } = cluster;
    for (const id of IDS) hosts.set(id, `10.0.0.1${id}`);
    await Promise.all([...hosts.values(), BACKUP_HOST].map((host) => site.boot(host)));
    await startDebianRedis(cluster.server(0), PASSWORD);
    await cluster.restartApplication(
      `const connection = { host: '10.0.0.10', password: '${PASSWORD}' };`,
      '',
    );
    await cluster.jobsAreDone();
    await follow(cluster, swap, prng);
    await cluster.jobsAreDone();
    // The next step counts the connections of the session writer, which can wait for the load longer than the queue.
    const saved = cluster.printed('saved').length;
    await until('a session is saved', async () => cluster.printed('saved').length > saved, WAIT_MS);
    await cluster.server(0).run('test -d /var/lib/redis/kvraft/server-0');
  },
  async 'make it a cluster, in six commands and with one disconnection'(cluster, prng) {
    const connections = cluster.printed('connected').length;
    assert.equal(cluster3.length, 6);
    await follow(cluster, cluster3, prng);
    await nothingIsLost(cluster);
    assert.equal(cluster.printed('connected').length, connections + 1);
    const { servers } = await cluster.status();
    assert.deepEqual(
      servers.map((row) => row.up && [row.voters.length, row.tls?.mode]),
      IDS.map(() => [3, 'require']),
    );
    assert.match(
      (await cluster.reports('legacy-clients')).summary,
      /10\.0\.0\.1 \(redis\) without TLS and as the user default/,
    );
    await cluster.site.run('cp -a kvraft-cluster first-day; kvraft put first-day kept');
    await cluster.backupRestores();
  },
  async 'survive the loss of a server with the old password'(cluster) {
    await cluster.restartApplication(withSentinels);
    await cluster.jobsAreDone();
    await cluster.server(0).run('systemctl kill --signal=KILL kvraft; systemctl stop kvraft');
    await nothingIsLost(cluster);
    // Redis must not come back with its old files.
    assert.notEqual((await cluster.server(0).try('systemctl start redis-server')).code, 0);
    await cluster.server(0).run('systemctl start kvraft');
    await cluster.site.run('kvraft status --wait 2m');
  },
  async 'require TLS and users'(cluster, prng) {
    assert.match((await cluster.site.try(finish.join())).stderr, /these clients still lack TLS/);
    await cluster.restartApplication(withTls);
    await cluster.jobsAreDone();
    await follow(cluster, finish, prng);
    await nothingIsLost(cluster);
    await cluster.site.run('kvraft app add holder --prefix locks/');
    await cluster.holdLock();
  },
  async 'replace the machine of Redis'(cluster, prng) {
    await cluster.server(0).powerOff();
    cluster.hosts.set(0, (await cluster.site.boot('10.0.0.13')).address);
    await cluster.site.eventually('kvraft put quorum yes');
    await follow(cluster, replacement, prng);
    await nothingIsLost(cluster);
  },
  async 'undo a flush, after the application has written again'(cluster, prng) {
    const { site } = cluster;
    await cluster.jobsAreDone();
    await site.run('kvraft redis FLUSHDB');
    const before = cluster.printed('added').length;
    await until(
      'new jobs reuse the IDs of old ones',
      async () => cluster.printed('added').length > before + 10,
      WAIT_MS,
    );
    await assert.rejects(cluster.sessionsAreKept());
    const { stdout, stderr } = await site.try(preview);
    assert.match(stderr + stdout, /FLUSHDB[^]*--into-db/);
    const undo = blocks('sh', RECOVERY).find((block) => block.includes('--into-db 9')) ?? '';
    await follow(cluster, undo.trim().split('\n'), prng);
    const [requeue = ''] = blocks('js', RECOVERY);
    writeFileSync(join(site.home, 'requeue.mjs'), requeue.replace("['mail']", "['jobs']"));
    symlinkSync(join(platforms, 'node_modules'), join(site.home, 'node_modules'));
    await site.run('node ~/requeue.mjs', 'kvraft-cluster/clients/app');
    await nothingIsLost(cluster);
  },
  async 'enable the audit log'(cluster) {
    for (const id of IDS) {
      await cluster
        .server(id)
        .run(
          `sed -i '1a "auditLog": { "file": "${AUDIT_LOG}" },' /etc/kvraft/config.json; systemctl restart kvraft`,
        );
      await cluster.site.run('kvraft status --wait 2m');
    }
  },
};

test(`a Redis becomes a production cluster, and ages, with seed ${seed}`, { skip }, async (t) => {
  await using site = new Site('10.0.0.1');
  await age(t, new AgingCluster(site), JOURNEY);
});
