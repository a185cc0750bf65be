/**
 * Runs docs/kubernetes.md on a real control plane, whose pods run as processes (see `kubelet.ts`). All clients
 * reach the API server through a proxy that injects faults. packaging/kubernetes.slow.test.ts runs the upgrade
 * from the manifest of 0.2.0.
 */
import assert from 'node:assert/strict';
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { Redis } from 'ioredis';
import { parseAllDocuments } from 'yaml';
import { programVersion } from '#dist/common/program-version.js';
import { busyPlan, faults, isFromPod, type ApiProxy, type FaultPlan } from '../../support/api-proxy.ts';
import { Authority } from '../../support/common/tls/authority.ts';
import { startKvraft } from '../../support/etcd.ts';
import { chart, valueArguments } from '../../support/helm.ts';
import { Kubelet, type RunningPod } from '../../support/kubelet.ts';
import { blocksUnder, createShell } from '../../support/kubernetes-page.ts';
import { Kubernetes } from '../../support/kubernetes.ts';
import { chartControllers, clusterSecret, Namespace } from '../../support/namespace.ts';
import { freePorts } from '../../support/ports.ts';
import { whyWithout } from '../../support/programs.ts';
import {
  RELEASE_3,
  RELEASE_6,
  releasedBuild,
  releasedDeploy,
  whyNotBuildable,
} from '../../support/released.ts';
import { root } from '../../support/root.ts';
import { writeDuring } from '../../support/service-traffic.ts';

const skip = whyWithout('kube-apiserver', 'kube-controller-manager', 'kubectl', 'helm');
const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
const images: Record<string, string> = {
  [`kvraft:${programVersion}`]: root,
  [`registry.example/kvraft:${programVersion}`]: root,
};
/** The faults of each namespace. */
const plans = new Map<string, FaultPlan>();
const disposables: AsyncDisposable[] = [];
let kubernetes: Kubernetes;
let kubelet: Kubelet;
let proxy: ApiProxy;

/** A namespace with a shell. The election timeout is long, so that a busy machine causes no election. */
async function createSite(
  name: string,
  secrets: Record<string, Record<string, string>> = {},
  more: object = {},
) {
  const [client, http = 0, peer] = await freePorts(3);
  const values = { ports: { client, http, peer }, config: { electionTimeoutMs: 2_000 }, ...more };
  const namespace = await Namespace.create({ kubernetes, kubelet }, name, secrets);
  const directory = join(folder, name);
  mkdirSync(directory);
  const shell = createShell({ kubernetes, kubelet, namespace: name, directory, values });
  return {
    ...{ namespace, directory, values, shell },
    follow: (heading: string): Promise<string> => shell(blocksUnder(heading)[0]),
    [Symbol.asyncDispose]: () => namespace[Symbol.asyncDispose](),
  };
}

/** Follows the installation, and stores a key. */
async function install(name: string, values: object = {}): Promise<Awaited<ReturnType<typeof createSite>>> {
  const site = await createSite(name, {}, values);
  await site.follow('Install');
  await site.namespace.runAs('default', 0, 'kvraft', 'put', 'config/greeting', 'hello');
  return site;
}

const assertKept = async (namespace: Namespace, at: number): Promise<void> =>
  assert.match(await namespace.runAs('default', at, 'kvraft', 'get', 'config/greeting'), /hello/);

const isRunning = ({ process }: RunningPod): boolean =>
  process?.exitCode === null && process.signalCode === null;

/** Writes a chart with kvraft as its dependency. */
function writeParent(directory: string, definition: string, dependency: string): string {
  const parent = mkdtempSync(join(directory, 'parent-'));
  cpSync(dependency, join(parent, 'charts', 'kvraft'), { recursive: true });
  writeFileSync(join(parent, 'Chart.yaml'), definition);
  return parent;
}

