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
import { loadCommands } from '#dist/cli/registry/commands.js';
import { ownId } from '#dist/operations/config/own-id.js';
import { parseConfig, type ClusterConfig } from '#dist/server/config/config.js';
import { Authority } from '../../support/common/tls/authority.ts';
import { imageVariables } from '../../support/kubelet.ts';
import { freePorts } from '../../support/ports.ts';
import { root } from '../../support/root.ts';

const read = (name: string): string => readFileSync(join(root, 'deploy', name), 'utf8');

const environment = imageVariables();
/** The stage of the default image. */
const dockerfile =
  read('Dockerfile')
    .split(/^FROM /m)
    .at(-1) ?? '';
const exposed = /^EXPOSE (.*)$/m.exec(dockerfile)?.[1]?.split(' ').map(Number);

/** The configuration as a container reads it. */
function configOf(json: string): ClusterConfig {
  const { KVRAFT_IMAGE_CONFIG = '', ...variables } = environment;
  const config = parseConfig(json, KVRAFT_IMAGE_CONFIG, { environment });
  assert.deepEqual(
    config.variables,
    Object.keys(variables),
    'servers read every variable that the image sets',
  );
  for (const { listeners, logPort } of config.servers)
    assert.deepEqual(new Set([...listeners.map(({ port }) => port), logPort]), new Set(exposed));
  return config;
}

/** The server ID that each host name resolves to. */
const idsOf = ({ servers }: ClusterConfig, machines: readonly string[]): number[] =>
  machines.map((machine) => ownId('server', servers, {}, machine));

interface Probe {
  readonly exec: { readonly command: readonly string[] };
}
interface Manifest {
  readonly spec: {
    readonly template: {
      readonly spec: {
        readonly containers: readonly {
          readonly args?: readonly string[];
          readonly ports: readonly { readonly containerPort: number }[];
          readonly readinessProbe: Probe;
          readonly livenessProbe: Probe;
        }[];
      };
    };
  };
}

test('the Kubernetes pods use the ports that the image exposes', () => {
  const manifest = parseAllDocuments(read('kubernetes.yaml')).at(-1)?.toJS() as Manifest;
  const ports = manifest.spec.template.spec.containers[0]?.ports.map(({ containerPort }) => containerPort);
  assert.deepEqual(
    ports?.filter((port) => exposed?.includes(port)),
    [8_000, 8_100, 9_000],
  );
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

for (const [kind, manifest, optionsLine, everyMs] of [
  ['scheduled', 'kubernetes-backup.yaml', /^Environment="BACKUP_OPTIONS=(.*)"$/m, 3_600_000],
  ['continuous', 'kubernetes-continuous-backup.yaml', /^# .* BACKUP_OPTIONS=(.*)$/m, 86_400_000],
] as const) {
  test(`the ${kind} backups run a valid command with valid options`, async () => {
    const unit = read('kvraft-backup.service');
    const [, start = ''] = /^ExecStart=\/usr\/bin\/env kvraft (.*)$/m.exec(unit) ?? [];
    const deployment = parseAllDocuments(read(manifest)).at(-1)?.toJS() as Manifest;
    for (const [name = '', ...args] of [
      start.replace('$BACKUP_OPTIONS', optionsLine.exec(unit)?.[1] ?? '').split(' '),
      deployment.spec.template.spec.containers[0]?.args ?? [],
    ]) {
      const program = new Command();
      await loadCommands(program, name);
      const command = program.commands.find((each) => each.name() === name);
      const { operands, unknown } = command?.parseOptions(args) ?? {};
      assert.deepEqual([operands?.length, unknown], [1, []]);
      assert.equal(command?.opts()['every'], everyMs);
    }
  });
}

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
  const request = get({
    host: 'localhost',
    port: httpPort,
    path: '/metrics?queue=0/jobs',
    ca: readFileSync(tls.ca),
  });
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  const reported = new Set(
    [...(await text(response)).matchAll(/^# TYPE (\w+) (\w+)$/gm)].flatMap(([, name, type]) =>
      type === 'histogram' ? [`${name}_bucket`, `${name}_count`] : name,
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
