import { kindsOfHolding, type KindOfHolding } from '../../api/http/holders.ts';
import type { Clock } from '../../base/clock.ts';
import { invalid, type KvraftError } from '../../common/errors.ts';
import { Shared } from '../../base/shared.ts';
import type { HttpExchange } from '../protocols/http/http-exchange.ts';
import { route, type HttpRoute, type QueryField } from '../protocols/http/http-route.ts';
import {
  flag,
  oneOf,
  optional,
  record,
  text,
  whole,
  type Schema,
  type ShapeOf,
} from '../protocols/http/http-shapes.ts';
import type { KvService } from '../service/kv-service.ts';
import type { AdminCaller, MemberChange } from '../service/admin.ts';
import { newEndpoints, movedEndpoints } from '../members/next-address.ts';
import type { KnownAddress } from '../status/member-status.ts';
import type { Admin } from './admin.ts';
import { compactFields, USAGE_DEFAULTS } from '../space/requests.ts';
import { bytes } from '../protocols/http/http-fields.ts';
import { serverId } from './requests.ts';

/** How long a response is cached: many consoles may poll the same page. */
const CACHE_MS = 2_000;

const integer = { type: 'integer' };
const objects = { type: 'array', items: { type: 'object' } };
const object = (properties: Readonly<Record<string, Schema>>): Schema => ({
  type: 'object',
  properties,
  required: Object.keys(properties),
});

const port = optional(whole(1, 65_535));

const changeShape = record({
  change: oneOf('add', 'move', 'remove', 'transfer'),
  id: serverId,
  /** For `add` and `move`: the server's host and its ports. */
  host: optional(text),
  clientPort: port,
  logPort: port,
  rpcPort: port,
  memcachedPort: port,
  httpPort: port,
  etcdPort: port,
  redisPort: port,
  sentinelPort: port,
  /** For `add`: add a read replica, which never votes. */
  copy: optional(flag),
  /** Dry run: report the effects without changing anything. */
  isTrial: optional(flag),
});

const number = (about: string): QueryField<number | undefined> => ({
  about,
  schema: { type: 'integer', minimum: 0 },
  read(text) {
    if (text === undefined || /^\d{1,15}$/.test(text)) return text === undefined ? undefined : Number(text);
    throw invalid(`expected a non-negative integer, got ${text}`);
  },
});

const what: QueryField<KindOfHolding> = {
  about:
    'the kind of item to list: locks, leases with their keys, sessions, connected clients, or up to 100 Redis strings that expire and are named like a lock',
  schema: { enum: kindsOfHolding },
  isRequired: true,
  example: 'clients',
  read: kindOf,
};

const sort: QueryField<'rate' | 'time' | 'bytes' | undefined> = {
  about: 'the order of each list; rate by default',
  schema: { enum: ['rate', 'time', 'bytes'] },
  read: (text) => optional(oneOf('rate', 'time', 'bytes')).read(text, 'the parameter "sort"'),
};

interface AdminRoutesContext {
  readonly admin: Admin;
  readonly clock: Clock;
  readonly service: Pick<KvService, 'gate' | 'settings'>;
}

