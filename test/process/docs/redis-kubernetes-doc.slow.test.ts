/** The variants of docs/redis-kubernetes.md, on a real control plane whose pods run as processes (see `kubelet.ts`). */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { after, before, describe, test } from 'node:test';
import type { RedisOptions } from 'ioredis';
import { programVersion } from '#dist/common/program-version.js';
import { isHealthyStatus } from '../../support/command.ts';
import { Authority } from '../../support/common/tls/authority.ts';
import { startKvraft } from '../../support/etcd.ts';
import { chart, valueArguments } from '../../support/helm.ts';
import { Kubelet, type RunningPod } from '../../support/kubelet.ts';
import { blocksUnder, createShell } from '../../support/kubernetes-page.ts';
import { Kubernetes } from '../../support/kubernetes.ts';
import { chartControllers, Namespace } from '../../support/namespace.ts';
import { freePorts } from '../../support/ports.ts';
import { whyWithout } from '../../support/programs.ts';
import { RealRedis } from '../../support/real-redis.ts';
import { askOnce as ask } from '../../support/redis-data.ts';
import { root } from '../../support/root.ts';

const skip = whyWithout('kube-apiserver', 'kube-controller-manager', 'kubectl', 'helm', 'redis-server');
const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
const images = { [`kvraft:${programVersion}`]: root };
const disposables: AsyncDisposable[] = [];
let kubernetes: Kubernetes;
let kubelet: Kubelet;

const blocks = (heading: string, language = 'sh'): string[] =>
  blocksUnder(heading, language, 'redis-kubernetes.md');

/** A namespace with a shell. The election timeout is long, so that a busy machine causes no election. */
async function createSite(name: string, secrets: Record<string, Record<string, string>> = {}) {
  const [port = 0, http = 0] = await freePorts(2);
  const values = { ports: { redis: port, http }, config: { electionTimeoutMs: 2_000 } };
  const namespace = await Namespace.create({ kubernetes, kubelet }, name, secrets);
  const directory = join(folder, name);
  mkdirSync(directory);
  const run = createShell({ kubernetes, kubelet, namespace: name, directory, values });
  /** A rollout never ends if a pod fails, so this reports the logs of the pods instead. */
  const shell: typeof run = async (script, variables) => {
    let hasEnded = false;
    const output = run(script, variables);
    void Promise.allSettled([output]).then(() => (hasEnded = true));
    await kubelet.until(`this has ended: ${script}`, () => hasEnded);
    return output;
  };

  // Stands in for the Service, which routes each connection to a ready pod.
  let connections = 0;
  const service = createServer((socket) => {
    const pods = namespace.servers.filter(({ isReady }) => isReady);
    const pod = pods[connections++ % pods.length];
    if (pod === undefined) socket.destroy();
    else pipeline(socket, connect(port, pod.ip), socket, () => undefined);
  });
  await once(service.listen(0, '127.0.0.1').unref(), 'listening');
  const address = { host: '127.0.0.1', port: (service.address() as AddressInfo).port };

  return {
    ...{ namespace, directory, shell, address },
    install: (more: object): Promise<string> =>
      shell(`helm install kvraft deploy/helm/kvraft '${valueArguments(more).join("' '")}'`),
    upgrade: (more: object): Promise<string> =>
      namespace.helm('upgrade', 'kvraft', chart, '--reuse-values', ...valueArguments(more)),
    /** Waits until `count` pods are ready, none of them `replaced`, and the status has no problem. */
    healthy: (count: number, replaced: readonly RunningPod[] = []): Promise<unknown> =>
      kubelet.until(`${count} pods in ${name} are healthy`, async () => {
        const pods = namespace.servers;
        if (pods.length !== count || pods.some((pod) => !pod.isReady || replaced.includes(pod))) return false;
        return isHealthyStatus((await kubelet.exec(pods[0]!, 'kvraft', 'status')).output);
      }),
    /** Kills these servers at once, and deletes their volumes. */
    async lose(pods: readonly RunningPod[]): Promise<void> {
      await Promise.all(pods.map((pod) => kubelet.break(pod, 'crashed')));
      const names = pods.map(({ metadata }) => metadata.name);
      await namespace.kubectl(
        'delete',
        'pvc',
        '--wait=false',
        '--ignore-not-found',
        ...names.map((each) => `data-${each}`),
      );
      await namespace.kubectl('delete', 'pod', '--wait=false', ...names);
    },
    async [Symbol.asyncDispose](): Promise<void> {
      service.close();
      await namespace[Symbol.asyncDispose]();
    },
  };
}

