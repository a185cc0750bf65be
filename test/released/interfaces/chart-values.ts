import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Ajv, type ValidateFunction } from 'ajv';
import { parse } from 'yaml';
import { chartOf } from '../../support/helm.ts';
import type { FileInterface } from './interface.ts';

interface Schema {
  readonly $ref?: string;
  readonly definitions?: Readonly<Record<string, Schema>>;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly items?: Schema;
  readonly enum?: readonly unknown[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly pattern?: string;
}

/** Asks for the default values, or for those of the examples that the schema refuses at a path. */
type Request = 'defaults' | { readonly path: string; readonly examples: readonly unknown[] };

const ROOT = 'values';
const EXAMPLES = [true, 0, 1024, '', 'Any text', [], {}, { name: 'a' }];
const PATTERN_EXAMPLES = [
  ...['my-name.1', '30s', '1.5h30m', '500m', '1.5Gi', '10G', '7.4.0', '10.0.0.0/8', 'fd00::/8'],
  ...['registry.example:5000/kvraft', 's3://bucket/path', 'http://s3.example', '/var/lib/kvraft/audit.log'],
  ...[`sha256:${'0'.repeat(64)}`, `age1${'q'.repeat(58)}`],
];

const ajv = new Ajv({ strict: false, validateSchema: false, meta: false });
/** Most schemas are equal to others, also across the edited copies of a chart, and compiling takes most of the time. */
const validators = new Map<string, ValidateFunction>();

function compiled(schema: Schema): ValidateFunction {
  const text = JSON.stringify(schema);
  if (!validators.has(text)) validators.set(text, ajv.compile(schema));
  return validators.get(text)!;
}

function readChart(build: string) {
  const read = (name: string): string => readFileSync(join(chartOf(build), name), 'utf8');
  const root = JSON.parse(read('values.schema.json')) as Schema;
  const { definitions = {} } = root;
  const schemas = new Map<string, Schema>();
  const add = (path: string, given: Schema): void => {
    const schema = definitions[given.$ref?.split('/').at(-1) ?? ''] ?? given;
    schemas.set(path, schema);
    for (const [name, each] of Object.entries(schema.properties ?? {})) add(`${path}.${name}`, each);
    if (typeof schema.additionalProperties === 'object') add(`${path}.*`, schema.additionalProperties);
    if (schema.items !== undefined) add(`${path}[]`, schema.items);
  };
  add(ROOT, root);
  const validatorOf = (schema: Schema) => compiled({ ...schema, definitions });
  return { defaults: parse(read('values.yaml')) as object, schemas, validatorOf };
}

function candidatesFor({ enum: choices, minimum, maximum, pattern }: Schema): readonly unknown[] {
  const bounds = [minimum, maximum].filter((bound) => bound !== undefined);
  return (
    choices ?? [...new Set([...bounds, ...EXAMPLES, ...(pattern === undefined ? [] : PATTERN_EXAMPLES)])]
  );
}

/** The chart's defaults, and examples of every value that its schema accepts. A later schema can accept more. */
export const chartValues: FileInterface<Request> = {
  name: 'chart-values',
  users: 'values files for the Helm chart',
  requests({ build }) {
    const { defaults, schemas, validatorOf } = readChart(build);
    const paths = Array.from(schemas, ([path, schema]) => {
      const accepts = validatorOf(schema);
      // `helm upgrade --reuse-values` passes the old defaults without the new ones, so no new value can be required.
      const candidates = path === ROOT ? [defaults] : candidatesFor(schema);
      return { path, examples: candidates.filter((each) => accepts(each)) };
    });
    return ['defaults', ...paths];
  },
  open({ build }) {
    const { defaults, schemas, validatorOf } = readChart(build);
    return {
      answer(request) {
        if (request === 'defaults') return defaults;
        const schema = schemas.get(request.path);
        if (schema === undefined) return 'not in the schema';
        const accepts = validatorOf(schema);
        return { refused: request.examples.filter((each) => !accepts(each)) };
      },
    };
  },
};
