/**
 * Runs docs/kubernetes.md on real nodes (see `kubernetes-cluster.ts`), with the image and the chart's default values. Each test
 * continues with the cluster of the one before.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, before, describe, test } from 'node:test';
import { parse } from 'yaml';
import { programVersion } from '#dist/common/program-version.js';
import type { StatusRow } from '#dist/server/status/status.js';
import { Authority } from '../../support/common/tls/authority.ts';
import { full, soak } from '../../support/full.ts';
import { KubernetesCluster, whyNoCluster } from '../../support/kubernetes-cluster.ts';
import { blocksUnder } from '../../support/kubernetes-page.ts';
import type { WriterReport } from '../../support/pod-writer.ts';

const IMAGE = `registry.example/kvraft:${programVersion}`;

interface Pod {
  readonly metadata: { readonly name: string; readonly uid: string; readonly deletionTimestamp?: string };
  readonly spec: { readonly nodeName?: string };
  readonly status: {
    readonly containerStatuses?: readonly { readonly ready: boolean; readonly restartCount: number }[];
  };
}

const inFull = { skip: !full && 'only in the full tests' };
const inSoak = { skip: !soak && 'only in the soak' };

let cluster: KubernetesCluster;
let writers = 0;

const follow = (heading: string): Promise<string> => cluster.shell(blocksUnder(heading)[0]);

/** Runs a command of `kvraft` in the application's pod. */
const inApplication = (command: string): Promise<string> =>
  cluster.shell(`kubectl exec application -- kvraft ${command} --servers kvraft.default.svc:8000`);

async function servers(): Promise<Pod[]> {
  const path = '/api/v1/namespaces/default/pods?labelSelector=app=kvraft';
  return (await cluster.kubernetes.api.call<{ items: Pod[] }>('GET', path)).items;
}

/** Waits until `count` pods are ready voters, none of them `replaced`. Returns the members of the cluster. */
function settled(count: number, replaced: readonly Pod[] = []): Promise<number[]> {
  const isReady = ({ metadata, status }: Pod): boolean =>
    status.containerStatuses?.[0]?.ready === true &&
    metadata.deletionTimestamp === undefined &&
    !replaced.some((pod) => pod.metadata.uid === metadata.uid);
  return cluster.until(`${count} pods are ready voters`, async () => {
    const pods = await servers();
    for (const { metadata, status } of pods)
      assert.ok(!status.containerStatuses?.[0]?.restartCount, `${metadata.name} has crashed`);
    if (pods.length !== count || !pods.every(isReady)) return false;
    const { code, stdout } = await cluster.kubernetes.kubectl(
      ...'exec kvraft-0 -- kvraft status --json'.split(' '),
    );
    const [row] = code === 0 ? (JSON.parse(stdout) as { servers: StatusRow[] }).servers : [];
    const isSettled =
      row?.up === true && !row.reconfiguring && row.voters.length === count && row.learners.length === 0;
    return isSettled && row.members.toSorted((a, b) => a - b);
  });
}

/** Starts a pod with the variables that the page gives an application. */
async function startApplication(): Promise<void> {
  const { env } = parse(blocksUnder('Install', 'yaml')[0]!) as { env: object[] };
  const securityContext = {
    ...{ runAsNonRoot: true, allowPrivilegeEscalation: false },
    ...{ capabilities: { drop: ['ALL'] }, seccompProfile: { type: 'RuntimeDefault' } },
  };
  const command = ['tini', 'sleep', 'infinity'];
  await cluster.kubernetes.api.call('POST', '/api/v1/namespaces/default/pods', {
    metadata: { name: 'application' },
    spec: {
      nodeName: (await servers())[0]?.spec.nodeName,
      containers: [{ name: 'application', image: IMAGE, command, env, securityContext }],
    },
  });
  await cluster.shell('kubectl wait pod/application --for=condition=Ready --timeout=2m');
}

