/** Runs docs/redis-kubernetes.md under BullMQ on real nodes. Each test continues with the cluster of the one before. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import type { RedisOptions } from 'ioredis';
import { programVersion } from '#dist/common/program-version.js';
import { isHealthyStatus } from '../../support/command.ts';
import { CONTROL_PLANE, KubernetesCluster, whyNoCluster } from '../../support/kubernetes-cluster.ts';
import { blocksUnder } from '../../support/kubernetes-page.ts';
import { programFile, whyWithout } from '../../support/programs.ts';
import { QueueApplication, withoutBullMq } from '../../support/queue-application.ts';
import { askOnce as ask } from '../../support/redis-data.ts';

const skip = whyNoCluster() || whyWithout('redis-server') || withoutBullMq;
const PASSWORDS = { PASSWORD: `old 'secret' "\\x41" #1`, NEW_PASSWORD: 'new sécret' };

let cluster: KubernetesCluster;
let application: QueueApplication;
/** The Service, with the password that the application has. */
let login: RedisOptions;

const blocks = (heading: string, language = 'sh'): string[] =>
  blocksUnder(heading, language, 'redis-kubernetes.md');

const fieldOf = (object: string, path: string): Promise<string> =>
  cluster.shell(`kubectl get ${object} --output=jsonpath='{${path}}'`);

const forwardPod = async (name: string): Promise<{ host: string; port: number }> =>
  cluster.forward(await fieldOf(`pod/${name}`, '.status.podIP'), 6379);

/** Waits until three pods are ready and the status has no problem. No server may have crashed. */
async function healthy(): Promise<void> {
  await cluster.until('the cluster is healthy', async () => {
    const statuses = await fieldOf('pods --selector app=kvraft', '..containerStatuses[0].ready');
    const { stdout } = await cluster.kubernetes.kubectl('exec', 'kvraft-0', '--', 'kvraft', 'status');
    return statuses === 'true true true' && isHealthyStatus(stdout);
  });
  assert.equal(await fieldOf('pods --selector app=kvraft', '..containerStatuses[0].restartCount'), '0 0 0');
}

