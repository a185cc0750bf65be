/** Compares the values that the Helm chart accepts with those that a server and Kubernetes accept. */
import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { Ajv } from 'ajv';
import * as fc from 'fast-check';
import { parse } from 'yaml';
import { KvraftError } from '#dist/common/errors.js';
import { parseConfig } from '#dist/server/config/config.js';
import { CHART_SETTINGS } from '../../support/chart-settings.ts';
import { chart, helm, valueArguments } from '../../support/helm.ts';
import { whyWithout } from '../../support/programs.ts';

type Config = Readonly<Record<string, unknown>>;

const around = (...bounds: number[]): fc.Arbitrary<number> =>
  fc.constantFrom(...bounds.flatMap((bound) => [bound - 1, bound, bound + 1]));

const joined = (...choices: string[][]): fc.Arbitrary<string> =>
  fc.tuple(...choices.map((each) => fc.constantFrom(...each))).map((parts) => parts.join(''));

const durationPart = joined(
  ['0', '0.4', '1', '1.5', '010', '60', '179', '180', '365', '.5', '-1'],
  ['', '', ' '],
  ['', 'ms', 'ms', 's', 'S', 'm', 'min', 'hours', 'd', 'w', 'y'],
);

const announcement = joined(
  ['', '', '0=', '1=', '01=', 'a=', ' '],
  ['a.example', 'kv-{id}', '[::1]', '::1', 'a b', ''],
  ['', '', ':0', ':1', ':65535', ':65536', ':'],
);

/** Lists with about as many different items as are allowed. */
const longLists = (itemsMax: number): fc.Arbitrary<string[]> =>
  around(itemsMax - 2, itemsMax).map((length) => Array.from({ length }, (_, at) => `${at}=a`));

/** Values on both sides of each rule. Strings have no spaces around them, which the schema refuses but a server removes. */
function valuesOf([name, { accepts }]: (typeof CHART_SETTINGS)[number]): fc.Arbitrary<unknown> {
  switch (accepts.kind) {
    case 'flag':
      return fc.boolean();
    case 'integer':
    case 'bytes':
      return around(accepts.min, accepts.max);
    case 'milliseconds':
      return fc.oneof(
        around(accepts.min, accepts.max),
        around(accepts.min, accepts.max).map((ms) => `${ms / 1_000}s`),
        fc.array(durationPart, { maxLength: 2 }).map((parts) => parts.join('')),
      );
    case 'choice':
      return fc.constantFrom(...accepts.choices, 'other');
    case 'word':
      return fc.constantFrom(
        '',
        'a_b.c-',
        'a b',
        'ä',
        '7.4',
        '7.4.0',
        '1000.0.0',
        'a'.repeat(128),
        'a'.repeat(129),
      );
    case 'words':
      return fc.oneof(longLists(accepts.itemsMax), fc.array(announcement, { maxLength: 2 }));
    case 'other':
      assert.equal(name, 'auditLog');
      return fc.record(
        { file: fc.constant('/var/lib/kvraft/audit.log'), reads: longLists(100) },
        { requiredKeys: [] },
      );
  }
}

const wrongTypes = fc.constantFrom<unknown>(true, 1.5, 'true', [], [1], {});

const configs: fc.Arbitrary<Config> = fc.oneof(
  ...CHART_SETTINGS.map((setting) =>
    fc.record({
      [setting[0]]: fc.oneof(
        { arbitrary: valuesOf(setting), weight: 9 },
        { arbitrary: wrongTypes, weight: 1 },
      ),
    }),
  ),
  {
    weight: 5,
    arbitrary: fc.record(
      {
        heartbeatIntervalMs: fc.oneof(around(10, 45, 125), fc.constantFrom('20ms', '1m')),
        electionTimeoutMs: fc.oneof(around(50, 180, 200), fc.constantFrom('0.1s', '4m', '10m')),
        leaseReads: fc.boolean(),
      },
      { requiredKeys: [] },
    ),
  },
);