/** Writes through the Service while `work` runs, and checks that no acknowledged write is lost. Returns the failures. */
async function writeDuring(work: () => Promise<unknown>): Promise<readonly string[]> {
  const script = readFileSync(join(import.meta.dirname, '..', '..', 'support', 'pod-writer.js'), 'utf8');
  const url = `http://kvraft.default.svc:8100/v1/keys/traffic/${writers++}/`;
  const writer = cluster.kubernetes.spawnKubectl(
    'exec',
    '--stdin',
    'application',
    '--',
    'node',
    '--eval',
    script,
    url,
  );
  const output = text(writer.stdout!);
  assert.equal(String(await once(writer.stderr!, 'data')), 'writing\n');
  await work().finally(() => writer.stdin?.end());
  const { acknowledged, failures, missing } = JSON.parse(await output) as WriterReport;
  assert.deepEqual(missing, []);
  assert.ok(acknowledged > 0, failures.join('\n'));
  return failures;
}

/** Follows the page for `kvraft-1`, and waits until a new member has taken its place. */
async function replaceVolume(): Promise<void> {
  const [old, before] = [(await servers()).slice(1, 2), await settled(3)];
  await follow('Replace a lost node or volume');
  const added = (await settled(3, old)).filter((member) => !before.includes(member));
  assert.equal(added.length, 1);
}

/** What the programs of a node change unless they are kept from it. */
function hostState(): object {
  const parameters = [
    ...['vm/overcommit_memory', 'vm/panic_on_oom', 'kernel/panic', 'kernel/panic_on_oops', 'kernel/hostname'],
    ...['kernel/keys/root_maxkeys', 'kernel/keys/root_maxbytes'],
    ...['net/ipv4/ip_forward', 'net/ipv4/conf/all/route_localnet', 'net/netfilter/nf_conntrack_max'],
  ].map((name) => `/proc/sys/${name}`);
  const paths = [
    ...['/var/lib/kubelet', '/var/lib/containerd', '/var/lib/cni', '/var/log/pods', '/var/log/containers'],
    ...['/run/containerd', '/opt/containerd', '/usr/libexec/kubernetes'],
  ];
  return {
    parameters: parameters.filter(existsSync).map((file) => `${file}=${readFileSync(file, 'utf8')}`),
    paths: paths.filter(existsSync),
    interfaces: Object.keys(networkInterfaces()),
    mounts: readFileSync('/proc/mounts', 'utf8').match(/^.*(kvraft-cluster-|kubelet).*/gm),
    groups: readdirSync('/sys/fs/cgroup', { recursive: true }).filter((path) =>
      /kubepods|kvraft-node-/.test(String(path)),
    ),
  };
}

