import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { Command } from 'commander';
import { parse, parseAllDocuments } from 'yaml';
import { createServer } from 'kvraft';
import { loadCommands } from '#dist/cli/commands.js';
import { ownId } from '#dist/cli/own-id.js';
import { parseConfig, type ClusterConfig } from '#dist/server/config.js';
import { Authority } from '#dist/tls/authority.test-support.js';
import { freePorts } from '../support/ports.ts';
import { root } from '../support/root.ts';

const read = (name: string): string => readFileSync(join(root, 'deploy', name), 'utf8');

const dockerfile = read('Dockerfile');
/** The environment variables that the image sets. */
const environment = Object.fromEntries(
  [...dockerfile.matchAll(/\b(KVRAFT_\w+)=(\S+)/g)].map(([, name = '', value = '']) => [name, value]),
);
const exposed = /^EXPOSE (.*)$/m.exec(dockerfile)?.[1]?.split(' ').map(Number);

/** The configuration as a container reads it. */
function configOf(json: string): ClusterConfig {
  const { KVRAFT_CONFIG = '', ...variables } = environment;
  const config = parseConfig(json, KVRAFT_CONFIG, { environment });
  assert.deepEqual(
    config.variables,
    Object.keys(variables),
    'servers read every variable that the image sets',
  );
  for (const { listeners, logPort } of config.servers)
    assert.deepEqual([...listeners.map(({ port }) => port), logPort], exposed);
  return config;
}

/** The server ID that each host name resolves to. */
const idsOf = ({ servers }: ClusterConfig, machines: readonly string[]): number[] =>
  machines.map((machine) => ownId('server', servers, {}, machine));

interface Port {
  readonly name: string;
  readonly port: number;
  readonly containerPort: number;
}
interface Probe {
  readonly exec: { readonly command: readonly string[] };
}
interface Manifest {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly data: Record<string, string>;
  readonly spec: {
    readonly ports: readonly Port[];
    readonly replicas: number;
    readonly serviceName: string;
    readonly template: {
      readonly spec: {
        readonly containers: readonly {
          readonly args?: readonly string[];
          readonly ports: readonly Port[];
          readonly readinessProbe: Probe;
          readonly livenessProbe: Probe;
          readonly volumeMounts: readonly { readonly mountPath: string }[];
        }[];
        readonly volumes: readonly { readonly projected: { readonly sources: readonly object[] } }[];
      };
    };
  };
}

test('every Kubernetes pod finds its configuration, ID, data directory and ports', () => {
  const manifests = parseAllDocuments(read('kubernetes.yaml')).map((each) => {
    assert.deepEqual(each.errors, []);
    return each.toJS() as Manifest;
  });
  const find = (kind: string, name = 'kvraft'): Manifest => {
    const found = manifests.find((each) => each.kind === kind && each.metadata.name === name);
    assert.ok(found, `${kind} ${name}`);
    return found;
  };
  const { replicas, serviceName, template } = find('StatefulSet').spec;
  const config = configOf(find('ConfigMap').data['config.json'] ?? '');
  const pods = Array.from({ length: replicas }, (_, at) => `kvraft-${at}`);
  assert.deepEqual(
    config.servers.map(({ hostname }) => hostname),
    pods.map((pod) => `${pod}.${serviceName}`),
  );
  assert.deepEqual(
    idsOf(config, pods),
    config.servers.map(({ id }) => id),
  );
  const [container] = template.spec.containers;
  assert.ok(container);
  assert.deepEqual(
    container.ports.map(({ containerPort }) => containerPort),
    exposed,
  );
  assert.deepEqual(
    find('Service', serviceName).spec.ports.map(({ port }) => port),
    exposed,
  );
  const { sources } = template.spec.volumes[0]?.projected ?? { sources: [] };
  assert.deepEqual(sources, [{ configMap: { name: 'kvraft' } }, { secret: { name: 'kvraft' } }]);
  assert.equal(config.secret?.file, join(environment['KVRAFT_CONFIG'] ?? '', '..', 'cluster-secret'));
  const mounted = container.volumeMounts.map(({ mountPath }) => mountPath);
  assert.deepEqual(mounted, [join(environment['KVRAFT_CONFIG'] ?? '', '..'), environment['KVRAFT_PATH']]);
});

