import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Validator } from '@seriousme/openapi-schema-validator';
import { Ajv2020, type AnySchemaObject } from 'ajv/dist/2020.js';
import { connect } from '#dist/client/index.js';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

interface Parameter {
  readonly name: string;
  readonly in: string;
  readonly required?: boolean;
  readonly example?: string;
}

interface Content {
  readonly [type: string]: { readonly schema?: AnySchemaObject; readonly example?: unknown };
}

interface Operation {
  readonly operationId: string;
  readonly parameters?: readonly Parameter[];
  readonly requestBody?: { readonly content: Content };
  readonly responses: Readonly<Record<string, { readonly content?: Content }>>;
}

interface Description {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
}

/** Methods that create resources come first, and those that remove them last. */
const ORDER = ['post', 'put', 'get', 'patch', 'delete'];

/** Each operation with its path and method, in an order in which all can be called. */
const operationsOf = ({ paths }: Description): [path: string, method: string, operation: Operation][] =>
  Object.entries(paths)
    .flatMap(([path, operations]) =>
      Object.entries(operations).map(([method, operation]): [string, string, Operation] => [
        path,
        method,
        operation,
      ]),
    )
    .sort(([, a], [, b]) => ORDER.indexOf(a) - ORDER.indexOf(b));

const textOf = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value));

/** Routes for the same kind of resource share this path prefix. */
const collectionOf = (path: string): string => path.replace(/\/\{.*$/, '');

/**
 * Builds a request from the examples. A value from an earlier response of the same collection replaces the
 * example of that name.
 */
function requestFor(
  path: string,
  { parameters = [], requestBody }: Operation,
  known: Readonly<Record<string, unknown>>,
): { readonly target: string; readonly init: RequestInit } {
  const query = new URLSearchParams();
  const valueOf = (name: string, example: unknown): unknown =>
    known[`${collectionOf(path)} ${name}`] ?? example;
  let target = path;
  for (const { name, in: location, required, example } of parameters) {
    if (example === undefined) assert.notEqual(required, true, `${name} of ${path} has an example`);
    else if (location === 'query') query.set(name, textOf(valueOf(name, example)));
    else target = target.replace(`{${name}}`, textOf(valueOf(name, example)));
  }
  const [type, { example }] = Object.entries(requestBody?.content ?? {})[0] ?? ['', { example: undefined }];
  return {
    target: query.size === 0 ? target : `${target}?${query.toString()}`,
    init: requestBody === undefined ? {} : { body: textOf(example), headers: { 'Content-Type': type } },
  };
}

test('the OpenAPI document is valid, and every route responds as it describes', async () => {
  const [port = 0] = await freePorts(1);
  await using cluster = await ProcessCluster.create(1, {}, () => ({ HttpPort: port }));
  cluster.startAll();
  await cluster.leader();
  const url = `http://127.0.0.1:${port}`;
  await until('the server is ready', async () => (await fetch(`${url}/readyz`)).ok);

  // Create a user for the login route, but leave authentication disabled.
  await using db = await connect({ servers: `127.0.0.1:${cluster.address(0).ClientPort}` });
  await db.access.setUser('ada', { password: 'secret', roles: ['admin'] });

  const described = (await (await fetch(`${url}/v1/openapi.json`)).json()) as Description;
  const { valid, errors } = await new Validator().validate(described as unknown as Record<string, unknown>);
  assert.ok(valid, JSON.stringify(errors, null, 2));

  const ajv = new Ajv2020({ strict: true, allowUnionTypes: true });
  const known: Record<string, unknown> = {};
  for (const [path, method, operation] of operationsOf(described)) {
    const asked = `${method} ${path}`;
    const { target, init } = requestFor(path, operation, known);
    const end = new AbortController();
    const response = await fetch(url + target, { ...init, method: method.toUpperCase(), signal: end.signal });
    const answer = operation.responses[String(response.status)];
    if (answer === undefined) assert.fail(`${asked} answers ${response.status}: ${await response.text()}`);
    const [type] = (response.headers.get('content-type') ?? '').split(';');
    assert.deepEqual(Object.keys(answer.content ?? { '': {} }), [type], asked);
    const schema = answer.content?.['application/json']?.schema;
    if (schema === undefined) {
      end.abort();
      continue;
    }
    const body = (await response.json()) as Record<string, unknown>;
    assert.ok(ajv.validate(schema, body), `${asked}: ${ajv.errorsText()} in ${JSON.stringify(body)}`);
    for (const [name, value] of Object.entries(body)) known[`${collectionOf(path)} ${name}`] = value;
  }
});
