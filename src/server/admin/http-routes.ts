import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../base/errors.ts';
import { Shared } from '../../base/shared.ts';
import type { HttpExchange } from '../../protocols/http/http-exchange.ts';
import { route, type HttpRoute, type QueryField } from '../../protocols/http/http-route.ts';
import {
  flag,
  oneOf,
  optional,
  record,
  text,
  whole,
  type Schema,
  type ShapeOf,
} from '../../protocols/http/http-shapes.ts';
import type { KvService } from '../../service/kv-service.ts';
import type { AdminCaller, MemberChange } from '../../service/admin.ts';
import { kindsOfHolding, type KindOfHolding } from '../cluster/holders.ts';
import type { ClusterConfig } from '../config.ts';
import { newPlace, nextPlace } from '../members/next-address.ts';
import type { KnownAddress } from '../status.ts';
import type { Admin } from './admin.ts';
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
  /** Of `add` and `move`: the machine, and the ports there. */
  host: optional(text),
  clientPort: port,
  logPort: port,
  rpcPort: port,
  memcachedPort: port,
  httpPort: port,
  etcdPort: port,
  /** Of `add`: it copies the data, and never votes. */
  copy: optional(flag),
  /** Nothing is done. */
  isTrial: optional(flag),
});

const number = (about: string): QueryField<number | undefined> => ({
  about,
  schema: { type: 'integer', minimum: 0 },
  read(text) {
    if (text === undefined || /^\d{1,15}$/.test(text)) return text === undefined ? undefined : Number(text);
    throw new KvraftError('INVALID_ARGUMENT', `a whole number is expected, not ${text}`);
  },
});

const what: QueryField<KindOfHolding> = {
  about: 'locks, leases with their keys, sessions, or connected clients',
  schema: { enum: kindsOfHolding },
  isRequired: true,
  example: 'clients',
  read: kindOf,
};

interface AdminRoutesContext {
  readonly admin: Admin;
  readonly clock: Clock;
  readonly service: Pick<KvService, 'gate'>;
  readonly config: Pick<ClusterConfig, 'requestTimeoutMs'>;
}

/** The HTTP routes of the administrative requests. */
export function adminRoutes({ admin, clock, service, config }: AdminRoutesContext): readonly HttpRoute[] {
  type Run = (caller: AdminCaller) => Promise<object>;
  const cache = new Shared<Promise<Buffer>>(clock, CACHE_MS);
  const encode = async ({ principal }: HttpExchange, run: Run): Promise<Buffer> => {
    const response = await run({ principal, deadlineMs: clock.monotonicMs() + config.requestTimeoutMs });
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
  const respondCached = (exchange: HttpExchange, run: Run): void => {
    const { path, query, principal } = exchange;
    const reader = principal.rights === null ? null : [principal.user, service.gate.access.version];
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
      about: 'The state of this server, as in kvraft status --json',
      needs: 'name',
      answers: { 200: { about: 'a row of it', json: { type: 'object' } } },
      answer: (exchange) =>
        respond(exchange, async (caller) => ({ ...(await admin.request('status', {}, caller)), up: true })),
    }),
    route({
      name: 'readCluster',
      method: 'GET',
      path: '/v1/cluster',
      about: 'All servers and how they are, also without a leader. They are asked once a second at most',
      needs: 'name',
      answers: {
        200: {
          about:
            'the state of each, as in kvraft status --json, with what it waits for; what the cluster can bear; and who is expected to come or to move',
          json: object({
            at: integer,
            answeredBy: integer,
            leaderId: { type: ['integer', 'null'] },
            bears: { type: 'string' },
            servers: objects,
            expected: objects,
          }),
        },
      },
      answer: (exchange) => respondCached(exchange, (caller) => admin.request('cluster', {}, caller)),
    }),
    route({
      name: 'readSeries',
      method: 'GET',
      path: '/v1/cluster/series',
      about: 'How a server was doing during the last hour, in points that are some seconds apart',
      needs: 'name',
      query: {
        server: number('the id of the server; the one that is asked unless it is said'),
        since: number('only points behind this one, in milliseconds since 1970'),
      },
      answers: {
        200: {
          about: 'rows of points; null where the server stood still',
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
      about: 'The slowest requests of the last ten minutes, and where their time went',
      needs: 'name',
      query: { server: number('only those that clients sent to this server') },
      answers: {
        200: {
          about: 'the slowest first; and the servers that did not tell what they know, with the reason',
          json: object({ requests: objects, silent: objects }),
        },
      },
      answer: (exchange, { query }) =>
        respondCached(exchange, (caller) => admin.request('cluster-slow', query, caller)),
    }),
    route({
      name: 'readHolders',
      method: 'GET',
      path: '/v1/cluster/holders',
      about:
        'Locks, leases, sessions or clients. Users other than administrators see their own, and the locks that they can read',
      needs: 'name',
      query: {
        what,
        after: {
          about: 'the next of the page before',
          schema: { type: 'string' },
          read: (text = '') => text,
        },
      },
      answers: {
        200: {
          about:
            'a page, which may be short although more follow; and the servers that did not tell who their clients are',
          json: object({ rows: objects, next: { type: ['string', 'null'] }, silent: objects }),
        },
      },
      answer: (exchange, { query }) =>
        respondCached(exchange, (caller) => admin.request('cluster-holders', query, caller)),
    }),
    route({
      name: 'changeMembers',
      method: 'POST',
      path: '/v1/cluster/members',
      about:
        'Adds, moves or removes a server, or makes it the leader. With isTrial, it only says what that would cost',
      needs: 'manage',
      body: { shape: changeShape, example: { change: 'add', id: 7, host: 'machine-7', isTrial: true } },
      answers: {
        200: {
          about: 'what it costs, and what is left to do, in words',
          json: object({ effects: { type: 'array', items: { type: 'string' } } }),
        },
      },
      answer: (exchange, { body: { isTrial = false, ...body } }) =>
        respond(exchange, async (caller) => {
          const { places = [] } = await admin.request('status', {}, caller);
          const change = changeOf(body, places);
          return { effects: await admin.request('cluster-change', { change, isTrial }, caller) };
        }),
    }),
  ];
}

function kindOf(text: string | undefined): KindOfHolding {
  const kind = kindsOfHolding.find((kind) => kind === text);
  if (kind !== undefined) return kind;
  throw new KvraftError('INVALID_ARGUMENT', `what is one of ${kindsOfHolding.join(', ')}`);
}

function changeOf(
  { change: kind, id: server, host, copy = false, ...ports }: Omit<ShapeOf<typeof changeShape>, 'isTrial'>,
  places: readonly KnownAddress[],
): MemberChange {
  if (kind === 'remove' || kind === 'transfer') return { kind, server };
  if (host === undefined)
    throw new KvraftError('INVALID_ARGUMENT', `to ${kind} a server, host says on which machine it is to be`);
  return kind === 'add'
    ? { kind, server, place: newPlace(host, ports, places), copy }
    : { kind, server, place: nextPlace(server, host, ports, places) };
}
