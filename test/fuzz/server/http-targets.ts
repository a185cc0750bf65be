/** The routes of the HTTP API, from the OpenAPI description that the server generates from its table of routes. */
import type { Prng } from '#dist/base/prng.js';
import { pick, repeat } from '../choices.ts';
import { HOST, type FuzzedServer } from './fuzzed-server.ts';
import { leftOpen, tokenFor, type Target } from './target.ts';
import {
  extremeNumber,
  isAddressField,
  oddText,
  perhapsTruncated,
  smallNumber,
  toJson,
  variantOf,
  word,
} from './values.ts';

export interface Schema {
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly oneOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly minimum?: number;
  readonly contentEncoding?: string;
}

interface Parameter {
  readonly name: string;
  readonly in: 'path' | 'query' | 'header';
  readonly required?: boolean;
  readonly schema: Schema;
  readonly example?: string;
}

interface Operation {
  readonly parameters?: readonly Parameter[];
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema?: Schema }>> };
}

/** Header fields that matter to all routes. */
const commonHeaders = ['Cookie', 'Origin', 'Accept', 'Range', 'Expect', 'Content-Encoding', 'Authorization'];

export function valueOf(prng: Prng, schema: Schema, server: FuzzedServer): unknown {
  const alternatives = schema.oneOf ?? schema.anyOf;
  if (alternatives !== undefined) return valueOf(prng, pick(prng, alternatives), server);
  if (schema.enum !== undefined) return pick(prng, schema.enum);
  switch (pick(prng, [schema.type].flat())) {
    case 'object':
      return Object.fromEntries(
        Object.entries(schema.properties ?? {}).flatMap(([name, field], i) => {
          if (isAddressField(name)) return [[name, field.type === 'string' ? HOST : server.ownedPort(i)]];
          const isPresent = schema.required?.includes(name) === true || prng.chance(0.4);
          return isPresent ? [[name, valueOf(prng, field, server)]] : [];
        }),
      );
    case 'array':
      return repeat(1 + prng.below(2), () => valueOf(prng, schema.items ?? {}, server));
    case 'integer':
    case 'number':
      return Math.max(0, schema.minimum ?? 0) + smallNumber(prng);
    case 'boolean':
      return prng.chance(0.5);
    case 'null':
      return null;
    default:
      return schema.contentEncoding === 'base64' ? 'YQ==' : word(prng);
  }
}

const hostileText = (prng: Prng): string =>
  prng.chance(0.5) ? String(extremeNumber(prng)) : oddText(prng).slice(0, 15_000);

/** Escapes only what would end the request line or the header field. */
const escaped = (text: string): string =>
  text.replace(/[^!-~]/g, (char) => `%${Buffer.from(char, 'latin1').toString('hex')}`);

export function httpRequest(
  method: string,
  target: string,
  headers: readonly string[],
  body: Buffer,
): Buffer {
  const lines = [`${method} ${target} HTTP/1.1`, `Host: ${HOST}`, 'Connection: close', ...headers];
  return Buffer.concat([
    Buffer.from(`${lines.join('\r\n')}\r\nContent-Length: ${body.length}\r\n\r\n`),
    body,
  ]);
}

function requestOf(
  prng: Prng,
  server: FuzzedServer,
  method: string,
  path: string,
  operation: Operation,
): Buffer {
  const { parameters = [], requestBody } = operation;
  const victim =
    parameters.length > 0 && prng.chance(requestBody === undefined ? 0.8 : 0.4)
      ? pick(prng, parameters)
      : undefined;
  const headers = [`Authorization: Bearer ${tokenFor(prng, server)}`];
  if (prng.chance(0.1)) headers.unshift(`${pick(prng, commonHeaders)}: ${escaped(hostileText(prng))}`);
  const query: string[] = [];
  let target = path;
  for (const parameter of parameters) {
    const { name, required = false, schema, example } = parameter;
    if (parameter !== victim && !required && (parameter.in === 'header' || prng.chance(0.75))) continue;
    const plausible = example !== undefined && prng.chance(0.5) ? example : valueOf(prng, schema, server);
    const text = escaped(parameter === victim ? hostileText(prng) : String(plausible));
    if (parameter.in === 'path') target = path.replace(/\{.*/, () => text);
    else if (parameter.in === 'header') headers.push(`${name}: ${text}`);
    else
      query.push(
        ...repeat(prng.chance(0.04) ? Math.ceil(2_000 / (text.length + 1)) : 1, () => `${name}=${text}`),
      );
  }
  const schema = requestBody?.content['application/json']?.schema;
  let body: Buffer = Buffer.alloc(0);
  if (schema !== undefined) {
    headers.push('Content-Type: application/json');
    body = perhapsTruncated(prng, Buffer.from(toJson(variantOf(prng, valueOf(prng, schema, server)))));
  } else if (requestBody !== undefined && prng.chance(0.7)) {
    body = Buffer.from(prng.chance(0.7) ? word(prng) : oddText(prng));
  }
  const verb = method === 'GET' && prng.chance(0.1) ? 'HEAD' : method;
  return perhapsTruncated(
    prng,
    httpRequest(verb, query.length === 0 ? target : `${target}?${query.join('&')}`, headers, body),
  );
}

export async function httpTargets(described: FuzzedServer): Promise<Target[]> {
  const { paths } = (await (await described.request('/v1/openapi.json')).json()) as {
    readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  };
  return Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations).map(([method, operation]): Target => ({
      name: `http ${method.toUpperCase()} ${path}`,
      async send(prng, server) {
        const request = requestOf(prng, server, method.toUpperCase(), path, operation);
        let response = (await server.exchange('httpPort', request)).toString('latin1');
        // The server drops a waiting request when its client half-closes, so resend the request and keep the connection
        // open.
        if (response === '' || response.includes('text/event-stream'))
          response = (await server.exchange('httpPort', request, leftOpen)).toString('latin1');
        return { request, response, isInternalError: /^HTTP\/1.1 500|"code":"INTERNAL"/.test(response) };
      },
    })),
  );
}