describe('docs/kubernetes.md', { skip, concurrency: 3 }, () => {
  before(async () => {
    const store = await startKvraft(1);
    disposables.push(store, (kubernetes = await Kubernetes.start(store.ports)));
    proxy = await kubernetes.startProxy();
    proxy.plan = (request) =>
      plans.get(/\/namespaces\/([^/]+)\//.exec(request.url ?? '')?.[1] ?? '')?.(request) ?? null;
    kubernetes.startControllers(chartControllers);
    disposables.push((kubelet = new Kubelet(kubernetes.api, images, proxy.port)));
  });

  after(async () => {
    for (const each of disposables.toReversed()) await each[Symbol.asyncDispose]();
    rmSync(folder, { recursive: true });
  });

  test('a new cluster is closed, and keeps the generated passwords that its notes show', async () => {
    const [client, http, peer, redis = 0] = await freePorts(4);
    const values = { replicas: 1, ports: { client, http, peer, redis } };
    await using site = await createSite('generated', {}, values);
    const { namespace, shell } = site;
    await site.follow('Install');
    await assert.rejects(namespace.run(0, 'kvraft', 'get', 'greeting'), /authenticat/);
    const notes = await namespace.helm('get', 'notes', 'kvraft');
    assert.doesNotMatch(notes, /WARNING/);
    assert.ok(notes.includes(blocksUnder('Install', 'yaml')[0]!.replaceAll(/^(?=.)/gm, '  ')), notes);
    const [lookUp, logIn] = notes.match(/^ {2}(password=|echo ).*/gm) ?? [];
    const password = await shell(`${lookUp}; printf %s "$password"`);
    await shell(logIn?.replace(' --namespace generated', ''), { password });

    // Most Redis clients are given only a password.
    const application = new Redis({ host: namespace.server(0).ip, port: redis, password });
    assert.equal(await application.incr('visits').finally(() => application.disconnect()), 1);

    const passwords = async (): Promise<Record<string, string>> =>
      JSON.parse(
        await namespace.kubectl('get', 'secret', 'kvraft-credentials', '--output=jsonpath={.data}'),
      ) as Record<string, string>;
    const first = await passwords();
    await shell(blocksUnder('Backups')[0]);
    const { backup, ...kept } = await passwords();
    assert.deepEqual(kept, first);
    assert.equal(new Set([backup, ...Object.values(kept)].filter(Boolean)).size, 3);

    const old = namespace.servers;
    await namespace.helm('uninstall', 'kvraft');
    // No garbage collector runs here.
    await namespace.kubectl('delete', 'pod', 'kvraft-0', '--wait=false');
    await kubelet.until('the pod has stopped', () => !old.some(isRunning));
    await namespace.helm('install', 'kvraft', chart, ...valueArguments(site.values));
    await namespace.settled(1, old);
    assert.equal(namespace.passwordOf('default', 0), password);
    assert.match(await namespace.runAs('default', 0, 'kvraft', 'get', 'greeting'), /hello/);
  });

  /** The users whose passwords an installation would generate. */
  async function generatedIn(namespace: string, values: object): Promise<string> {
    const args = [
      'template',
      'db',
      chart,
      '--dry-run=server',
      '--take-ownership',
      `--namespace=${namespace}`,
    ];
    const secret = parseAllDocuments(await kubernetes.helm(...args, ...valueArguments(values)))
      .map((document) => document.toJS() as { metadata: { name: string }; data?: object })
      .find(({ metadata }) => metadata.name === 'db-credentials');
    return Object.keys(secret?.data ?? {}).join();
  }

  test('passwords are generated for a new cluster, unless its clients have another way in', async () => {
    const name = 'servicemonitors.monitoring.coreos.com';
    const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
    await kubernetes.api.call('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
      metadata: { name },
      spec: {
        group: 'monitoring.coreos.com',
        scope: 'Namespaced',
        names: { plural: 'servicemonitors', kind: 'ServiceMonitor' },
        versions: [{ name: 'v1', served: true, storage: true, schema }],
      },
    });
    await kubernetes.ask('wait', '--for=condition=Established', `crd/${name}`);
    const users = { ada: { roles: [] }, bot: { roles: [], password: false } };
    for (const [values, names] of [
      [{}, 'admin,default'],
      [{ serviceMonitor: { enabled: true } }, 'admin,default,prometheus'],
      [{ auth: { enabled: true, users } }, 'ada,admin'],
      [{ auth: { enabled: true, secretName: 'passwords' } }, ''],
      [{ auth: { generate: null } }, ''],
      [{ config: { protectedMode: false } }, ''],
      [{ tls: { enabled: true, secretName: 'certificate', clientCertAuth: true } }, ''],
    ] as const)
      assert.equal(await generatedIn('not-yet-created', values), names, JSON.stringify(values));
  });

  test('passwords are generated for an existing cluster only if it has generated ones', async () => {
    await using namespace = await Namespace.create({ kubernetes, kubelet }, 'leftovers');
    const generated = (generate: boolean): Promise<string> =>
      generatedIn('leftovers', { auth: { generate } });
    const addClaim = (name: string): Promise<unknown> =>
      kubernetes.api.call('POST', namespace.path('persistentvolumeclaims'), {
        metadata: { name },
        spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
      });
    await addClaim('data-db-jobs-0');
    assert.equal(await generated(true), 'admin,default', 'the claim of another cluster');
    await addClaim('data-db-2');
    assert.equal(await generated(true), '', 'a claim without the Secret');

    await kubernetes.api.call('POST', namespace.path('secrets'), {
      metadata: { name: 'db-credentials', annotations: { 'meta.helm.sh/release-name': 'db' } },
      stringData: { admin: 'a', default: 'b' },
    });
    assert.equal(await generated(false), 'admin,default', 'a claim with the Secret');
    await namespace.kubectl('delete', 'pvc', 'data-db-2');
    assert.equal(await generated(false), '', 'only the Secret');
    assert.equal(await generatedIn('leftovers', { config: { protectedMode: false } }), '', 'only the Secret');

    const labels = { app: 'db' };
    await kubernetes.api.call('POST', '/apis/apps/v1/namespaces/leftovers/statefulsets', {
      metadata: { name: 'db' },
      spec: {
        replicas: 0,
        selector: { matchLabels: labels },
        template: { metadata: { labels }, spec: { containers: [{ name: 'kvraft', image: 'kvraft' }] } },
      },
    });
    assert.equal(await generated(true), '', 'servers that were installed after the Secret');
    await namespace.kubectl('annotate', 'statefulset', 'db', 'kvraft/generated-passwords=true');
    assert.equal(await generated(false), 'admin,default', 'servers with generated users');
  });

  test('a running cluster gets TLS, users and continuous backups', async () => {
    await using site = await install('secure', { auth: { generate: false } });
    const { namespace, directory, shell } = site;
    const authority = await Authority.create(directory);
    const files = await authority.issue('tls', {
      hosts: ['*.kvraft-servers.secure.svc', 'kvraft.secure.svc'],
    });
    cpSync(files.cert, join(directory, 'tls.crt'));
    cpSync(files.ca, join(directory, 'ca.crt'));
    await site.follow('TLS');
    assert.match(await namespace.run(0, 'kvraft', 'status', '--json'), /"mode": ?"require"/);
    await assertKept(namespace, 0);

    const passwords = {
      ADMIN_PASSWORD: 'admin secret',
      SHOP_PASSWORD: 'shop secret',
      BACKUP_PASSWORD: 'backup secret',
    };
    const as = (user: string, command: string): Promise<string> =>
      shell(`kubectl exec kvraft-1 -- env KVRAFT_USER=${user} KVRAFT_PASSWORD='${user} secret' ${command}`);
    writeFileSync(join(directory, 'users.yaml'), blocksUnder('Users', 'yaml')[0] ?? '');
    await shell(blocksUnder('Users')[0], passwords);
    await kubelet.until('the users exist', () => namespace.servers.some(({ log }) => /up to date/.test(log)));
    await assert.rejects(assertKept(namespace, 1), /authenticat/);
    assert.match(await as('shop', 'kvraft get config/greeting'), /hello/);

    const [enable, restore = ''] = blocksUnder('Backups');
    await shell(enable);
    for (const pod of namespace.servers) await kubelet.refresh(pod);
    const version = await kubelet.until('the key is restorable', async () => {
      const list = 'kubectl exec deployment/kvraft-backup -- kvraft backup --list --json /backups';
      return /"lastVersion": ?(\d+)/.exec(await shell(list).catch(() => ''))?.[1];
    });
    await as('admin', 'kvraft delete config/greeting');
    await shell(restore.replace(/--to \d+/, `--to ${version}`), passwords);
    assert.match(await as('shop', 'kvraft get config/greeting'), /hello/);
  });

  test('a busy API server disturbs neither the installation, an upgrade nor scaling', async () => {
    const busy = busyPlan();
    plans.set('busy', busy);
    await using site = await install('busy');
    const { namespace } = site;
    const old = namespace.servers;
    const { writes, failures } = await writeDuring(namespace, site.values.ports.http, () =>
      site.follow('Upgrade'),
    );
    assert.deepEqual(failures, []);
    assert.ok(writes > 0);
    assert.deepEqual(await namespace.settled(3, old), [0, 1, 2], 'no member was removed or rebuilt');

    // Helm fails although the StatefulSet has changed. Repeating the command finishes the upgrade.
    const scale = (): Promise<string> => site.follow('Change the number of servers');
    const isScaling = /^PATCH .*\/statefulsets\/kvraft(\?|$)/;
    plans.set('busy', (request) =>
      isScaling.test(`${request.method} ${request.url}`) ? 'lost' : busy(request),
    );
    const [first] = namespace.servers;
    await assert.rejects(scale(), /UPGRADE FAILED/);
    plans.set('busy', busy);
    await scale();
    await namespace.settled(5);

    const surplus = namespace.servers.slice(1);
    for (const pod of surplus) pod.log = '';
    plans.set('busy', (request) => (isFromPod(request) ? '429' : busy(request)));
    await namespace.kubectl('scale', 'statefulset', 'kvraft', '--replicas=1');
    await kubelet.until('all surplus pods were refused', () =>
      surplus.every(({ log }) => log.includes('cannot read the number of replicas')),
    );
    plans.set('busy', busy);
    await kubelet.until('the surplus pods have stopped', () => !surplus.some(isRunning));
    for (const { log } of surplus) assert.match(log, /left the cluster|cannot leave/);
    await namespace.settled(1);
    assert.equal(namespace.server(0), first, 'scaling restarts no pod');
    await assertKept(namespace, 0);
    assert.deepEqual(proxy.injected, new Set(faults));
  });

  test('an upgrade keeps the quorum while a pod is down', async () => {
    await using site = await install('down');
    const { namespace } = site;
    const old = namespace.servers;
    const last = namespace.server(2);
    await kubelet.break(namespace.server(0), 'crashed');
    await site.shell(blocksUnder('Upgrade')[0]?.split('\n')[0]);
    await kubelet.until(
      'the last pod waits or stops',
      () => /cannot stop yet/.test(last.log) || !isRunning(last),
    );
    assert.ok(isRunning(last), 'the pod that the quorum depends on keeps running');
    await namespace.runAs('default', 1, 'kvraft', 'put', 'during', 'the upgrade');

    await site.follow('If a pod is down');
    assert.deepEqual(await namespace.settled(3, old), [0, 1, 2]);
    assert.equal(kubelet.countOf('down', 'kvraft-0'), 2, 'the deleted pod returned with the new values');
  });

  test('the pod of a lost node is replaced', async () => {
    await using site = await install('lost');
    const { namespace } = site;
    const lost = namespace.server(1);
    await kubelet.break(lost, 'lost');
    // Kubernetes has evicted the pod by the time that an operator gives up on the node.
    await namespace.kubectl('delete', 'pod', 'kvraft-1', '--wait=false');
    await site.follow('Replace a lost node or volume');
    assert.ok((await namespace.settled(3, [lost])).some((member) => member > 2));
    await assertKept(namespace, 1);
  });

  test('the disruption budget protects ready pods, and lets the others be evicted', async () => {
    await using site = await install('budget');
    const { namespace } = site;
    const evict = async (name: string): Promise<number> => {
      const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } };
      return (await kubernetes.api.ask('POST', namespace.path(`pods/${name}/eviction`), eviction)).status;
    };
    for (const pod of namespace.servers.slice(0, 2)) await kubelet.break(pod, 'crashed');
    await namespace.kubectl('wait', 'pdb/kvraft', '--for=jsonpath={.status.currentHealthy}=1');
    assert.deepEqual([await evict('kvraft-2'), await evict('kvraft-0')], [429, 201]);
  });

  test('a pod stays closed while its Secret is missing or incomplete, and says why', async () => {
    await using site = await createSite('secrets', { kvraft: clusterSecret() });
    const { namespace } = site;
    const values = { ...site.values, replicas: 1, auth: { enabled: true, secretName: 'passwords' } };
    const notes = await namespace.helm('install', 'kvraft', chart, ...valueArguments(values));
    assert.match(notes, /need the key admin in the Secret passwords/);
    await kubelet.until('the pod waits', () => namespace.servers[0]?.event === 'waiting for passwords');

    await namespace.kubectl('create', 'secret', 'generic', 'passwords', '--from-literal=root=admin secret');
    const assertClosed = async (): Promise<void> => {
      await kubelet.until('the probe and the log name the cause', () => {
        const { event = '', log = '' } = namespace.servers[0] ?? {};
        return /password is missing from the Secret/.test(event) && /user admin/.test(log);
      });
      await assert.rejects(namespace.run(0, 'kvraft', 'put', 'a', '1'), /password is missing/);
    };
    await assertClosed();
    // If a new pod takes the name just as kubectl starts to wait, kubectl waits for the deletion of that one.
    await namespace.kubectl('delete', 'pod', 'kvraft-0', '--wait=false');
    await kubelet.until('the pod is replaced', () => kubelet.countOf('secrets', 'kvraft-0') === 2);
    await assertClosed();

    await namespace.kubectl(
      'patch',
      'secret',
      'passwords',
      '--patch={"stringData":{"admin":"admin secret"}}',
    );
    await kubelet.refresh(namespace.server(0));
    await namespace.settled(1);
    await assert.rejects(namespace.run(0, 'kvraft', 'put', 'a', '1'), /authenticat/);
  });

  const released = { skip: whyNotBuildable(RELEASE_3) || whyNotBuildable(RELEASE_6) };
  /** The chart of 0.3.0, with an image from which a rolling upgrade is possible. */
  const releasedChart = async (): Promise<string> => {
    images['kvraft:0.3.0'] = await releasedBuild(RELEASE_6);
    return join(await releasedDeploy(RELEASE_3, folder), 'deploy', 'helm', 'kvraft');
  };

  test('a release of 0.3.0 upgrades with its values, names and volumes', released, async () => {
    await using site = await createSite('released', { db: clusterSecret() });
    const { namespace } = site;
    const values = valueArguments({ ...site.values, backup: { enabled: true } });
    await namespace.helm('install', 'db', await releasedChart(), ...values);
    await namespace.settled(3);
    await namespace.run(0, 'kvraft', 'put', 'config/greeting', 'hello');
    const [old, claims] = [namespace.servers, await namespace.claims()];

    await assert.rejects(namespace.helm('upgrade', 'db', chart, '--reuse-values', '--set=nameOverride=kv'), {
      stderr: /would replace the StatefulSet db with an empty cluster/,
    });
    await namespace.helm('upgrade', 'db', chart, '--reuse-values');
    assert.deepEqual(await namespace.settled(3, old), [0, 1, 2]);
    assert.deepEqual(await namespace.claims(), claims);
    await assertKept(namespace, 0);

    // With the new defaults too, an existing cluster gets no users.
    await namespace.helm('upgrade', 'db', chart, ...values);
    assert.doesNotMatch(await namespace.helm('get', 'manifest', 'db'), /db-credentials|--users/);
  });

  test('dependencies have names of their own, unless 0.3.0 has installed them', released, async () => {
    const secrets = ['old', 'old-jobs', 'new-kvraft', 'new-jobs'].map(
      (name) => [name, clusterSecret()] as const,
    );
    await using site = await createSite('parent', Object.fromEntries(secrets));
    const { namespace, directory } = site;
    const [definition = ''] = blocksUnder('As a dependency', 'yaml');
    const parent = writeParent(directory, definition, chart);
    const one = { ...site.values, replicas: 1 };
    const valuesWith = (jobs: object): string[] =>
      valueArguments({ global: { team: 'web' }, kvraft: one, jobs: { ...one, ...jobs } });
    const running = (...names: string[]): Promise<boolean> =>
      kubelet.until(`${names.join()} are ready`, () => {
        const ready = namespace.servers.filter(({ isReady }) => isReady);
        return ready.map(({ metadata }) => metadata.name).join() === names.join();
      });

    const oldParent = writeParent(directory, definition, await releasedChart());
    await namespace.helm('install', 'old', oldParent, ...valuesWith({ enabled: false }));
    await running('old-0');
    await namespace.run(0, 'kvraft', 'put', 'config/greeting', 'hello');
    const old = namespace.server(0);
    await assert.rejects(namespace.helm('upgrade', 'old', parent, ...valuesWith({})), {
      stderr: /set jobs.fullnameOverride to old to keep the existing servers, or to old-jobs/,
    });
    await namespace.helm('upgrade', 'old', parent, ...valuesWith({ fullnameOverride: 'old-jobs' }));
    await kubelet.until('the old pod is replaced', () => old.isDeleted);
    await namespace.helm('install', 'new', parent, ...valuesWith({}));
    await running('new-jobs-0', 'new-kvraft-0', 'old-0', 'old-jobs-0');
    await assertKept(namespace, 2);
    for (const at of [0, 1, 3]) await assert.rejects(assertKept(namespace, at), /not found/);
  });
});
