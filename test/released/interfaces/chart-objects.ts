import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseAllDocuments, stringify } from 'yaml';
import { chartOf, helm, valueArguments } from '../../support/helm.ts';
import { whyWithout } from '../../support/programs.ts';
import { fieldsIn, setOf, type FileInterface } from './interface.ts';

interface Installation {
  readonly values: object;
  /** Installs the chart as a dependency with this alias. */
  readonly alias?: string;
}

interface Manifest {
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly labels?: object };
  readonly spec?: Readonly<Record<string, unknown>>;
}

/** The fields of a spec that cannot even grow, because they select pods or Kubernetes refuses to update them. */
const FIXED_FIELDS = [
  ...['selector', 'podSelector', 'clusterIP', 'serviceName', 'podManagementPolicy', 'volumeClaimTemplates'],
  ...['accessModes', 'storageClassName', 'volumeMode', 'resources'],
];

/** The paths of the names of containers, claims, Secrets and their keys. */
const NAME_PATH =
  /(containers\[\]\.name|claimName|serviceAccountName|\.secret\w*\.(name|key|items\[\]\.key))$/;

/** The name of the loader's Job ends with a hash of its template, which includes the version. */
const JOB_HASH = /(?<=-load)-[0-9a-f]{8}$/;

/** The strings in `installations` that start with `my-` show which objects each value reaches. */
const MARKER = /\bmy-[a-z\d-]+/g;
const marked = (name: string): object => ({ [`my-${name}`]: 'a' });

const installations: readonly Installation[] = [
  { values: {} },
  { values: { nameOverride: 'store', backup: { enabled: true } } },
  { values: { fullnameOverride: 'store', backup: { enabled: true, continuous: { enabled: true } } } },
  { values: {}, alias: 'kvraft' },
  { values: {}, alias: 'sessionStore' },
  {
    values: {
      replicas: 5,
      image: { repository: 'my-image', tag: 'my-tag', pullSecrets: ['my-pull-secret'] },
      clusterSecretName: 'my-cluster-secret',
      storage: { size: '20Gi', className: 'my-class' },
      ports: {
        client: 7000,
        http: 7100,
        peer: 7200,
        etcd: 2379,
        redis: 6379,
        sentinel: 26379,
        memcached: 11211,
      },
      config: { redisMasterName: 'my-master', httpHosts: ['my-host'] },
      tls: { enabled: true, secretName: 'my-tls', clientCertAuth: true, clientSecretName: 'my-client-tls' },
      auth: {
        enabled: true,
        secretName: 'my-passwords',
        roles: { 'my-role': { read: ['my-reads'], write: ['my-writes'] } },
        users: { 'my-user': { roles: ['my-role'] } },
      },
      backup: {
        enabled: true,
        user: 'my-backup-user',
        storage: { size: '80Gi', className: 'my-backup-class' },
      },
      serviceMonitor: { enabled: true, labels: marked('monitor-label') },
    },
  },
  {
    values: {
      commonLabels: marked('label'),
      commonAnnotations: marked('annotation'),
      podLabels: marked('pod-label'),
      podAnnotations: marked('pod-annotation'),
      statefulSetAnnotations: marked('set-annotation'),
      serviceAccount: { annotations: marked('account-annotation') },
      service: {
        type: 'LoadBalancer',
        labels: marked('service-label'),
        annotations: marked('service-annotation'),
        loadBalancerClass: 'my-balancer',
        nodePorts: { client: 30800 },
      },
      networkPolicy: { clients: [{ podSelector: { matchLabels: marked('client') } }] },
      nodeSelector: marked('node'),
      tolerations: [{ key: 'my-taint' }],
      priorityClassName: 'my-priority',
      topologySpreadConstraints: [{ topologyKey: 'my-rack', maxSkew: 1, whenUnsatisfiable: 'DoNotSchedule' }],
      extraEnv: [{ name: 'A', value: 'my-variable' }],
      extraEnvFrom: [{ secretRef: { name: 'my-variables' } }],
      extraVolumes: [{ name: 'extra', configMap: { name: 'my-files' } }],
      extraVolumeMounts: [{ name: 'extra', mountPath: '/my-mount' }],
      extraInitContainers: [{ name: 'my-init' }],
      extraContainers: [{ name: 'my-sidecar' }],
      backup: {
        enabled: true,
        s3: {
          url: 's3://my-bucket',
          endpoint: 'https://my-s3.example',
          region: 'my-region',
          secretName: 'my-keys',
        },
        serviceAccountName: 'my-backup-account',
        podLabels: marked('backup-label'),
        podAnnotations: marked('backup-annotation'),
        extraEnv: [{ name: 'A', value: 'my-backup-variable' }],
      },
    },
  },
  {
    values: {
      redis: {
        ...{ enabled: true, config: { maxmemory: '1gb' }, secretName: 'my-passwords', passwordKey: 'my-key' },
        users: { 'my-worker': '~bull:* &* +@all -@admin' },
        initialData: {
          url: 'rediss://my-redis',
          secretName: 'my-redis-password',
          caSecretName: 'my-redis-ca',
        },
      },
      ports: { sentinel: 26379 },
      backup: { enabled: true, storage: { existingClaim: 'my-backups' } },
      serviceMonitor: { enabled: true },
      prometheusRule: { enabled: true, labels: marked('rule-label') },
    },
  },
  {
    values: {
      replicas: 1,
      redis: {
        enabled: true,
        requirePassword: false,
        initialData: { claimName: 'my-dumps', path: 'dump.rdb' },
      },
      storage: { existingClaim: 'my-data' },
    },
  },
  { values: { storage: { ephemeral: true } } },
];