/** The HTTP routes of the administrative requests. */
export function adminRoutes({ admin, clock, service }: AdminRoutesContext): readonly HttpRoute[] {
  type Run = (caller: AdminCaller) => Promise<object>;
  const cache = new Shared<Promise<Buffer>>(clock, CACHE_MS);
  const encode = async ({ principal }: HttpExchange, run: Run): Promise<Buffer> => {
    const response = await run({
      principal,
      deadlineMs: clock.monotonicMs() + service.settings.requests.requestTimeoutMs,
    });
    return Buffer.from(`${JSON.stringify(response)}\n`);
  };
  const send = (exchange: HttpExchange, json: Promise<Buffer>): void =>
    void json
      .then(
        (json) => exchange.answer(200, { 'Content-Type': 'application/json' }, json),
        (error: KvraftError) => exchange.fail(error),
      )
      .catch((error: unknown) => exchange.principal.guard.fail(error));
  const respond = (exchange: HttpExchange, run: Run): void => send(exchange, encode(exchange, run));
  const respondLong = (exchange: HttpExchange, run: Run): void => {
    const controller = new AbortController();
    const abort = (): void => controller.abort();
    exchange.takesLong();
    exchange.whenOver(abort, abort);
    respond(exchange, (caller) => run({ ...caller, signal: controller.signal }));
  };
  const respondCached = (exchange: HttpExchange, run: Run): void => {
    const { path, query, principal } = exchange;
    const reader =
      principal.enforcedPermissions === null ? null : [principal.user, service.gate.access.version];
    send(
      exchange,
      cache.get(JSON.stringify([path, query, reader]), () => encode(exchange, run)),
    );
  };
  return [
    route({
      name: 'readStatus',
      method: 'GET',
      path: '/status',
      about: 'Get the status of this server, as in kvraft status --json',
      needs: 'name',
      answers: { 200: { about: 'the status of this server', json: { type: 'object' } } },
      answer: (exchange) =>
        respond(exchange, async (caller) => ({ ...(await admin.request('status', {}, caller)), up: true })),
    }),
    route({
      name: 'readCluster',
      method: 'GET',
      path: '/v1/cluster',
      about:
        'Get the status of all servers. Works without a leader; the servers are polled at most once a second',
      needs: 'name',
      answers: {
        200: {
          about:
            'the status of each server (as in kvraft status --json) and what it is waiting for, the fault tolerance of the cluster, pending additions and moves, and the problems with their next steps',
          json: object({
            at: integer,
            answeredBy: integer,
            leaderId: { type: ['integer', 'null'] },
            bears: { type: 'string' },
            servers: objects,
            expected: objects,
            problems: objects,
          }),
        },
      },
      answer: (exchange) => respondCached(exchange, (caller) => admin.request('cluster', {}, caller)),
    }),
    route({
      name: 'readSeries',
      method: 'GET',
      path: '/v1/cluster/series',
      about: 'Get the time series of a server for the last hour, sampled every ten seconds',
      needs: 'name',
      query: {
        server: number('the server id; defaults to the server that receives the request'),
        since: number('return only samples after this time, in milliseconds since the Unix epoch'),
      },
      answers: {
        200: {
          about:
            'an array of samples per series; null where there is no value, for example while the server was paused',
          json: object({
            everyMs: integer,
            fromMs: integer,
            series: {
              type: 'object',
              additionalProperties: { type: 'array', items: { type: ['number', 'null'] } },
            },
          }),
        },
      },
      answer: (exchange, { query }) =>
        respondCached(exchange, (caller) => admin.request('cluster-series', query, caller)),
    }),
    route({
      name: 'readSlowRequests',
      method: 'GET',
      path: '/v1/cluster/slow',
      about: 'List the slowest requests of the last ten minutes, with the time spent in each step',
      needs: 'name',
      query: { server: number('return only requests that clients sent to this server') },
      answers: {
        200: {
          about: 'the requests, slowest first, and the servers whose requests are missing, with the reason',
          json: object({ requests: objects, silent: objects }),
        },
      },
      answer: (exchange, { query }) =>
        respondCached(exchange, (caller) => admin.request('cluster-slow', query, caller)),
    }),
    route({
      name: 'readTop',
      method: 'GET',
      path: '/v1/cluster/top',
      about:
        'Estimate the load by command, key, prefix and client, and list refused clients, as in kvraft top. Works without a leader',
      needs: 'name',
      query: {
        seconds: number('the length of the period, which ends now; 60 by default and at most'),
        sort,
        limit: number('the number of rows in each list; 20 by default'),
      },
      answers: {
        200: {
          about:
            'the load of all servers; for users other than administrators, only that of their own requests',
          json: object({
            ...{ seconds: integer, total: { type: 'object' } },
            ...{ commands: objects, keys: objects, prefixes: objects, clients: objects },
            ...{ refusals: objects, silent: objects },
          }),
        },
      },
      answer: (exchange, { query }) =>
        respondCached(exchange, (caller) => admin.request('cluster-top', query, caller)),
    }),
    route({
      name: 'readHolders',
      method: 'GET',
      path: '/v1/cluster/holders',
      about:
        'List locks, leases, sessions, clients, or Redis keys that look like locks. Users other than administrators see only their own, and the locks that they can read',
      needs: 'name',
      query: {
        what,
        after: {
          about: 'the cursor from `next` in the previous page',
          schema: { type: 'string' },
          read: (text = '') => text,
        },
      },
      answers: {
        200: {
          about:
            'a page, which may be short even if more pages follow, and the servers that did not report their clients',
          json: object({ rows: objects, next: { type: ['string', 'null'] }, silent: objects }),
        },
      },
      answer: (exchange, { query }) =>
        respondCached(exchange, (caller) => admin.request('cluster-holders', query, caller)),
    }),
    route({
      name: 'readUsage',
      method: 'GET',
      path: '/v1/cluster/usage',
      about:
        'Measure the readable keys by prefix, as in kvraft du. This scans them, and works without a leader',
      needs: 'name',
      query: {
        prefix: bytes('measure only keys with this prefix'),
        database: number('measure only this Redis database; the prefix then applies to the names in it'),
        depth: number(
          `the number of levels, each of which ends at / or :; ${USAGE_DEFAULTS.depth} by default`,
        ),
        limit: number(`the number of rows in each list; ${USAGE_DEFAULTS.limit} by default`),
        sinceMs: number('the period of the growth; an hour by default'),
      },
      answers: {
        200: {
          about: 'the largest prefixes and keys, those that grow, and those with the most history',
          json: object({
            total: { type: 'object' },
            ...{ prefixes: objects, growing: objects, history: objects, largestKeys: objects },
            ...{ growthMs: integer, recentMs: integer },
          }),
        },
      },
      answer: (exchange, { query }) =>
        respondLong(exchange, (caller) => admin.request('cluster-usage', query, caller)),
    }),
    route({
      name: 'readDisks',
      method: 'GET',
      path: '/v1/cluster/disks',
      about: 'Get the live data, history, log and garbage on the disk of each server',
      needs: 'name',
      answers: {
        200: {
          about: 'the sizes for each server, and the servers that are missing, with the reason',
          json: object({ servers: objects, silent: objects }),
        },
      },
      answer: (exchange) => respond(exchange, (caller) => admin.request('cluster-disks', {}, caller)),
    }),
    route({
      name: 'compact',
      method: 'POST',
      path: '/v1/cluster/compact',
      about:
        'Discard the history, except for the last keepMs or from a version on, and free the unused space of each server. With isTrial, only report the versions',
      needs: 'manage',
      body: { shape: record(compactFields), example: { keepMs: 600_000, isTrial: true } },
      answers: {
        200: {
          about: 'the oldest version and the disk of each server, before and after',
          json: object({
            ...{ version: integer, oldestBefore: integer, oldestAfter: integer },
            ...{ historyError: { type: ['string', 'null'] }, servers: objects, silent: objects },
          }),
        },
      },
      answer: (exchange, { body }) =>
        respondLong(exchange, (caller) => admin.request('cluster-compact', body, caller)),
    }),
    route({
      name: 'changeMembers',
      method: 'POST',
      path: '/v1/cluster/members',
      about:
        'Add, move or remove a server, or transfer leadership to it. With isTrial, only report the effects',
      needs: 'manage',
      body: { shape: changeShape, example: { change: 'add', id: 7, host: 'machine-7', isTrial: true } },
      answers: {
        200: {
          about: 'the effects of the change and the remaining steps, as text',
          json: object({ effects: { type: 'array', items: { type: 'string' } } }),
        },
      },
      answer: (exchange, { body: { isTrial = false, ...body } }) =>
        respond(exchange, async (caller) => {
          const { places: addresses } = await admin.request('status', {}, caller);
          const change = changeOf(body, addresses);
          return { effects: await admin.request('cluster-change', { change, isTrial }, caller) };
        }),
    }),
  ];
}

function kindOf(text: string | undefined): KindOfHolding {
  const kind = kindsOfHolding.find((kind) => kind === text);
  if (kind !== undefined) return kind;
  throw invalid(`the parameter "what" must be one of ${kindsOfHolding.join(', ')}`);
}

function changeOf(
  { change: kind, id: server, host, copy = false, ...ports }: Omit<ShapeOf<typeof changeShape>, 'isTrial'>,
  addresses: readonly KnownAddress[],
): MemberChange {
  if (kind === 'remove' || kind === 'transfer') return { kind, server };
  if (host === undefined) throw invalid(`"host" is required to ${kind} a server`);
  return kind === 'add'
    ? { kind, server, place: newEndpoints(host, ports, addresses), copy }
    : { kind, server, place: movedEndpoints(server, host, ports, addresses) };
}
