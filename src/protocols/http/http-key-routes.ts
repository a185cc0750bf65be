import { consistency, fenceHeader, lease, ttl, TTL, word } from './http-fields.ts';
import { historyRoute } from './http-history.ts';
import { HttpKeys } from './http-keys.ts';
import { listRoutes } from './http-list-routes.ts';
import { route, type HttpRoute } from './http-route.ts';
import type { HttpStore } from './http-store.ts';

const KEY = '/v1/keys/{key}';
const parameter = {
  about: 'bytes, encoded as by encodeURIComponent; a plain slash works, too',
  example: 'greeting',
};

const conditions = {
  'If-Match': 'versions in quotes, one of which the key must have, or * for a key that is there',
  'If-None-Match': '* for a key that is not there',
};
const ETag = 'the version of the key, in quotes';
const octets = 'application/octet-stream';

/** The keys as resources. */
export function keyRoutes(options: HttpStore): readonly HttpRoute[] {
  const keys = new HttpKeys(options);
  return [
    route({
      name: 'readKey',
      method: 'GET',
      path: KEY,
      about: 'The value of a key',
      needs: 'read',
      needsRoom: true,
      parameter,
      query: { consistency },
      headers: { 'If-None-Match': 'versions in quotes that the client has already' },
      answers: {
        200: {
          about: 'the value, as it was written',
          type: octets,
          headers: { ETag, 'Kvraft-Ttl': 'seconds that the key has left; absent if it does not expire' },
        },
        304: { about: 'the client has this version', headers: { ETag } },
      },
      answer: (exchange, { parameter: key, query }) => keys.get(key, query.consistency, exchange),
    }),
    route({
      name: 'writeKey',
      method: 'PUT',
      path: KEY,
      about: 'Sets the key to the body',
      needs: 'write',
      needsRoom: true,
      parameter,
      query: { ttl, lease },
      headers: { ...conditions, ...fenceHeader },
      body: { about: 'the value: bytes' },
      answers: {
        201: { about: 'the key is new', headers: { ETag } },
        204: { about: 'the key has the value', headers: { ETag } },
      },
      answer: (exchange, { parameter: key, query }) =>
        keys.put(key, { ttlMs: query.ttl, ...query.lease }, exchange),
    }),
    route({
      name: 'deleteKey',
      method: 'DELETE',
      path: KEY,
      about: 'Deletes the key',
      needs: 'write',
      needsRoom: true,
      parameter,
      query: {},
      headers: { ...conditions, ...fenceHeader },
      answers: { 204: { about: 'the key is gone' } },
      answer: (exchange, { parameter: key }) => keys.delete(key, exchange),
    }),
    route({
      name: 'changeKey',
      method: 'PATCH',
      path: KEY,
      about: 'Counts, gives another time to live, or swaps the value',
      needs: 'write',
      needsRoom: true,
      isOperation: true,
      parameter,
      query: {
        op: {
          ...word('what is done', { enum: ['increment', 'touch', 'getset'] }),
          ...{ isRequired: true, example: 'getset' },
        },
        by: word('increment: what is added, 1 unless it is said'),
        ttl: word(`increment of a key that is not there, and touch: ${TTL}, or never`),
      },
      headers: fenceHeader,
      body: { about: 'getset: the new value', isOptional: true },
      answers: {
        200: { about: 'the new number, the value, or the previous value', type: octets, headers: { ETag } },
        204: { about: 'getset: the key did not exist', headers: { ETag } },
      },
      answer: (exchange, { parameter: key }) => keys.operate(key, exchange),
    }),
    historyRoute(options),
    ...listRoutes(options),
  ];
}
