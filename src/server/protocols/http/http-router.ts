import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import { unescapeBytes } from '../../listeners/escaped-bytes.ts';
import type { HttpExchange } from './http-exchange.ts';
import { queryTexts } from './http-key-requests.ts';
import type { HttpRoute, QueryFields } from './http-route.ts';
import type { RequestSettings } from '../../service/kv-service.ts';

/** A route with its allowed query parameter names. `names` is null if the route ignores the query string. */
interface Prepared {
  readonly route: HttpRoute;
  readonly names: readonly string[] | null;
  readonly repeated: readonly string[];
  /** The path parameter is a key. */
  readonly takesKey: boolean;
}

/** A path and its routes, by method. */
interface Resource {
  /** The part of the path before its parameter, or the whole path if it has none. */
  readonly start: string;
  readonly routes: Map<string, Prepared>;
  /** Used instead of `routes` if the query has an `op` parameter. */
  readonly operations: Map<string, Prepared>;
}

/** Dispatches requests to routes, and rejects those that do not match the route table. */
export class HttpRouter {
  readonly #clock: Clock;
  readonly #settings: RequestSettings;
  readonly #routes: readonly HttpRoute[];
  readonly #plain = new Map<string, Resource>();
  /** Paths that end with a parameter. */
  readonly #open: Resource[] = [];

  constructor(
    routes: readonly HttpRoute[],
    { clock, settings }: { readonly clock: Clock; readonly settings: RequestSettings },
  ) {
    this.#clock = clock;
    this.#settings = settings;
    this.#routes = routes;
    for (const route of routes) {
      const { routes, operations } = this.#resourceOf(route);
      const prepared = prepare(route);
      (route.isOperation === true ? operations : routes).set(route.method, prepared);
      if (route.method === 'GET') routes.set('HEAD', prepared);
    }
  }

  answer(exchange: HttpExchange): void {
    const { path, method } = exchange;
    const resource = this.#plain.get(path) ?? this.#open.find(({ start }) => path.startsWith(start));
    if (resource === undefined) return exchange.fail(this.#noSuchPath());
    const routes =
      resource.operations.size > 0 && isOperation(exchange) ? resource.operations : resource.routes;
    const prepared = routes.get(method);
    if (prepared === undefined) return exchange.refuseMethod([...routes.keys()]);
    const { route } = prepared;
    if (route.isForAnyHost !== true && !exchange.isForThisServer()) return;
    if (route.needsCapacity === true && !exchange.hasCapacity()) return;
    const deadlineMs = this.#clock.monotonicMs() + this.#settings.requestTimeoutMs;
    const escaped = path.slice(resource.start.length);
    exchange.admit(
      route.needs,
      deadlineMs,
      () => exchange.orFail(() => this.#ask(prepared, escaped, exchange)),
      prepared.takesKey ? () => keyOf(prepared, escaped, exchange.query) : undefined,
    );
  }

  #ask(prepared: Prepared, escaped: string, exchange: HttpExchange): void {
    const { route } = prepared;
    const { parameter, query } = readTarget(prepared, escaped, exchange.query);
    const { body } = route;
    if (body === undefined || !('shape' in body))
      return route.answer(exchange, { parameter, query, body: undefined });
    exchange.receiveJson(body.bytesMax?.(query) ?? limits.httpJsonBytesMax, (value) =>
      route.answer(exchange, { parameter, query, body: body.shape.read(value, 'body') }),
    );
  }

  #resourceOf({ path }: HttpRoute): Resource {
    const [start = path] = path.split('{', 1);
    const known =
      start === path ? this.#plain.get(path) : this.#open.find((resource) => resource.start === start);
    if (known !== undefined) return known;
    const resource = { start, routes: new Map<string, Prepared>(), operations: new Map<string, Prepared>() };
    if (start === path) this.#plain.set(path, resource);
    else this.#open.push(resource);
    return resource;
  }

  #noSuchPath(): KvraftError {
    const known = new Set(this.#routes.map(({ path }) => path.replace('{', '<').replace('}', '>')));
    return new KvraftError('NOT_FOUND', `unknown path; the available paths are ${[...known].join(', ')}`);
  }
}

const isOperation = ({ query }: HttpExchange): boolean => /(^|&)op=/.test(query);

function prepare(route: HttpRoute): Prepared {
  const { query } = route;
  const names = query === undefined ? null : Object.keys(query);
  const repeated = names?.filter((name) => query?.[name]?.isRepeated) ?? [];
  return { route, names, repeated, takesKey: route.path.endsWith('{key}') };
}

const none: QueryFields = {};

/**
 * If the path ends before its key, the query can provide it: `/v1/keys/?key=a%2F%2Fb`. Browsers and proxies normalize paths, but
 * leave the query unchanged.
 */
function readTarget(
  { route: { query: fields = none }, names, repeated, takesKey }: Prepared,
  escaped: string,
  query: string,
): { readonly parameter: string; readonly query: Readonly<Record<string, unknown>> } {
  const inPath = escaped === '' ? '' : unescapeBytes(escaped);
  if (names === null) return { parameter: inPath, query: none };
  const isInQuery = escaped === '' && takesKey;
  const texts = queryTexts(query, isInQuery ? [...names, 'key'] : names, repeated);
  const values: Record<string, unknown> = {};
  for (const name of names) {
    const all = texts.get(name) ?? nothing;
    values[name] = fields[name]?.read(all[0], name, all);
  }
  return { parameter: isInQuery ? (texts.get('key')?.[0] ?? '') : inPath, query: values };
}

/** The key that a request names, or undefined if the request is malformed. */
function keyOf(prepared: Prepared, escaped: string, query: string): string | undefined {
  try {
    return readTarget(prepared, escaped, query).parameter;
  } catch (error) {
    if (error instanceof KvraftError) return undefined;
    throw error;
  }
}

const nothing: readonly string[] = [];