describe('docs/kubernetes.md on real nodes', { skip: whyNoCluster() }, () => {
  let host: object;

  before(async () => {
    host = hostState();
    cluster = await KubernetesCluster.start(3, { [IMAGE]: 'default' });
    await cluster.shell('kubectl label namespace default pod-security.kubernetes.io/enforce=restricted');
  });

  after(async () => {
    await cluster?.[Symbol.asyncDispose]();
    assert.deepEqual(hostState(), host);
  });

  test('the chart installs three confined servers on three nodes', async () => {
    await follow('Install');
    assert.deepEqual(await settled(3), [0, 1, 2]);
    assert.equal(new Set((await servers()).map(({ spec }) => spec.nodeName)).size, 3);
    const confinement = await cluster.shell(`kubectl exec kvraft-0 -- sh -c '
      cat /proc/1/status /proc/mounts
      node --print "\\"memory \\" + process.constrainedMemory()"'`);
    for (const expected of [
      ...[/^Uid:\s+1000\s/m, /^CapBnd:\s+0+$/m, /^NoNewPrivs:\s+1$/m, /^Seccomp:\s+2$/m],
      ...[/^overlay \/ overlay ro,/m, /^memory 2147483648$/m],
    ])
      assert.match(confinement, expected);
    await startApplication();
    await inApplication('put config/greeting hello');
    // The backup cannot log in until a kubelet has updated the leader's Secret, so it starts early.
    await follow('Backups');
  });

  test('a rolling upgrade fails no write', async () => {
    const old = await servers();
    assert.deepEqual(await writeDuring(() => follow('Upgrade')), []);
    assert.deepEqual(await settled(3, old), [0, 1, 2], 'no member was removed or rebuilt');
  });

  test('a lost volume is replaced', async () => {
    await writeDuring(replaceVolume);
  });

  test('a continuous backup restores a deleted key', async () => {
    const [, restore = ''] = blocksUnder('Backups');
    const version = await cluster.until('the key is restorable', async () => {
      const list = 'kubectl exec deployment/kvraft-backup -- kvraft backup list --json /backups';
      return /"lastVersion": ?(\d+)/.exec(await cluster.shell(list).catch(() => ''))?.[1];
    });
    await inApplication('delete config/greeting');
    const ADMIN_PASSWORD = atob(
      await cluster.shell('kubectl get secret kvraft-credentials --output=jsonpath={.data.admin}'),
    );
    await cluster.shell(restore.replace(/--to \d+/, `--to ${version}`), { ADMIN_PASSWORD });
    assert.match(await inApplication('get config/greeting'), /hello/);
  });

  test('the pod of a lost node moves to a new one', inFull, async () => {
    const node = (await servers())[1]?.spec.nodeName ?? '';
    await writeDuring(async () => {
      await cluster.loseNode(node);
      await cluster.addNode();
      await cluster.shell(`kubectl wait node/${node} --for=condition=Ready=Unknown --timeout=3m`);
      await replaceVolume();
    });
  });

  test('an upgrade waits while a pod hangs, and continues when it is deleted', inFull, async () => {
    const [old, before] = [await servers(), await settled(3)];
    await cluster.shell(`
      kubectl exec kvraft-0 -- sh -c 'kill -STOP $(cat /proc/1/task/1/children)'
      kubectl wait pod/kvraft-0 --for=condition=Ready=false --timeout=2m
      helm upgrade kvraft deploy/helm/kvraft --reuse-values --set config.connectionsMax=20000`);
    await cluster.until('the last pod waits', async () =>
      (await cluster.shell('kubectl logs kvraft-2')).includes('cannot stop yet'),
    );
    await follow('If a pod is down');
    assert.deepEqual(await settled(3, old), before);
  });

  test('the cluster grows to five servers, and shrinks again', inSoak, async () => {
    await Promise.all([cluster.addNode(), cluster.addNode()]);
    await writeDuring(async () => {
      await follow('Change the number of servers');
      await settled(5);
      await cluster.shell('helm upgrade kvraft deploy/helm/kvraft --reuse-values --set replicas=3');
      await settled(3);
    });
  });

  test('the running cluster gets TLS and declared users', inSoak, async () => {
    const { directory } = cluster;
    const authority = await Authority.create(directory);
    const files = await authority.issue('tls', {
      hosts: ['*.kvraft-servers.default.svc', 'kvraft.default.svc'],
    });
    cpSync(files.cert, join(directory, 'tls.crt'));
    cpSync(files.ca, join(directory, 'ca.crt'));
    await follow('TLS');
    assert.match(await cluster.shell('kubectl exec kvraft-0 -- kvraft status --json'), /"mode": ?"require"/);

    writeFileSync(join(directory, 'users.yaml'), blocksUnder('Users', 'yaml')[0]!);
    const passwords = {
      ADMIN_PASSWORD: 'admin secret',
      SHOP_PASSWORD: 'shop secret',
      BACKUP_PASSWORD: 'backup secret',
    };
    await cluster.shell(blocksUnder('Users')[0], passwords);
    const get =
      "kubectl exec kvraft-1 -- env KVRAFT_USER=shop KVRAFT_PASSWORD='shop secret' kvraft get config/greeting";
    assert.match(await cluster.shell(get), /hello/);
  });
});