describe('docs/redis-kubernetes.md on real nodes', { skip }, () => {
  before(async () => {
    cluster = await KubernetesCluster.start(3, { [`registry.example/kvraft:${programVersion}`]: 'default' });
    await cluster.shell('kubectl label namespace default pod-security.kubernetes.io/enforce=restricted');
  });

  after(async () => {
    await application?.[Symbol.asyncDispose]();
    await cluster?.[Symbol.asyncDispose]();
  });

  test('the chart takes over the data, the password and the settings of a running Redis', async () => {
    const password = PASSWORDS.PASSWORD;
    using redis = cluster.spawn([programFile('redis-server'), '--requirepass', password, '--save', '']);
    await cluster.until('Redis runs', async () => redis.stdout.includes('Ready to accept'));
    const old = { ...(await cluster.forward(CONTROL_PLANE, 6379)), password };
    await ask(old, 'SET', 'origin', 'redis');
    application = new QueueApplication(old, { intervalMs: 200 });
    await application.progress('on Redis');
    await application.stop();

    const values = blocks('Install', 'yaml')[0]!.replace('old-redis', CONTROL_PLANE);
    writeFileSync(join(cluster.directory, 'redis.yaml'), values);
    assert.doesNotMatch(await cluster.shell(blocks('Install')[0], PASSWORDS), /WARNING/);
    const serviceIp = await fieldOf('service/kvraft', '.spec.clusterIP');
    const service = await cluster.forward(serviceIp, 6379);
    login = { ...service, password };
    assert.equal(await ask(login, 'GETSET', 'origin', 'kvraft'), 'redis');
    assert.deepEqual(await ask(login, 'CONFIG', 'GET', 'maxmemory'), ['maxmemory', String(2 ** 30)]);
    await assert.rejects(ask(service, 'GET', 'origin'), /NOAUTH/);
    assert.doesNotMatch(
      await cluster.shell(`kubectl exec kvraft-1 -- sh -c 'cat /proc/[0-9]*/cmdline'`),
      /secret/,
    );

    const natMap: Record<string, typeof service> = {};
    for (const pod of ['kvraft-0', 'kvraft-1', 'kvraft-2'])
      natMap[`${pod}.kvraft-servers.default.svc:6379`] = await forwardPod(pod);
    const sentinels = [await cluster.forward(serviceIp, 26_379)];
    const viaSentinel = { sentinels, name: 'mymaster', password, natMap, updateSentinels: false };
    assert.equal(await ask(viaSentinel, 'INCR', 'visits'), 1);

    application.start(login);
    await application.progress('on kvraft');
    await healthy();
  });

  test('the first server and its volume are replaced', async () => {
    await cluster.shell(blocks('Replace a lost node or volume')[0]);
    await application.progress('without the first server');
    await healthy();
    assert.equal(await ask({ ...login, ...(await forwardPod('kvraft-0')) }, 'GET', 'origin'), 'kvraft');
  });

  test('the password changes', async () => {
    const [addPassword, removePassword] = blocks('Change the password');
    await cluster.shell(addPassword, PASSWORDS);
    await application.progress('with both passwords');
    await application.stop();
    const previous = login;
    application.start((login = { ...login, password: PASSWORDS.NEW_PASSWORD }));
    await cluster.shell(removePassword);
    await application.progress('with the new password');
    await healthy();
    await assert.rejects(ask(previous, 'GET', 'origin'), /WRONGPASS/);
  });

  test('a flush is undone', async () => {
    await application.stop();
    await ask(login, 'FLUSHALL');
    await cluster.shell(blocks('Undo a flush')[0]);
    application.start(login);
    await application.progress('after the undo');
    assert.match(await cluster.shell('kubectl exec kvraft-0 -- kvraft status'), / in \/backups\b/);
    await assert.rejects(
      cluster.shell('kubectl exec kvraft-0 -- kvraft backup list'),
      /where the backup runs/,
    );
  });

  test('all volumes are lost, and the backup restores every job up to a second', async () => {
    // The second to restore lies within a pause of the application, so that the expected jobs are known exactly.
    await application.stop();
    const expected = new Set(application.acknowledged);
    const secondMs = Math.ceil(Date.now() / 1_000 + 0.5) * 1_000;
    await cluster.until('that second is over', async () => Date.now() > secondMs + 500);
    application.start(login);
    await application.progress('after that second');
    await cluster.until('that second is restorable', async () => {
      const list = await cluster.shell(
        'kubectl exec deployment/kvraft-backup -- kvraft backup list --json /backups',
      );
      const { periods } = JSON.parse(list) as { periods: { until: string }[] };
      return periods.some(({ until }) => Date.parse(until) > secondMs);
    });
    await application.stop();
    await cluster.shell(`
      kubectl delete pvc data-kvraft-0 data-kvraft-1 data-kvraft-2 --wait=false
      kubectl delete pod --selector app=kvraft --force`);
    await cluster.until('the new pods have formed a cluster', async () =>
      (await cluster.kubernetes.kubectl('exec', 'kvraft-0', '--', 'kvraft', 'status')).stdout.includes(
        '3 voters',
      ),
    );
    await assert.rejects(ask(login, 'PING'), /closed|ECONNRESET|EPIPE/, 'the Service has no endpoints');

    const TIME = new Date(secondMs).toISOString().replace('.000', '');
    await cluster.shell(blocks('Restore a point in time')[0], { TIME });
    for (const jobs of [application.acknowledged, application.processed])
      for (const id of jobs) if (!expected.has(id)) jobs.delete(id);
    application.start(login);
    await application.progress('after the restore');
    await application.drain();
    await application.stop();
    assert.equal(await ask(login, 'GET', 'origin'), 'kvraft');
    await healthy();
  });

  test('an upgrade keeps the quorum while a pod hangs, and continues when that is deleted', async () => {
    await cluster.shell(`
      kubectl exec kvraft-0 -- sh -c 'kill -STOP $(cat /proc/1/task/1/children)'
      kubectl wait pod/kvraft-0 --for=condition=Ready=false --timeout=2m
      helm upgrade kvraft deploy/helm/kvraft --reuse-values --set redis.config.maxmemory=512mb`);
    await cluster.until('the last pod waits', async () =>
      (await cluster.shell('kubectl logs kvraft-2')).includes('cannot stop yet'),
    );
    assert.equal(await ask(login, 'INCR', 'visits'), 2);
    await cluster.shell(blocksUnder('If a pod is down')[0]);
    await healthy();
    assert.deepEqual(await ask(login, 'CONFIG', 'GET', 'maxmemory'), ['maxmemory', String(2 ** 29)]);
  });

  test('no pod waits for a quorum after an uninstallation', async () => {
    await cluster.shell('helm uninstall kvraft; kubectl wait pods --all --for=delete --timeout=90s');
  });
});