test('the health checks run a valid command', async () => {
  const [, healthcheck = '[]'] = /^HEALTHCHECK .* CMD (.*)$/m.exec(dockerfile) ?? [];
  const manifest = parseAllDocuments(read('kubernetes.yaml')).at(-1)?.toJS() as Manifest;
  const [container] = manifest.spec.template.spec.containers;
  const calls = [
    JSON.parse(healthcheck) as string[],
    container?.readinessProbe.exec.command ?? [],
    container?.livenessProbe.exec.command ?? [],
  ];
  for (const [program, name = '', ...options] of calls) {
    assert.equal(program, 'kvraft');
    const known = new Command();
    await loadCommands(known, name);
    const command = known.commands.find((each) => each.name() === name);
    assert.deepEqual(command?.parseOptions(options), { operands: [], unknown: [] });
  }
});

test('the scheduled backups run a valid command with valid options', async () => {
  const [, start = ''] = /^ExecStart=\/usr\/bin\/env kvraft (.*)$/m.exec(read('kvraft-backup.service')) ?? [];
  const deployment = parseAllDocuments(read('kubernetes-backup.yaml')).at(-1)?.toJS() as Manifest;
  for (const [name = '', ...args] of [
    start.split(' '),
    deployment.spec.template.spec.containers[0]?.args ?? [],
  ]) {
    const program = new Command();
    await loadCommands(program, name);
    const command = program.commands.find((each) => each.name() === name);
    const { operands, unknown } = command?.parseOptions(args) ?? {};
    assert.deepEqual([operands?.length, unknown], [1, []]);
    assert.equal(command?.opts()['every'], 3_600_000);
  }
});

interface Container {
  readonly hostname: string;
  readonly volumes: readonly string[];
  readonly environment: Record<string, string>;
}

test('every Docker Compose container finds its ID and data directory', () => {
  const { services, configs } = parse(read('compose.yaml'), { merge: true }) as {
    readonly services: Record<string, Container>;
    readonly configs: { readonly config: { readonly content: string } };
  };
  const config = configOf(configs.config.content);
  const containers = Object.values(services);
  for (const { environment } of containers)
    assert.match(environment['KVRAFT_CLUSTER_SECRET'] ?? '', /^\$\{KVRAFT_CLUSTER_SECRET:\?/);
  const ids = idsOf(
    config,
    containers.map(({ hostname }) => hostname),
  );
  assert.deepEqual(
    ids,
    config.servers.map(({ id }) => id),
  );
  assert.deepEqual(
    containers.flatMap(({ volumes }) => volumes),
    ids.map((id) => `data-${id}:${environment['KVRAFT_PATH']}`),
  );
});

test('servers export every metric that the dashboard and the alerts use', async (context) => {
  const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  context.after(() => rmSync(folder, { recursive: true }));
  const tls = await (await Authority.create(folder)).issue('server', { hosts: ['localhost'] });
  const [clientPort = 0, logPort = 0, httpPort = 0] = await freePorts(3);
  const config = { servers: [{ id: 0, clientPort, logPort, httpPort }], tls };
  await using _ = await createServer({ id: 0, config, dataDir: join(folder, 'data') });
  const request = get({ host: 'localhost', port: httpPort, path: '/metrics', ca: readFileSync(tls.ca) });
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  const reported = new Set(
    [...(await text(response)).matchAll(/^# TYPE (\w+) (\w+)$/gm)].map(([, name, type]) =>
      type === 'histogram' ? `${name}_bucket` : name,
    ),
  );

  const { groups } = parse(read('alerts.yaml')) as {
    readonly groups: readonly { readonly rules: readonly { readonly expr: string }[] }[];
  };
  const { panels } = JSON.parse(read('grafana.json')) as {
    readonly panels: readonly { readonly targets: readonly { readonly expr: string }[] }[];
  };
  const asked = [...groups.flatMap(({ rules }) => rules), ...panels.flatMap(({ targets }) => targets)];
  for (const { expr } of asked) {
    const names = [...expr.matchAll(/\b(\w+)\{/g)].map(([, name = '']) => name);
    assert.ok(names.length > 0, expr);
    for (const name of names) assert.ok(name === 'up' || reported.has(name), `${name} in ${expr}`);
  }
});
