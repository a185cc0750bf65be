import { errorCodes } from '../../../common/errors.ts';
import { route, type HttpAnswer, type HttpRoute } from './http-route.ts';
import { oneOf, optional, record, text, whole, type Schema } from './http-shapes.ts';

const PATH = '/v1/openapi.json';

/** The body of every error response. */
const errorShape = record({
  code: oneOf(...errorCodes),
  message: text,
  outcome: oneOf('not-applied', 'unknown'),
  index: optional(whole(0)),
  version: optional(whole(0)),
});

const json = (schema: Schema): object => ({ 'application/json': { schema } });

const described = (texts: Readonly<Record<string, string>> = {}): object =>
  Object.fromEntries(
    Object.entries(texts).map(([name, description]) => [name, { description, schema: { type: 'string' } }]),
  );

function answerOf({ about, json: schema, type, headers }: HttpAnswer): object {
  const content = schema !== undefined ? json(schema) : type !== undefined ? { [type]: {} } : null;
  return {
    description: about,
    ...(headers !== undefined && { headers: described(headers) }),
    ...(content !== null && { content }),
  };
}

function parametersOf({ path, parameter, query = {}, headers = {} }: HttpRoute): object[] {
  const [, name] = /\{(.*)\}$/.exec(path) ?? [];
  const schema = { type: 'string' };
  return [
    ...(name === undefined || parameter === undefined
      ? []
      : [
          {
            ...{ name, in: 'path', required: true, schema },
            ...{ description: parameter.about, example: parameter.example },
          },
        ]),
    ...Object.entries(query).map(([name, { about, schema, isRequired = false, isRepeated, example }]) => ({
      ...{ name, in: 'query', required: isRequired, description: about },
      schema: isRepeated === true ? { type: 'array', items: schema } : schema,
      ...(example !== undefined && { example }),
    })),
    ...Object.entries(headers).map(([name, description]) => ({ name, in: 'header', description, schema })),
  ];
}

function bodyOf({ body }: HttpRoute): object {
  if (body === undefined) return {};
  if ('shape' in body) {
    const { shape, example } = body;
    const content = { 'application/json': { schema: shape.schema, example } };
    return { requestBody: { required: true, content } };
  }
  const { about: description, isOptional = false } = body;
  const content = { 'application/octet-stream': { example: 'hello' } };
  return { requestBody: { description, required: !isOptional, content } };
}

/** All authentication schemes, plus anonymous access for clusters with authentication disabled. */
const anyCredentials = [{ password: [] }, { token: [] }, { cookie: [] }, {}];

const operationOf = (row: HttpRoute): object => ({
  operationId: row.name,
  summary: row.about,
  security: row.needs === 'nothing' ? [] : anyCredentials,
  ...(parametersOf(row).length > 0 && { parameters: parametersOf(row) }),
  ...bodyOf(row),
  responses: {
    ...Object.fromEntries(Object.entries(row.answers).map(([status, answer]) => [status, answerOf(answer)])),
    default: { $ref: '#/components/responses/Error' },
  },
});

/** Generates an OpenAPI 3.1 document from the route table. */
function describeRoutes(routes: readonly HttpRoute[]): object {
  const paths: Record<string, Record<string, object>> = {};
  for (const row of routes) {
    const path = (paths[row.path] ??= {});
    path[row.method.toLowerCase()] = operationOf(row);
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'kvraft',
      version: '1',
      description:
        'A replicated, linearizable key-value store. Keys are bytes, encoded as by encodeURIComponent in URLs and in JSON.',
    },
    paths,
    components: {
      responses: {
        Error: {
          description: 'An error. If outcome is not-applied, the request did not take effect and never will.',
          content: json(errorShape.schema),
        },
      },
      securitySchemes: {
        password: { type: 'http', scheme: 'basic' },
        token: { type: 'http', scheme: 'bearer' },
        cookie: { type: 'apiKey', in: 'cookie', name: 'kvraft' },
      },
    },
  };
}

/** Adds a route that serves the OpenAPI document for all routes. */
export function withDescription(routes: readonly HttpRoute[]): readonly HttpRoute[] {
  let body: Buffer | null = null;
  const all: readonly HttpRoute[] = [
    ...routes,
    route({
      name: 'readDescription',
      method: 'GET',
      path: PATH,
      about: 'Returns this OpenAPI document',
      needs: 'nothing',
      isForAnyHost: true,
      answers: { 200: { about: 'OpenAPI 3.1', json: { type: 'object' } } },
      answer(exchange) {
        // The document is rarely requested and never changes, so it is built on first use.
        body ??= Buffer.from(`${JSON.stringify(describeRoutes(all), null, 2)}\n`);
        exchange.answer(200, { 'Content-Type': 'application/json' }, body);
      },
    }),
  ];
  return all;
}
