/** The checks of the chart's Redis mode, storage and alerts that need no cluster. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { parse, parseAllDocuments } from 'yaml';
import { namesOf, ROWS } from '#dist/operations/redis-server/directives.js';
import { defaultSettings } from '#dist/operations/redis-server/settings.js';
import { parseLines } from '#dist/operations/redis-server/syntax.js';
import { applyDirectives, rowOf } from '#dist/operations/redis-server/translate.js';
import { directiveRules } from '../../support/chart-redis.ts';
import { chart, helm, valueArguments } from '../../support/helm.ts';
import { programFile, whyWithout } from '../../support/programs.ts';
import { root } from '../../support/root.ts';

interface Group {
  readonly rules: readonly { alert: string; expr: string; labels: Readonly<Record<string, string>> }[];
}

interface Manifest {
  readonly kind: string;
  readonly spec: {
    readonly template: {
      readonly metadata: { readonly annotations: Readonly<Record<string, string>> };
      readonly spec: { readonly volumes: readonly { readonly name: string }[] };
    };
    readonly ports: readonly object[];
    readonly groups: readonly Group[];
    readonly volumeClaimTemplates?: readonly object[];
  };
}

async function render(values: object): Promise<(kind: string) => Manifest['spec']> {
  const text = await helm(['template', 'db', chart, '--namespace=shop', ...valueArguments(values)]);
  const manifests = parseAllDocuments(text).map((document) => document.toJS() as Manifest);
  return (kind) => manifests.findLast((each) => each.kind === kind)?.spec ?? assert.fail(`no ${kind}`);
}

const redis = { enabled: true, secretName: 'passwords' };
const withRedis = (more: object): object => ({ redis: { ...redis, ...more } });

describe("the Helm chart's Redis mode", { skip: whyWithout('helm') }, () => {
  test('writes directives that a server accepts, whatever their types are in YAML', async () => {
    const config = {
      ...{ maxmemory: 2 ** 32, 'maxmemory-policy': 'allkeys-lru', appendonly: true, hz: 20, databases: null },
      ...{ save: ['', '900 1', '300 10'], 'cluster-enabled': false, 'skip-unsupported': true },
      ...{ 'rename-command': ['KEYS ""', 'FLUSHALL ""'], 'notify-keyspace-events': '' },
    };
    const { annotations } = (await render(withRedis({ config })))('StatefulSet').template.metadata;
    const lines = parseLines(annotations['kvraft/template'] ?? '', 'redis.conf');
    const settings = applyDirectives(lines, tmpdir(), defaultSettings({}));
    assert.deepEqual(settings.maxmemory, { bytes: 2 ** 32, evict: 'allkeys-lru' });
    assert.deepEqual([settings.port, settings.saveRules.length, settings.renamed.size], [6379, 2, 2]);
    assert.deepEqual([settings.files.isAppendOnly, settings.skipsUnsupported], [true, true]);
    assert.equal(settings.warnings.size, 0);
  });

  test('accepts no directive that a server refuses or warns about', () => {
    const rules = directiveRules();
    for (const name of ROWS.flatMap(namesOf).map((pattern) => pattern.replaceAll('*', 'x'))) {
      const { action, warns } = rowOf(name) ?? assert.fail(name);
      const rule = rules.find(({ names }) => new RegExp(names).test(name)) ?? assert.fail(name);
      if (action === 'refused' || warns) assert.ok(rule.refusal, name);
      else if (rule.refusal === undefined) assert.equal(rule.isIgnored === true, action === 'ignored', name);
    }
  });

  test('refuses what it cannot apply, and names the value', async () => {
    const url = 'redis://old';
    const mistakes: readonly (readonly [object, RegExp])[] = [
      [{ redis: { enabled: true } }, /requires redis\.secretName/],
      [{ redis: { config: { hz: 1 } } }, /redis\.config has no effect without redis\.enabled/],
      [{ redis: { initialData: { url } } }, /redis\.initialData has no effect without redis\.enabled/],
      [withRedis({ config: { maxmemroy: 1 } }), /maxmemroy: unknown directive/],
      [withRedis({ config: { maxmemory: '1Gi' } }), /maxmemory: expected a size/],
      [withRedis({ config: { 'maxmemory-policy': 'lru' } }), /expected one of .*allkeys-lru/],
      [withRedis({ config: { 'cluster-enabled': true } }), /kvraft has no Redis Cluster/],
      [withRedis({ config: { 'lua-time-limit': 1 } }), /would have no effect: scripts have a work budget/],
      [withRedis({ config: { requirepass: 'a' } }), /requirepass: use redis\.secretName/],
      [withRedis({ config: { timeout: '0\nport 1' } }), /redis\/config\/timeout/],
      [withRedis({ users: { ada: '~* >secret' } }), /ada cannot set or remove passwords/],
      [withRedis({ users: { ada: '~* "nopass"' } }), /ada cannot set or remove passwords/],
      [withRedis({ initialData: { url: 'redis://:a/b@old' } }), /cannot contain a password/],
      [withRedis({ initialData: { url, extraArgs: ['--check'] } }), /cannot have --check/],
      [withRedis({ initialData: { claimName: 'a', extraArgs: ['--yes'] } }), /cannot have --yes/],
      [withRedis({ initialData: { url }, config: { 'rename-command': ['ACL ""'] } }), /cannot hide ACL/],
      [withRedis({ config: { 'min-replicas-to-write': 3 } }), /must be below replicas/],
      [withRedis({ users: { default: '~*' } }), /default: this name is reserved/],
      [withRedis({ requirePassword: false }), /secretName has no effect with redis\.requirePassword=false/],
      [withRedis({ initialData: { url, claimName: 'a' } }), /either url or claimName/],
      [withRedis({ initialData: { path: 'a' } }), /path has no effect without redis\.initialData\.claimName/],
      [withRedis({ initialData: { url: 'redis://:secret@old' } }), /cannot contain a password/],
      [{ ...withRedis({ initialData: { url } }), storage: { ephemeral: true } }, /loaded only once/],
      [{ redis, auth: { enabled: true } }, /auth does not apply/],
      [{ redis, ports: { etcd: 2379 } }, /ports\.etcd does not apply/],
      [{ redis, ports: { http: 6379 } }, /ports\.http and ports\.redis are both 6379/],
      [{ redis, tls: { enabled: true, secretName: 'a', mode: 'allow' } }, /tls\.mode does not apply/],
      [{ redis, config: { protectedMode: false } }, /use redis\.requirePassword/],
      [{ redis, extraEnv: [{ name: 'KVRAFT_REPLICAS', value: '0' }] }, /cannot set KVRAFT_REPLICAS/],
      [{ redis, replicas: 5, podDisruptionBudget: { maxUnavailable: 2 } }, /must be 1 with redis\.enabled/],
      [{ storage: { existingClaim: 'a' } }, /requires replicas=1/],
      [{ storage: { ephemeral: true, className: 'a' } }, /only one of/],
      [{ backup: { storage: { existingClaim: 'a' }, s3: { url: 's3://a' } } }, /cannot be combined/],
      [{ prometheusRule: { enabled: true } }, /requires serviceMonitor\.enabled/],
    ];
    for (const [values, reason] of mistakes) await assert.rejects(render(values), { stderr: reason });
  });

  test('routes Sentinel clients to the Redis port', async () => {
    assert.deepEqual((await render({ redis, ports: { sentinel: 26379 } }))('Service').ports, [
      { name: 'http', port: 8100, targetPort: 'http' },
      { name: 'redis', port: 6379, targetPort: 'redis' },
      { name: 'sentinel', port: 26379, targetPort: 'redis' },
    ]);
  });

  test('uses existing claims or ephemeral storage, as the other mode does', async () => {
    const backup = { enabled: true, storage: { existingClaim: 'archive' } };
    for (const mode of [{}, { redis }])
      for (const [storage, volume] of [
        [{ existingClaim: 'old' }, { persistentVolumeClaim: { claimName: 'old' } }],
        [{ ephemeral: true, size: '1Gi' }, { emptyDir: {} }],
      ] as const) {
        const specOf = await render({ ...mode, replicas: 1, storage, backup });
        const { template, volumeClaimTemplates } = specOf('StatefulSet');
        assert.deepEqual(template.spec.volumes.at(-1), { name: 'data', ...volume });
        assert.equal(volumeClaimTemplates, undefined);
        assert.equal(JSON.stringify(template).includes('"ephemeral-storage":"1Gi"'), 'ephemeral' in storage);
        assert.match(JSON.stringify(specOf('Deployment')), /"claimName":"archive"/);
        assert.throws(() => specOf('PersistentVolumeClaim'));
      }
  });

  test(
    'has every alert, for the job and namespace of its release',
    { skip: whyWithout('promtool') },
    async (t) => {
      const monitored = { redis, serviceMonitor: { enabled: true } };
      const specOf = await render({
        ...monitored,
        prometheusRule: { enabled: true, disabled: ['KvraftBackupOld'] },
      });
      const { groups } = specOf('PrometheusRule');
      const source = parse(readFileSync(join(root, 'deploy', 'alerts.yaml'), 'utf8')) as { groups: Group[] };
      const rulesIn = (all: readonly Group[]): Group['rules'] => all.flatMap(({ rules }) => rules);
      assert.deepEqual(
        rulesIn(groups).map(({ alert }) => alert),
        rulesIn(source.groups).flatMap(({ alert }) => (alert === 'KvraftBackupOld' ? [] : alert)),
      );
      for (const { alert, expr, labels } of rulesIn(groups)) {
        assert.match(expr, /\{job="db",namespace="shop"/, alert);
        assert.doesNotMatch(expr, /job=(?!"db",namespace="shop")/, alert);
        assert.deepEqual([labels['job'], labels['namespace']], ['db', 'shop'], alert);
      }
      const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
      t.after(() => rmSync(directory, { recursive: true }));
      writeFileSync(join(directory, 'rules.json'), JSON.stringify({ groups }));
      execFileSync(programFile('promtool'), ['check', 'rules', join(directory, 'rules.json')]);
      await assert.rejects(
        render({ ...monitored, prometheusRule: { enabled: true, disabled: ['Nothing'] } }),
        {
          stderr: /unknown alert Nothing/,
        },
      );
    },
  );
});
