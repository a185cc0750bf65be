import { KvraftError } from '../../base/errors.ts';
import { escapeBytes } from '../../listeners/escaped-bytes.ts';
import type { Principal } from '../../service/access/principal.ts';
import { route, type HttpRoute, type QueryField } from '../../protocols/http/http-route.ts';
import { object, objects, whole } from './answers.ts';
import { kindsOfHolding, type KindOfHolding } from './holders.ts';
import type { Insight } from './insight.ts';
import { memberRoute } from './member-route.ts';
import { pointsSince } from './series.ts';
import type { ExplainedRequest } from './slow-requests.ts';

/** Requests on one page: whoever looks for a reason begins with the slowest. */
const REQUESTS_MAX = 200;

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

/** What a server tells over HTTP of the whole cluster. */
export function clusterRoutes(insight: Insight, serverId: number): readonly HttpRoute[] {
  const { answers } = insight;
  return [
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
            at: whole,
            answeredBy: whole,
            leaderId: { type: ['integer', 'null'] },
            bears: { type: 'string' },
            servers: objects,
            expected: objects,
          }),
        },
      },
      answer: (exchange) => answers.answer(exchange, () => insight.overview()),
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
            everyMs: whole,
            fromMs: whole,
            series: {
              type: 'object',
              additionalProperties: { type: 'array', items: { type: ['number', 'null'] } },
            },
          }),
        },
      },
      answer: (exchange, { query: { server = serverId, since = 0 } }) =>
        answers.answer(exchange, async () => pointsSince(await insight.series(server), since)),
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
      answer: (exchange, { query: { server } }) =>
        answers.answer(exchange, async () => {
          const { requests, silent } = await insight.slowRequests();
          const wanted = requests.filter((request) => server === undefined || request.server === server);
          return {
            silent,
            requests: wanted.slice(0, REQUESTS_MAX).map((request) => shownTo(exchange.principal, request)),
          };
        }),
    }),
    route({
      name: 'readHolders',
      method: 'GET',
      path: '/v1/cluster/holders',
      about:
        'Who holds what since when. Who does not manage the cluster sees what is his own, and the locks that he may read',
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
      answer: (exchange, { query: { what, after } }) =>
        answers.answer(exchange, () => insight.holders.page(what, after, exchange.principal)),
    }),
    memberRoute(insight),
  ];
}

function kindOf(text: string | undefined): KindOfHolding {
  const kind = kindsOfHolding.find((kind) => kind === text);
  if (kind !== undefined) return kind;
  throw new KvraftError('INVALID_ARGUMENT', `what is one of ${kindsOfHolding.join(', ')}`);
}

/** Without the name of a key that the visitor may not read. */
function shownTo(principal: Principal, { key, ...request }: ExplainedRequest): object {
  const isSeen = key !== undefined && principal.refusal('read', key) === null;
  return isSeen ? { ...request, key: escapeBytes(key) } : request;
}
