/** The checks of the Helm chart that need no cluster. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { parse, parseAllDocuments } from 'yaml';
import { parseConfig } from '#dist/server/config/config.js';
import { programVersion } from '#dist/common/program-version.js';
import { chart, helm, valueArguments } from '../../support/helm.ts';
import { programFile, whyWithout } from '../../support/programs.ts';
import { root } from '../../support/root.ts';

type Strings = Readonly<Record<string, string>>;
type Container = Readonly<Record<'env' | 'volumeMounts', readonly object[]>>;

interface Manifest {
  readonly kind: string;
  readonly data?: Strings;
  readonly metadata: { readonly name: string; readonly labels: Strings; readonly annotations: Strings };
  readonly spec: {
    readonly template: {
      readonly metadata: { readonly annotations: Strings };
      readonly spec: { readonly containers: readonly Container[]; readonly volumes: readonly object[] };
    };
    readonly volumeClaimTemplates: readonly object[];
    readonly ingress: readonly object[];
    readonly endpoints: readonly object[];
  };
}

async function manifestsOf(values: object, release = 'db'): Promise<Manifest[]> {
  const text = await helm(['template', release, chart, '--namespace=shop', ...valueArguments(values)]);
  return parseAllDocuments(text).map((document) => document.toJS() as Manifest);
}

async function render(values: object, release?: string): Promise<(kind: string) => Manifest['spec']> {
  const manifests = await manifestsOf(values, release);
  return (kind) => manifests.find((each) => each.kind === kind)?.spec ?? assert.fail(`no ${kind}`);
}

async function configOf(values: object): Promise<ReturnType<typeof parseConfig>> {
  const { annotations } = (await render(values))('StatefulSet').template.metadata;
  return parseConfig(annotations['kvraft/template'] ?? '', 'template.json');
}

const tls = { enabled: true, secretName: 'certificate' };
const auth = { enabled: true, secretName: 'passwords' };

describe('the Helm chart', { skip: whyWithout('helm') }, () => {
  test('passes the linter, and has the version of kvraft', async () => {
    await helm(['lint', '--strict', chart]);
    const { version, appVersion } = parse(readFileSync(join(chart, 'Chart.yaml'), 'utf8')) as Record<
      string,
      string
    >;
    assert.deepEqual([version, appVersion], [programVersion, programVersion]);
  });

  test('passes S3 settings and recipients to the backups, which then need no volume', async () => {
    const s3 = { url: 's3://bucket/db', endpoint: 'http://127.0.0.1:8333', region: 'r', secretName: 'keys' };
    const recipients = ['q', 'p'].map((letter) => `age1${letter.repeat(58)}`);
    const backup = { enabled: true, keepDays: 0, s3, recipients, serviceAccountName: 'role' };
    for (const values of [{ backup }, { backup, tls, auth }]) {
      const specOf = await render(values);
      assert.throws(() => specOf('PersistentVolumeClaim'));
      const pod = JSON.stringify(specOf('Deployment').template);
      for (const text of [...Object.values(s3), recipients.join(), 'role'])
        assert.ok(pod.includes(`"${text}"`), text);
      assert.doesNotMatch(pod, /"backups"|keep-days|null/);
    }
  });

  test('runs continuous backups as a user that has only the backup permission', async () => {
    const continuous = { enabled: true, every: '6h' };
    const s3 = { url: 's3://bucket/db', endpoint: 'http://127.0.0.1:8333', secretName: 'keys' };
    const scheduled = '--every=1h --keep=48 --keep-days=30 /backups';
    for (const [backup, user, args] of [
      [{ continuous }, 'backup', '--every=6h --keep-days=7 --continuous /backups'],
      [{ continuous, s3 }, 'backup', '--every=6h --keep-days=7 --continuous s3://bucket/db'],
      [{ user: 'saver' }, 'saver', scheduled],
      [{ continuous: null, user: null }, 'admin', scheduled],
    ] as const) {
      const values = { auth, tls, backup: { enabled: true, ...backup } };
      const pod = JSON.stringify((await render(values))('Deployment').template);
      assert.ok(pod.includes(JSON.stringify(['backup', ...args.split(' ')])), pod);
      assert.match(pod, new RegExp(`"KVRAFT_USER","value":"${user}".*"passwords","key":"${user}"`));
      const text = await helm([
        'template',
        'db',
        chart,
        '--show-only=templates/users.yaml',
        ...valueArguments(values),
      ]);
      const { data } = parse(text) as { data: { 'users.json': string } };
      const { users, roles } = JSON.parse(data['users.json']) as Record<'users' | 'roles', object[]>;
      assert.deepEqual(users.at(-1), {
        name: user,
        roles: [user],
        passwordFile: `/etc/kvraft-passwords/${user}`,
      });
      assert.deepEqual(roles, user === 'admin' ? [] : [{ name: user, read: [], write: [], backup: true }]);
    }
  });

  test('generates no users or passwords if it cannot see the cluster', async () => {
    assert.doesNotMatch(JSON.stringify(await manifestsOf({})), /db-credentials|db-users/);
    await assert.rejects(render({ auth: { enabled: true } }), { stderr: /requires auth\.secretName/ });
  });

  test('gives the backup the cluster secret if there are no users', async () => {
    const specOf = await render({ auth: { generate: false }, backup: { enabled: true } });
    assert.match(
      JSON.stringify(specOf('Deployment').template),
      /"KVRAFT_CLUSTER_SECRET".*"key":"cluster-secret"/,
    );
  });

  test('a role keeps its Redis commands and rules', async () => {
    const shop = { deny: ['keys'], allow: ['latency'], rules: ['%R~*:totals', '&news', '+@read', '-scan'] };
    const values = valueArguments({ auth: { ...auth, roles: { shop } } });
    const text = await helm(['template', 'db', chart, '--show-only=templates/users.yaml', ...values]);
    const { data } = parse(text) as { data: { 'users.json': string } };
    const { roles } = JSON.parse(data['users.json']) as { roles: object[] };
    assert.deepEqual(roles, [{ name: 'shop', read: [], write: [], ...shop }]);
  });

  test('is the source of the plain manifests', () => {
    const script = join(root, 'scripts', 'manifests.mjs');
    execFileSync(process.execPath, [script, '--check', '--helm', programFile('helm')]);
  });

  test('refuses mistakes, and names the value', async () => {
    const mistakes: readonly (readonly [object, RegExp])[] = [
      [{ replica: 5 }, /'replica' not allowed/],
      [{ replicas: 4 }, /replicas.*must be one of 1, 3, 5, 7, 9/],
      [{ storage: { size: '10GB' } }, /storage\/size/],
      [{ resources: { limits: { memory: '2048m' } } }, /resources\/limits\/memory/],
      [{ image: { repository: 'example:5000/kvraft:1' } }, /image\/repository/],
      [{ ports: { redis: 80 } }, /ports\/redis/],
      [{ ports: { http: 0 } }, /ports\/http/],
      [{ ports: { redis: 8000 } }, /ports.client and ports.redis are both 8000/],
      [{ ports: { sentinel: 26379 } }, /ports.sentinel requires ports.redis/],
      [{ config: { founding: 'majority' } }, /'founding' not allowed/],
      [{ config: { auditLog: { file: '/var/log/audit.log' } } }, /config\/auditLog\/file/],
      [{ podDisruptionBudget: { maxUnavailable: 2 } }, /must be at most 1.*quorum of 3 servers/],
      [{ podLabels: { app: 'web' } }, /cannot set the label app/],
      [{ commonLabels: { app: 'web' } }, /commonLabels cannot set the label app/],
      [{ fullnameOverride: 'db.prod' }, /the name db.prod must start with a letter/],
      [{ image: { digest: 'abc' } }, /image\/digest/],
      [{ config: { heartbeatIntervalMs: 200 } }, /\(500\) must be at least four times.*\(200\)/],
      [{ extraEnv: [{ name: 'KVRAFT_PATH', value: '/tmp' }] }, /extraEnv cannot set KVRAFT_PATH/],
      [{ extraVolumes: [{ name: 'data', emptyDir: {} }] }, /extraVolumes cannot have the name data/],
      [{ service: { loadBalancerSourceRanges: ['10.0.0.0/8'] } }, /require service.type LoadBalancer/],
      [{ service: { type: 'NodePort', nodePorts: { redis: 30379 } } }, /nodePorts.redis is not an enabled/],
      [{ networkPolicy: { clients: [{ matchLabels: {} }] } }, /networkPolicy\/clients\/0/],
      [{ tls: { enabled: true } }, /requires tls.secretName/],
      [{ tls: { clientCertAuth: true } }, /no effect without tls.enabled/],
      [{ auth: { users: { ada: { roles: [] } } } }, /no effect without auth.enabled/],
      [
        { auth: { ...auth, users: { ada: { roles: ['shop'] } } } },
        /users.ada: the role shop is not in auth.roles/,
      ],
      [
        { auth: { ...auth, users: { ada: { roles: [], password: 'secret' } } } },
        /auth\/users\/ada\/password/,
      ],
      [{ backup: { every: 'hourly' } }, /backup\/every/],
      [{ backup: { continuous: { enabled: true } } }, /without backup\.enabled/],
      [{ auth: { generate: false }, backup: { user: 'saver' } }, /without auth\.enabled/],
      [{ auth: { ...auth, roles: { shop: {} } }, backup: { enabled: true, user: 'shop' } }, /name is taken/],
    ];
    for (const [values, reason] of mistakes) await assert.rejects(render(values), { stderr: reason });
    await assert.rejects(render({}, 'db.prod'), { stderr: /release name/ });
  });

  test('allows only settings that a server accepts, at both ends of their ranges', async () => {
    const schema = JSON.parse(readFileSync(join(chart, 'values.schema.json'), 'utf8')) as {
      properties: { config: { properties: Record<string, { minimum?: number; maximum?: number }> } };
    };
    const others = {
      ...{
        httpHosts: ['kv.example'],
        protectedMode: false,
        publicMetrics: true,
        publicSentinel: true,
        leaseReads: true,
        etcdCompacts: false,
        redisAnnounce: ['kv-{id}.example.com'],
        sentinelAnnounce: ['0=example.com:26379'],
        redisMasterName: 'main',
      },
      ...{ auditLog: { file: '/var/lib/kvraft/audit.log' }, finishUpgrade: 'manual', historyMsMax: '1d' },
      ...{ requestTimeoutMs: '10s', heartbeatIntervalMs: 100, electionTimeoutMs: '1s', diskStallMsMax: '5s' },
      scrubIntervalMs: '1d',
      etcdMemberPrefix: 'etcd-',
      redisVersion: '7.4.0',
    } as Record<string, unknown>;
    for (const end of ['minimum', 'maximum'] as const) {
      const settings = Object.entries(schema.properties.config.properties).map(([name, range]) => [
        name,
        range[end] ?? others[name] ?? assert.fail(`no example of ${name}`),
      ]);
      const { history } = await configOf({ config: Object.fromEntries(settings) as object });
      assert.equal(history.msMax, 86_400_000);
    }
  });

  test('accepts the same durations as a server', async () => {
    const ranges = {
      heartbeatIntervalMs: [10, 60_000],
      electionTimeoutMs: [50, 600_000],
      diskStallMsMax: [100, 600_000],
      requestTimeoutMs: [1, 3_600_000],
      historyMsMax: [1_000, 365 * 86_400_000],
      scrubIntervalMs: [0, 365 * 86_400_000],
    } as const;
    const base = { heartbeatIntervalMs: 10, electionTimeoutMs: '10m' };
    const configs = [
      ...Object.entries(ranges).flatMap(([name, [min, max]]) =>
        [min - 1, min, max, max + 1].map((value) => ({ ...base, [name]: value })),
      ),
      ...[125, 126].map((heartbeatIntervalMs) => ({ heartbeatIntervalMs })),
      ...['1m0.5s', '1m499ms'].map((electionTimeoutMs) => ({
        heartbeatIntervalMs: '15.125s',
        electionTimeoutMs,
      })),
      ...['52w1d', '52w25h'].map((historyMsMax) => ({ historyMsMax })),
      ...['0', '0s', '0.1ms'].flatMap((text) => [{ scrubIntervalMs: text }, { requestTimeoutMs: text }]),
    ];
    const accepts = (check: () => unknown): Promise<boolean> =>
      Promise.resolve()
        .then(check)
        .then(
          () => true,
          () => false,
        );
    for (const config of configs) {
      const text = JSON.stringify({
        ...config,
        servers: [{ Id: 0, Hostname: 'a', ClientPort: 1, LogPort: 2 }],
      });
      assert.equal(
        await accepts(() => render({ config })),
        await accepts(() => parseConfig(text, 'c')),
        text,
      );
    }
  });

  test('passes the usual values to the pods and the Service', async () => {
    const digest = `sha256:${'a'.repeat(64)}`;
    const avoided = { topologyKey: 'rack', labelSelector: { matchLabels: { app: 'web' } } };
    const nodeAffinity = { preferredDuringSchedulingIgnoredDuringExecution: [] };
    const zones = {
      topologyKey: 'topology.kubernetes.io/zone',
      maxSkew: 2,
      whenUnsatisfiable: 'DoNotSchedule',
    };
    const [variable, source] = [{ name: 'TZ', value: 'UTC' }, { configMapRef: { name: 'settings' } }];
    const [volume, mount] = [
      { name: 'scratch', emptyDir: {} },
      { name: 'scratch', mountPath: '/scratch' },
    ];
    const sidecar = { name: 'sidecar', image: 'sidecar' };
    const service = {
      type: 'LoadBalancer',
      loadBalancerSourceRanges: ['10.0.0.0/8'],
      loadBalancerClass: 'a/b',
    };
    const values = {
      ...{ fullnameOverride: 'store', nameOverride: 'kv', service, backup: { enabled: true } },
      ...{ commonLabels: { team: 'web' }, commonAnnotations: { owner: 'ada' } },
      ...{ image: { digest, pullSecrets: ['a'] }, imagePullSecrets: [{ name: 'b' }] },
      ...{ global: { imagePullSecrets: ['c'] }, securityContext: { readOnlyRootFilesystem: false } },
      ...{ extraEnv: [variable], extraEnvFrom: [source], extraVolumes: [volume], extraVolumeMounts: [mount] },
      ...{ extraContainers: [sidecar], extraInitContainers: [sidecar], topologySpreadConstraints: [zones] },
      affinity: {
        nodeAffinity,
        podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [avoided] },
      },
      resources: { requests: { memory: '512Mi' }, limits: { memory: '0.5Gi' } },
    };
    const manifests = await manifestsOf(values);
    for (const { metadata } of manifests) {
      assert.match(metadata.name, /^store\b/);
      assert.deepEqual(
        [metadata.labels['team'], metadata.annotations['owner']],
        ['web', 'ada'],
        metadata.name,
      );
    }
    const specOf = (kind: string): Manifest['spec'] =>
      manifests.findLast((each) => each.kind === kind)?.spec ?? assert.fail(`no ${kind}`);
    assert.deepEqual(specOf('Service'), { ...specOf('Service'), ...service });
    const { spec } = specOf('StatefulSet').template;
    const [server, other] = spec.containers;
    const labelSelector = { matchLabels: { app: 'store' } };
    const required = [{ topologyKey: 'kubernetes.io/hostname', labelSelector }, avoided];
    assert.deepEqual(spec, {
      ...spec,
      affinity: {
        nodeAffinity,
        podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: required },
      },
      topologySpreadConstraints: [{ ...zones, labelSelector }],
      imagePullSecrets: ['a', 'b', 'c'].map((name) => ({ name })),
      initContainers: [sidecar],
    });
    assert.deepEqual(server, {
      ...server,
      image: `kvraft:${programVersion}@${digest}`,
      envFrom: [source],
      securityContext: {
        allowPrivilegeEscalation: false,
        readOnlyRootFilesystem: false,
        capabilities: { drop: ['ALL'] },
      },
    });
    assert.deepEqual(
      [server.env.at(-1), server.volumeMounts.at(-1), spec.volumes.at(-1), other],
      [variable, mount, volume, sidecar],
    );
  });

  test('accepts any memory limit, and lowers the request to it', async () => {
    for (const memory of ['128Mi', '384Mi', '0.5G']) {
      const manifests = await manifestsOf({ resources: { limits: { memory } } });
      const [server] = manifests.find(({ kind }) => kind === 'StatefulSet')!.spec.template.spec.containers;
      assert.deepEqual(server, {
        ...server,
        resources: { limits: { memory }, requests: { cpu: '500m', memory } },
      });
    }
  });

  test('gives the volume template the type that the API server reports, so that Argo CD sees no difference', async () => {
    const [claim] = (await render({}))('StatefulSet').volumeClaimTemplates;
    assert.deepEqual(claim, { ...claim, apiVersion: 'v1', kind: 'PersistentVolumeClaim' });
  });

  test('passes each TLS mode to the servers', async () => {
    for (const mode of ['allow', 'prefer', 'require'])
      assert.equal((await configOf({ tls: { ...tls, mode } })).tls?.mode, mode);
  });

  test('restricts the ports to the listed clients and its own pods', async () => {
    const web = { namespaceSelector: { matchLabels: { team: 'web' } } };
    const podsOf = (app: string): object => ({ podSelector: { matchLabels: { app } } });
    const specOf = await render({ ports: { redis: 6379 }, networkPolicy: { clients: [web] } });
    assert.deepEqual(specOf('NetworkPolicy').ingress, [
      {
        ports: ['client', 'http', 'redis'].map((port) => ({ port })),
        from: [podsOf('db'), podsOf('db-backup'), web],
      },
      { ports: [{ port: 'log' }], from: [podsOf('db')] },
    ]);
  });

  test('refuses values whose clients protected mode would shut out, and opens nothing by itself', async () => {
    const serviceMonitor = { enabled: true };
    const optional = { ...auth, required: false };
    await assert.rejects(render({ serviceMonitor, auth: { generate: false } }), {
      stderr: /config\.publicMetrics=true/,
    });
    await assert.rejects(render({ auth: optional }), { stderr: /config\.protectedMode=false/ });
    for (const [values, expected] of [
      [{ serviceMonitor, config: { publicMetrics: true } }, [true, true]],
      [{ serviceMonitor, auth }, [true, false]],
      [{ serviceMonitor, tls: { ...tls, clientCertAuth: true } }, [true, false]],
      [{ serviceMonitor, config: { protectedMode: false } }, [false, false]],
      [{ auth: optional, config: { protectedMode: false } }, [false, false]],
    ] as const) {
      const { protectedMode, publicMetrics } = await configOf(values);
      assert.deepEqual([protectedMode, publicMetrics], expected);
    }
  });

  test('gives Prometheus its credentials, and uses TLS once every server has it', async () => {
    const endpointOf = async (mode: string): Promise<object | undefined> =>
      (await render({ tls: { ...tls, mode }, auth, serviceMonitor: { enabled: true } }))('ServiceMonitor')
        .endpoints[0];
    const plain = {
      ...{ port: 'http', path: '/metrics', interval: '30s' },
      basicAuth: {
        username: { name: 'db-prometheus', key: 'username' },
        password: { name: 'passwords', key: 'prometheus' },
      },
    };
    assert.deepEqual(await endpointOf('allow'), plain);
    const tlsConfig = { serverName: 'db.shop.svc', ca: { secret: { name: 'certificate', key: 'ca.crt' } } };
    assert.deepEqual(await endpointOf('prefer'), { ...plain, scheme: 'https', tlsConfig });
  });
});