/** Waits until a probe has found that the servers lack their data, and checks that the Service has no endpoints. */
async function assertClosed(namespace: Namespace, replaced: readonly RunningPod[] = []): Promise<void> {
  await kubelet.until('the new pods wait for their data', () => {
    const pods = namespace.servers.filter((pod) => !replaced.includes(pod));
    assert.ok(!pods.some(({ isReady }) => isReady));
    return pods.length === 3 && pods.every(({ event }) => event.includes('waiting for redis.initialData'));
  });
}

const loadersIn = ({ name }: Namespace): RunningPod[] =>
  kubelet.pods(name).filter(({ metadata }) => metadata.labels['app'] === 'kvraft-load');

describe('docs/redis-kubernetes.md', { skip }, () => {
  before(async () => {
    const store = await startKvraft(1);
    disposables.push(store, (kubernetes = await Kubernetes.start(store.ports)));
    kubernetes.startControllers(chartControllers);
    disposables.push((kubelet = new Kubelet(kubernetes.api, images)));
  });

  after(async () => {
    for (const each of disposables.toReversed()) await each[Symbol.asyncDispose]();
    rmSync(folder, { recursive: true });
  });

  test('a release with TLS and generated passwords is closed until it has a dump, and loads it once', async (t) => {
    const authority = await Authority.create(folder);
    const servername = 'kvraft.dump.svc';
    const files = await authority.issue('tls', { hosts: ['*.kvraft-servers.dump.svc', servername] });
    const [ca = '', cert = '', key = ''] = [files.ca, files.cert, files.key].map((file) =>
      readFileSync(file, 'utf8'),
    );
    await using site = await createSite('dump', {
      certificate: { 'ca.crt': ca, 'tls.crt': cert, 'tls.key': key },
    });
    const { namespace, shell } = site;
    await kubernetes.api.call('POST', namespace.path('persistentvolumeclaims'), {
      metadata: { name: 'old-redis' },
      spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
    });
    writeFileSync(join(site.directory, 'redis.yaml'), blocks('Initial data', 'yaml')[0]!);
    await shell(
      `helm install kvraft deploy/helm/kvraft --values redis.yaml --set 'redis.users.reader=~* +@read +info' \\
        --set tls.enabled=true,tls.secretName=certificate,tls.clientCertAuth=true,backup.enabled=true`,
    );
    await assertClosed(namespace);
    const loader = await kubelet.until('the Job names the missing file', () =>
      loadersIn(namespace).find(({ log }) => log.includes('dump.rdb')),
    );

    const redis = await RealRedis.start(t, 'redis-server');
    await redis.ask('SET', 'origin', 'redis');
    await redis.ask('SAVE');
    cpSync(join(redis.directory, 'dump.rdb'), join(loader.mounts.get('/initial-data')!, 'dump.rdb'));
    await site.healthy(3);
    const as = (username: string): RedisOptions => ({
      ...{ ...site.address, tls: { servername, ca, cert, key } },
      ...{
        username,
        password: namespace.passwordOf(username, 0) ?? assert.fail(`no password for ${username}`),
      },
    });
    assert.equal(await ask(as('reader'), 'GET', 'origin'), 'redis');
    await assert.rejects(ask(as('reader'), 'DEL', 'origin'), /NOPERM/);
    await kubelet.until('a backup is written', async () =>
      (
        await shell('kubectl exec deployment/kvraft-backup -- kvraft backup list /backups').catch(() => '')
      ).includes('.kvb'),
    );

    const jobs = (): Promise<string> => namespace.kubectl('get', 'jobs', '--output=jsonpath={..succeeded}');
    await kubelet.until('the Job has succeeded', async () => (await jobs()) === '1');
    for (const extraArgs of [['--skip-unsupported'], []]) {
      await site.upgrade({ redis: { initialData: { extraArgs } } });
      assert.equal(await namespace.kubectl('get', 'jobs', '--output=name'), '');
    }

    // Without lookup, there is another Job, which must not fill a store that the application has emptied.
    await ask(as('default'), 'FLUSHALL');
    await shell(
      `helm get values kvraft --output=yaml | helm template kvraft deploy/helm/kvraft --values - \\
        --set redis.secretName=kvraft-credentials --show-only=templates/redis.yaml | kubectl apply --filename -`,
    );
    await kubelet.until('the second Job has finished', () =>
      loadersIn(namespace).some((pod) => pod !== loader && pod.log.includes('nothing is loaded')),
    );
    assert.equal(await ask(as('default'), 'DBSIZE'), 0);

    await assert.rejects(site.upgrade({ replicas: 1 }), { stderr: /cannot decrease/ });
    const plain = [chart, '--reset-values'];
    await assert.rejects(namespace.helm('upgrade', 'kvraft', ...plain), {
      stderr: /redis\.enabled cannot change/,
    });
    const render = 'helm template kvraft deploy/helm/kvraft --show-only=templates/stateful-set.yaml';
    await assert.rejects(shell(`${render} | kubectl replace --filename -`), {
      stderr: /Forbidden|immutable/,
    });
    await namespace.helm('uninstall', 'kvraft');
    await assert.rejects(namespace.helm('install', 'kvraft', chart), {
      stderr: /from a release with redis\.enabled=true/,
    });
  });

  test('a Job that has failed to copy a Redis never replaces later data', async (t) => {
    await using site = await createSite('late', { redis: { default: 'secret' } });
    const { namespace, shell } = site;
    const login = { ...site.address, password: 'secret' };
    const old = await RealRedis.start(t, 'redis-server');
    await old.ask('SET', 'origin', 'redis');
    await old.ask('CONFIG', 'SET', 'requirepass', 'secret');
    const url = `redis://127.0.0.1:${old.port}`;
    await site.install({ replicas: 1, redis: { enabled: true, secretName: 'redis', initialData: { url } } });
    await kubelet.until('the Job lacks the password', () =>
      loadersIn(namespace).some(({ log }) => /password/.test(log)),
    );
    assert.ok(!namespace.server(0).isReady);

    await site.upgrade({ redis: { initialData: { url: '' } } });
    await shell('kubectl delete pod kvraft-0 --wait=false');
    await site.healthy(
      1,
      namespace.servers.filter(({ isDeleted }) => isDeleted),
    );
    assert.equal(await ask(login, 'SET', 'origin', 'kvraft'), 'OK');
    await shell(
      `helm get values kvraft --output=yaml | helm template kvraft deploy/helm/kvraft --values - \\
        --set redis.initialData.url=${url},redis.initialData.secretName=redis --show-only=templates/redis.yaml | kubectl apply --filename -`,
    );
    await kubelet.until('the second Job has finished', () =>
      loadersIn(namespace).some(({ log }) => log.includes('nothing is loaded')),
    );
    assert.equal(await ask(login, 'GET', 'origin'), 'kvraft');
  });

  test('a cache without a password or volumes grows, and survives the loss of most pods', async () => {
    await using site = await createSite('cache');
    const { namespace, address } = site;
    const redis = { enabled: true, requirePassword: false, config: { save: '' } };
    await site.install({ redis, replicas: 1, storage: { ephemeral: true } });
    const rollOut = (): Promise<string> => site.shell('kubectl rollout status statefulset kvraft');
    await rollOut();
    assert.equal(await ask(address, 'INCR', 'visits'), 1);
    assert.deepEqual(await namespace.claims(), []);
    await assert.rejects(site.upgrade({ redis: { initialData: { claimName: 'a' } } }), {
      stderr: /only to a new release/,
    });

    await assert.rejects(site.upgrade({ storage: { ephemeral: false, existingClaim: 'a' } }), {
      stderr: /cannot change/,
    });

    await site.upgrade({ replicas: 3 });
    await rollOut();
    assert.equal(await ask(address, 'INCR', 'visits'), 2);

    const lost = namespace.servers.slice(0, 2);
    await site.lose(lost);
    await kubelet.until(
      'the new pods are ready',
      () => namespace.servers.filter((pod) => pod.isReady).length === 3,
    );
    assert.equal(await ask(address, 'INCR', 'visits'), 3);
  });
});