/** Renders a template within the chart, with `items` as its `.Values.global.items`, and returns the field `results`. */
async function evaluate<Result>(template: string, items: readonly unknown[]): Promise<Result[]> {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  try {
    const [copy, values] = [join(directory, 'chart'), join(directory, 'items.json')];
    cpSync(chart, copy, { recursive: true });
    writeFileSync(
      join(copy, 'templates', 'test.yaml'),
      `results:\n{{- range .Values.global.items }}\n${template}\n{{- end }}\n`,
    );
    writeFileSync(values, JSON.stringify({ global: { items } }));
    const text = await helm(['template', 'db', copy, '--values', values, '--show-only=templates/test.yaml']);
    return (parse(text) as { results: Result[] }).results;
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** The chart passes `httpHosts` in a variable, and the other settings in a file. */
function serverAccepts(config: Config, hosts: string): boolean {
  const text = JSON.stringify({ ...config, servers: [{ Id: 0, ClientPort: 1, LogPort: 2 }] });
  try {
    parseConfig(text, 'config.json', { environment: { KVRAFT_HTTP_HOSTS: hosts } });
    return true;
  } catch (error) {
    if (error instanceof KvraftError) return false;
    throw error;
  }
}

const schema = JSON.parse(readFileSync(join(chart, 'values.schema.json'), 'utf8')) as {
  properties: { config: object };
  definitions: Record<'size' | 'quantity', object>;
};
const validatorOf = (part: object): ((value: unknown) => boolean) => new Ajv({ strict: false }).compile(part);

describe('the Helm chart', { skip: whyWithout('helm') }, () => {
  test('accepts the same settings as a server', async () => {
    const samples = await fc.sample(configs, { seed: 1, numRuns: 3_000 });
    const all = [...new Map(samples.map((config) => [JSON.stringify(config), config])).values()];
    const passesSchema = validatorOf(schema.properties.config);
    for (const config of all.filter((each) => !passesSchema(each)))
      assert.ok(!serverAccepts(config, ''), `only the chart refuses ${JSON.stringify(config)}`);

    // One run of Helm for each configuration would take minutes.
    const others = all.filter((config) => passesSchema(config));
    const results = await evaluate<{ faults: string; hosts: string }>(
      `{{- $root := dict "Files" $.Files "Values" (dict "fullnameOverride" "db" "config" .) }}
- faults: {{ include "kvraft.configFaults" $root | trim | toJson }}
  hosts: {{ include "kvraft.httpHosts" $root | toJson }}`,
      others,
    );
    assert.equal(results.length, others.length);
    for (const [at, { faults, hosts }] of results.entries())
      assert.equal(
        faults === '',
        serverAccepts(others[at]!, hosts),
        `${JSON.stringify(others[at])}: ${faults}`,
      );
    assert.deepEqual(new Set(results.map(({ faults }) => faults === '')), new Set([true, false]));
  });

  test('refuses lease reads with an election timeout that a lease could outlast', async () => {
    const config = { leaseReads: true, heartbeatIntervalMs: 20, electionTimeoutMs: 100 };
    await assert.rejects(helm(['template', 'db', chart, ...valueArguments({ config })]), {
      stderr: /electionTimeoutMs \(100\) must be at least 180 with leaseReads/,
    });
  });

  test('accepts and evaluates sizes in every notation of Kubernetes', async () => {
    const factors = { k: 1e3, M: 1e6, G: 1e9, T: 1e12, P: 1e15, E: 1e18, e6: 1e6, E9: 1e9, 'e+3': 1e3 };
    const binary = ['Ki', 'Mi', 'Gi', 'Ti', 'Pi', 'Ei'].map(
      (suffix, at) => [suffix, 1024 ** (at + 1)] as const,
    );
    const sizes = new Map<string | number, number>([
      [536_870_912, 536_870_912],
      ['536870912', 536_870_912],
    ]);
    for (const number of ['524288', '1.5', '.5', '2.', '+1'])
      for (const [suffix, factor] of [...Object.entries(factors), ...binary])
        sizes.set(number + suffix, Number(number) * factor);
    const [isSize, isQuantity] = [
      validatorOf(schema.definitions.size),
      validatorOf(schema.definitions.quantity),
    ];
    for (const size of sizes.keys()) assert.ok(isSize(size) && isQuantity(size), String(size));
    assert.deepEqual(await evaluate('- {{ include "kvraft.bytes" . }}', [...sizes.keys()]), [
      ...sizes.values(),
    ]);
    // The first three are quantities, but almost certainly have the wrong unit.
    for (const mistake of [512, '512', '512m', '1K', '1ki', '1GB', '1 Gi', '-1Gi', 'Gi', '1e'])
      assert.ok(!isSize(mistake), String(mistake));
  });

  test('passes such sizes to Kubernetes, and lowers the request to the limit', async () => {
    for (const size of ['524288Ki', '5e8', 536_870_912]) {
      const values = valueArguments({ resources: { limits: { memory: size } }, storage: { size } });
      const text = await helm([
        'template',
        'db',
        chart,
        '--show-only=templates/stateful-set.yaml',
        ...values,
      ]);
      type Sized = { resources: { requests: Record<string, unknown> } };
      const { spec } = parse(text) as {
        spec: { template: { spec: { containers: Sized[] } }; volumeClaimTemplates: { spec: Sized }[] };
      };
      assert.equal(spec.template.spec.containers[0]?.resources.requests['memory'], size);
      assert.equal(spec.volumeClaimTemplates[0]?.spec.resources.requests['storage'], Number(size) || size);
    }
  });
});
