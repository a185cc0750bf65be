/**
 * Installs the chart and the plain manifest on a real Kubernetes control plane, whose pods run as processes
 * (see `kubelet.ts`). The control plane stores its own objects in two kvraft clusters.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, before, describe, test } from 'node:test';
import { Redis } from 'ioredis';
import { connect } from 'kvraft';
import { ApiStatefulSet } from '#dist/server/pod/stateful-set.js';
import { programVersion } from '#dist/common/program-version.js';
import { faults, isFromPod } from '../../support/api-proxy.ts';
import { Authority } from '../../support/common/tls/authority.ts';
import { startKvraft, type EtcdCluster } from '../../support/etcd.ts';
import { chart, valueArguments } from '../../support/helm.ts';
import { Kubelet, type RunningPod } from '../../support/kubelet.ts';
import { Kubernetes } from '../../support/kubernetes.ts';
import { chartControllers, clusterSecret, Namespace } from '../../support/namespace.ts';
import { freePorts } from '../../support/ports.ts';
import { whyWithout } from '../../support/programs.ts';
import {
  RELEASE_2,
  RELEASE_6,
  releasedBuild,
  releasedDeploy,
  whyNotBuildable,
} from '../../support/released.ts';
import { root } from '../../support/root.ts';

const skip = whyWithout('kube-apiserver', 'kube-controller-manager', 'kubectl', 'helm');
const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
const images: Record<string, string> = { [`kvraft:${programVersion}`]: root };
const disposables: AsyncDisposable[] = [];
let main: EtcdCluster;
let busy: EtcdCluster;
let kubernetes: Kubernetes;
let kubelet: Kubelet;

describe('Kubernetes', { skip }, () => {
  before(async () => {
    disposables.push((main = await startKvraft(1)), (busy = await startKvraft(1)));
    const overrides = ['/events', 'coordination.k8s.io/leases'].map(
      (resource) => `${resource}#http://127.0.0.1:${busy.ports[0]}`,
    );
    kubernetes = await Kubernetes.start(main.ports, { 'etcd-servers-overrides': overrides.join(',') });
    kubernetes.startControllers(chartControllers);
    disposables.push(kubernetes, (kubelet = new Kubelet(kubernetes.api, images)));
  });

  after(async () => {
    for (const each of disposables.toReversed()) await each[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true });
  });

  test('keeps events and leases in a second cluster with --etcd-servers-overrides', async () => {
    const { api } = kubernetes;
    const metadata = { name: 'example' };
    const paths = {
      configmaps: '/api/v1/namespaces/default/configmaps',
      events: '/api/v1/namespaces/default/events',
      leases: '/apis/coordination.k8s.io/v1/namespaces/default/leases',
    };
    for (const [resource, path] of Object.entries(paths)) {
      const changes = api.watch(path, (await api.list(path)).metadata.resourceVersion);
      const involvedObject = { namespace: 'default', name: 'example' };
      await api.call('POST', path, { metadata, ...(resource === 'events' && { involvedObject }) });
      for await (const { object } of changes) if (object.metadata.name === metadata.name) break;
    }
    const resourcesIn = async ({ cluster }: EtcdCluster): Promise<string[]> => {
      await using client = await connect({ servers: `127.0.0.1:${cluster.address(0).ClientPort}` });
      const resources = Object.keys(paths);
      const entries = await Promise.all(
        resources.map((each) => client.get(`/registry/${each}/default/example`)),
      );
      return resources.filter((_, at) => entries[at] != null);
    };
    assert.deepEqual(await resourcesIn(main), ['configmaps']);
    assert.deepEqual(await resourcesIn(busy), ['events', 'leases']);
  });

  test(
    'the plain manifest applies over that of 0.2.0, keeps its data, scales, and recovers from a lost majority',
    { skip: whyNotBuildable(RELEASE_2) || whyNotBuildable(RELEASE_6) },
    async () => {
      await using namespace = await Namespace.create({ kubernetes, kubelet }, 'plain', {
        kvraft: { ...clusterSecret(), admin: 'admin secret', default: 'default secret' },
      });
      const [client, http, peer] = await freePorts(3);
      const ports: Record<string, number | undefined> = { 8000: client, 8100: http, 9000: peer };
      const manifestOf = (build: string): string =>
        ['kubernetes.yaml', 'kubernetes-backup.yaml']
          .map((name) => readFileSync(join(build, 'deploy', name), 'utf8'))
          .join('---\n')
          .replaceAll(/\b(8000|8100|9000)\b/g, (port) => String(ports[port]));
      const valueIn = (at: number): Promise<string> =>
        namespace.runAs('default', at, 'kvraft', 'get', 'greeting');

      // A rolling upgrade is possible only from release 6.
      images['kvraft'] = await releasedBuild(RELEASE_6);
      await kubernetes.apply(namespace.name, manifestOf(await releasedDeploy(RELEASE_2, directory)));
      await namespace.settled(3);
      const [oldPods, oldClaims] = [namespace.servers, await namespace.claims()];
      await namespace.run(0, 'kvraft', 'put', 'greeting', 'hello');

      await kubernetes.apply(namespace.name, manifestOf(root));
      assert.deepEqual(await namespace.settled(3, oldPods), [0, 1, 2], 'no member was removed or rebuilt');
      assert.deepEqual(await namespace.claims(), oldClaims);
      await kubelet.until('the users exist', () =>
        namespace.servers.some(({ log }) => log.includes('roles are up to date')),
      );
      await assert.rejects(namespace.run(0, 'kvraft', 'get', 'greeting'), /authenticat/);
      assert.match(await valueIn(0), /hello/);

      const [first] = namespace.servers;
      for (const replicas of [1, 3]) {
        await namespace.kubectl('scale', 'statefulset', 'kvraft', `--replicas=${replicas}`);
        await namespace.settled(replicas);
      }
      assert.equal(namespace.servers[0], first, 'scaling restarts no pod');
      assert.deepEqual(await namespace.claims(), oldClaims);
      assert.match(await valueIn(2), /hello/);

      const values = valueArguments({
        ports: { client, http, peer },
        auth: { enabled: true, secretName: 'kvraft' },
      });
      const adopt = ['--take-ownership', '--force-conflicts'];
      await namespace.helm('install', 'kvraft', chart, ...adopt, ...values);
      assert.deepEqual(await namespace.claims(), oldClaims);

      // The documented procedure for the loss of a majority.
      const lost = namespace.servers.slice(0, 2);
      for (const pod of lost) await kubelet.break(pod, 'crashed');
      const names = lost.flatMap(({ metadata: { name } }) => [`pvc/data-${name}`, `pod/${name}`]);
      await namespace.kubectl('delete', '--wait=false', ...names.toSorted().toReversed());
      await kubelet.until('both empty pods have found the old cluster', () => {
        const pods = namespace.servers.filter((pod) => !lost.includes(pod));
        return pods.length === 3 && pods.slice(0, 2).every(({ log }) => log.includes('will not bootstrap'));
      });
      await namespace.run(2, 'kvraft', 'recover', '2', '--yes');
      await namespace.settled(3);
      assert.match(await valueIn(0), /hello/);

      // The documented procedure for the loss of all servers.
      const rescue = join(directory, 'rescue.kvb');
      await namespace.runAs('admin', 2, 'kvraft', 'backup', rescue);
      await namespace.kubectl('scale', 'statefulset', 'kvraft', '--replicas=0');
      await namespace.kubectl('delete', 'pvc', '--selector', 'app=kvraft');
      await namespace.kubectl('scale', 'statefulset', 'kvraft', '--replicas=1');
      await namespace.settled(1);
      await namespace.runAs('admin', 0, 'kvraft', 'restore', rescue);
      assert.match(await namespace.runAs('admin', 0, 'kvraft', 'get', 'greeting'), /hello/);
    },
  );

  test('the chart runs with all features, and survives an eviction and a lost volume', async () => {
    const { api } = kubernetes;
    const authority = await Authority.create(directory);
    const servername = 'db.shop.svc';
    const files = await authority.issue('db', { hosts: ['*.db-servers.shop.svc', servername] });
    const read = (file: string): string => readFileSync(file, 'utf8');
    const tls = { servername, ca: read(files.ca), cert: read(files.cert), key: read(files.key) };
    await using namespace = await Namespace.create({ kubernetes, kubelet }, 'shop', {
      db: clusterSecret(),
      certificate: { 'ca.crt': tls.ca, 'tls.crt': tls.cert, 'tls.key': tls.key },
      passwords: { admin: 'admin secret', prometheus: 'metrics secret', cart: 'cart secret' },
    });
    await defineServiceMonitors();
    const [client, http, peer, etcd, redis, memcached] = await freePorts(6);
    const values = {
      ports: { client, http, peer, etcd, redis, memcached },
      config: { historyMsMax: '2h', historyBytesMax: 2 ** 31 },
      storage: { size: '1Gi', className: 'fast' },
      spread: { nodes: 'preferred', zones: 'required' },
      tls: { enabled: true, secretName: 'certificate', clientCertAuth: true },
      auth: {
        ...{ enabled: true, secretName: 'passwords' },
        ...{ roles: { cart: { write: ['redis/0/cart:'] } }, users: { cart: { roles: ['cart'] } } },
      },
      networkPolicy: { clients: [{ podSelector: { matchLabels: { app: 'web' } } }] },
      backup: { enabled: true },
      serviceMonitor: { enabled: true },
      commonLabels: { team: 'web' },
      commonAnnotations: { owner: 'web' },
      service: {
        type: 'LoadBalancer',
        loadBalancerSourceRanges: ['10.0.0.0/8'],
        nodePorts: { redis: 30379 },
      },
      topologySpreadConstraints: [{ topologyKey: 'rack', maxSkew: 1, whenUnsatisfiable: 'ScheduleAnyway' }],
      extraEnv: [{ name: 'KVRAFT_REDIS_VERSION', value: '7.2.9' }],
      extraVolumes: [{ name: 'scratch', emptyDir: {} }],
      extraVolumeMounts: [{ name: 'scratch', mountPath: '/scratch' }],
    };
    const withRedis = async <T>(at: number, use: (client: Redis) => Promise<T>): Promise<T> => {
      const host = namespace.servers[at]?.ip ?? assert.fail(`no pod ${at}`);
      const client = new Redis({
        host,
        port: redis ?? 0,
        tls,
        username: 'cart',
        password: 'cart secret',
        enableReadyCheck: false,
      });
      return use(client).finally(() => client.disconnect());
    };

    assert.match(
      await namespace.helm('install', 'db', chart, ...valueArguments(values)),
      new RegExp(`redis +${redis}`),
    );
    const members = await namespace.settled(3);
    const pods = namespace.servers;
    await kubelet.until('the users exist', () =>
      pods.some(({ log }) => log.includes('roles are up to date')),
    );
    assert.match(pods[1]?.log ?? '', /KVRAFT_REDIS_VERSION/);
    await namespace.run(1, ...(pods[1]?.container.livenessProbe?.exec.command ?? []));
    assert.match(
      (await kubelet.exec(pods[0] as RunningPod, 'kvraft', 'get', 'cart:1')).output,
      /authenticat/i,
    );
    await withRedis(0, async (client) => {
      await client.set('cart:1', 'apples');
      await assert.rejects(client.set('other', 'pears'), /NOPERM/);
    });
    const request = get({
      ...tls,
      host: pods[2]?.ip,
      port: http,
      path: '/metrics',
      auth: 'prometheus:metrics secret',
    });
    assert.match(
      await text(((await once(request, 'response')) as [IncomingMessage])[0]),
      /^kvraft_has_leader/m,
    );
    await kubelet.until('a backup is written', () => {
      const backups = kubelet
        .pods(namespace.name)
        .find(({ mounts }) => mounts.has('/backups'))
        ?.mounts.get('/backups');
      return backups !== undefined && readdirSync(backups).some((name) => name.endsWith('.kvb'));
    });

    const podsPath = namespace.path('pods');
    const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name: 'db-2' } };
    await kubelet.until(
      'the disruption budget allows an eviction',
      async () => (await api.ask('POST', `${podsPath}/db-2/eviction`, eviction)).status === 201,
    );
    assert.deepEqual(await namespace.settled(3, pods.slice(2)), members, 'an eviction removes no member');

    await api.call('DELETE', namespace.path('persistentvolumeclaims/data-db-0'));
    await api.call('DELETE', `${podsPath}/db-0`);
    await namespace.settled(3, pods.slice(0, 1));
    assert.notEqual(
      namespace.servers[0]?.mounts.get('/var/lib/kvraft'),
      pods[0]?.mounts.get('/var/lib/kvraft'),
    );
    assert.equal(await withRedis(0, (client) => client.get('cart:1')), 'apples');
  });

  test('a pod that cannot read its StatefulSet reports the reason and assumes nothing', async () => {
    const { api } = kubernetes;
    writeFileSync(join(directory, 'ca.crt'), readFileSync(kubernetes.caFile));
    const location = { name: 'missing', namespace: 'default', host: '127.0.0.1', port: api.port };
    const statefulSet = new ApiStatefulSet({ ...location, credentials: directory });
    writeFileSync(join(directory, 'token'), api.token);
    await assert.rejects(statefulSet.replicas(), /the StatefulSet does not exist/);
    assert.equal(await statefulSet.hasVolume(3), false);

    const proxy = await kubernetes.startProxy();
    const proxied = new ApiStatefulSet({ ...location, port: proxy.port, credentials: directory });
    const askedMs: number[] = [];
    for (const fault of faults.filter((each) => each !== 'delay')) {
      proxy.plan = (request) => {
        if (!isFromPod(request)) return null;
        askedMs.push(performance.now());
        return fault;
      };
      await assert.rejects(
        proxied.replicas(),
        { code: 'UNREACHABLE', message: /API: (?!the StatefulSet)/ },
        fault,
      );
    }
    proxy.plan = (request) => (isFromPod(request) ? 'unrouted' : null);
    await assert.rejects(proxied.hasVolume(3), /could not find the requested resource/);
    const [refusedMs = 0, nextMs = 0] = askedMs;
    assert.ok(nextMs - refusedMs > 900, 'the request after a 429 respects Retry-After');
    proxy.plan = () => null;

    const accounts = '/api/v1/namespaces/default/serviceaccounts';
    await api.call('POST', accounts, { metadata: { name: 'unbound' } });
    const { status } = await api.call<{ status: { token: string } }>('POST', `${accounts}/unbound/token`, {
      spec: {},
    });
    writeFileSync(join(directory, 'token'), status.token);
    await assert.rejects(statefulSet.replicas(), /cannot get resource "statefulsets\/scale"/);
    await assert.rejects(statefulSet.hasVolume(3), /cannot get resource "persistentvolumeclaims"/);
  });
});

/** Defines the resource type of the Prometheus Operator, without its schema. */
async function defineServiceMonitors(): Promise<void> {
  const [group, plural] = ['monitoring.coreos.com', 'servicemonitors'];
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  await kubernetes.api.call('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
    metadata: { name: `${plural}.${group}` },
    spec: {
      ...{ group, scope: 'Namespaced', names: { plural, kind: 'ServiceMonitor' } },
      versions: [{ name: 'v1', served: true, storage: true, schema }],
    },
  });
  await kubelet.until('ServiceMonitors are served', async () =>
    (await kubernetes.ask('api-resources', '--cached=false')).includes(plural),
  );
}