async function render(chart: string, values: object): Promise<Manifest[]> {
  const text = await helm(['template', 'shop', chart, '--namespace=production', ...valueArguments(values)]);
  return parseAllDocuments(text).flatMap((document) => (document.toJS() as Manifest | null) ?? []);
}

async function renderAsDependency(chart: string, alias: string, values: object): Promise<Manifest[]> {
  const parent = mkdtempSync(join(tmpdir(), 'kvraft-chart-'));
  try {
    const dependencies = [{ name: 'kvraft', version: '>=0.0.0-0', alias }];
    writeFileSync(
      join(parent, 'Chart.yaml'),
      stringify({ apiVersion: 'v2', name: 'parent', version: '1.0.0', dependencies }),
    );
    cpSync(chart, join(parent, 'charts', 'kvraft'), { recursive: true });
    return await render(parent, { [alias]: values });
  } finally {
    rmSync(parent, { recursive: true });
  }
}

/** Formats a value as one line, so that an added field counts as a change but the order of fields does not. */
const exactly = (value: unknown): string =>
  stringify(value ?? null, { sortMapEntries: true, collectionStyle: 'flow', lineWidth: 0 }).trim();

/** The parts of an object on which an upgrade, or the user's other objects, depend. */
function describe(manifest: Manifest): object {
  const { metadata, spec = {} } = manifest;
  const fields = fieldsIn(spec);
  const valuesAt = (pattern: RegExp): unknown[] =>
    fields.flatMap(([path, value]) => (pattern.test(path) ? value : []));
  const parts = {
    labels: metadata.labels ?? {},
    fixed: FIXED_FIELDS.filter((name) => name in spec).map((name) => `${name}: ${exactly(spec[name])}`),
    ports: setOf(valuesAt(/\bports$/).map(exactly)),
    mounts: setOf(valuesAt(/\.volumeMounts$/).map(exactly)),
    paths: setOf(
      valuesAt(/\.env$/)
        .map(exactly)
        .filter((variable) => /\bKVRAFT_(PATH|CONFIG)\b/.test(variable)),
    ),
    names: setOf(valuesAt(NAME_PATH)),
    values: setOf(JSON.stringify(manifest).match(MARKER) ?? []),
  };
  return Object.fromEntries(Object.entries(parts).filter(([, part]) => Object.keys(part).length > 0));
}

/** The objects that the chart renders. A renamed StatefulSet or volume claim would start an empty cluster. */
export const chartObjects: FileInterface<Installation> = {
  name: 'chart-objects',
  users: 'installations of the Helm chart',
  whyUnavailable: () => whyWithout('helm'),
  requests: () => installations,
  open: ({ build }) => ({
    async answer({ values, alias }) {
      const chart = chartOf(build);
      const manifests = await (alias === undefined
        ? render(chart, values)
        : renderAsDependency(chart, alias, values));
      return Object.fromEntries(
        manifests.map((each) => [`${each.kind}/${each.metadata.name.replace(JOB_HASH, '')}`, describe(each)]),
      );
    },
  }),
};
