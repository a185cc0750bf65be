import { leaseId, token } from './http-fields.ts';
import { duration, leaseTtl } from './http-json-fields.ts';
import { HttpLocks } from './http-locks.ts';
import { route, type HttpRoute } from './http-route.ts';
import { optional, record, text, whole, type Shape } from './http-shapes.ts';
import type { HttpStore } from './http-store.ts';

const LOCK = '/v1/locks/{name}';
const LEASE = '/v1/leases/{lease}';

const lockName = { about: 'a key, encoded as by encodeURIComponent', example: 'locks%2Fjobs' };
const leaseName = { about: 'what POST /v1/leases has answered', example: '1' };
const lifetime: Shape<number> = {
  ...whole(0),
  schema: { type: 'number', description: 'seconds that it lives unless it is kept' },
};

/** Locks, and the leases that keys can hang on. */
export function lockRoutes(options: HttpStore): readonly HttpRoute[] {
  const locks = new HttpLocks(options);
  const common = { needs: 'write', needsRoom: true } as const;
  return [
    route({
      ...common,
      name: 'acquireLock',
      method: 'POST',
      path: LOCK,
      about: 'Acquires a lock, and waits for it if that is asked for',
      parameter: lockName,
      body: {
        shape: record({ ttl: leaseTtl, wait: optional(duration), value: optional(text) }),
        example: { ttl: '10s', wait: '30s' },
      },
      answers: {
        200: {
          about: 'the lock is held under this token; 409 if it was not free in time',
          json: record({ token: whole(1), lease: whole(1), ttl: lifetime }).schema,
        },
      },
      answer: (exchange, { parameter: key, body: { ttl: ttlMs, wait: waitMs = 0, value = '' } }) =>
        locks.acquire({ key, ttlMs, waitMs, value: Buffer.from(value, 'utf8') }, exchange),
    }),
    route({
      ...common,
      name: 'keepLock',
      method: 'PUT',
      path: LOCK,
      about: 'Begins the time of the lock anew',
      parameter: lockName,
      query: { token },
      answers: { 204: { about: 'it is held for its whole ttl from now on; 412 if it was lost' } },
      answer: (exchange, { parameter, query }) => locks.keep(parameter, query.token, exchange),
    }),
    route({
      ...common,
      name: 'releaseLock',
      method: 'DELETE',
      path: LOCK,
      about: 'Gives the lock back',
      parameter: lockName,
      query: { token },
      answers: { 204: { about: 'it is free; 412 if it was lost before' } },
      answer: (exchange, { parameter, query }) => locks.release(parameter, query.token, exchange),
    }),
    route({
      ...common,
      name: 'grantLease',
      method: 'POST',
      path: '/v1/leases',
      about: 'Makes a lease: keys that are written with it go when it ends',
      body: { shape: record({ ttl: leaseTtl }), example: { ttl: '1m' } },
      answers: {
        200: {
          about: 'the lease',
          json: record({ lease: whole(1), ttl: lifetime }).schema,
        },
      },
      answer: (exchange, { body }) => locks.grant(body.ttl, exchange),
    }),
    route({
      ...common,
      name: 'keepLease',
      method: 'PUT',
      path: LEASE,
      about: 'Begins the time of the lease anew',
      parameter: leaseName,
      answers: { 204: { about: 'it lives for its whole ttl from now on; 404 if it has ended' } },
      answer: (exchange, { parameter }) =>
        locks.changeLease('lease-keep-alive', leaseId(parameter), exchange),
    }),
    route({
      ...common,
      name: 'revokeLease',
      method: 'DELETE',
      path: LEASE,
      about: 'Ends the lease, and with it its keys',
      parameter: leaseName,
      answers: { 204: { about: 'it has ended; 404 if it had before' } },
      answer: (exchange, { parameter }) => locks.changeLease('lease-revoke', leaseId(parameter), exchange),
    }),
  ];
}
