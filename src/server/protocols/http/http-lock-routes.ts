import { CLIENT_NAME_RULE } from '../../../common/client-name.ts';
import { leaseId, token } from './http-fields.ts';
import { duration, leaseTtl } from './http-json-fields.ts';
import { HttpLocks } from './http-locks.ts';
import { route, type HttpRoute } from './http-route.ts';
import { optional, record, text, whole, type Shape } from './http-shapes.ts';
import type { HttpStore } from './http-store.ts';

const LOCK = '/v1/locks/{name}';
const LEASE = '/v1/leases/{lease}';

const lockName = { about: 'a key, encoded as by encodeURIComponent', example: 'locks%2Fjobs' };
const leaseName = { about: 'the lease id returned by POST /v1/leases', example: '1' };
const clientNameHeader = {
  'Kvraft-Client-Name': `a name for this client, which operators see: ${CLIENT_NAME_RULE}`,
};
const lifetime: Shape<number> = {
  ...whole(0),
  schema: { type: 'number', description: 'seconds until expiry unless renewed' },
};

/** The routes for locks and leases. */
export function lockRoutes(options: HttpStore): readonly HttpRoute[] {
  const locks = new HttpLocks(options);
  const common = { needs: 'write', needsCapacity: true } as const;
  return [
    route({
      ...common,
      name: 'acquireLock',
      method: 'POST',
      path: LOCK,
      about: 'Acquires a lock, optionally waiting for it',
      parameter: lockName,
      headers: clientNameHeader,
      body: {
        shape: record({ ttl: leaseTtl, wait: optional(duration), value: optional(text) }),
        example: { ttl: '10s', wait: '30s' },
      },
      answers: {
        200: {
          about: 'the lock was acquired with this fencing token; 409 if it did not become free in time',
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
      about: 'Renews a lock',
      parameter: lockName,
      query: { token },
      answers: { 204: { about: 'the lock was renewed for its full ttl; 412 if it was lost' } },
      answer: (exchange, { parameter, query }) => locks.keep(parameter, query.token, exchange),
    }),
    route({
      ...common,
      name: 'releaseLock',
      method: 'DELETE',
      path: LOCK,
      about: 'Releases a lock',
      parameter: lockName,
      query: { token },
      answers: { 204: { about: 'the lock was released; 412 if it was already lost' } },
      answer: (exchange, { parameter, query }) => locks.release(parameter, query.token, exchange),
    }),
    route({
      ...common,
      name: 'grantLease',
      headers: clientNameHeader,
      method: 'POST',
      path: '/v1/leases',
      about: 'Creates a lease. Keys attached to the lease are deleted when it expires',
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
      about: 'Renews a lease',
      parameter: leaseName,
      answers: {
        204: { about: 'the lease was renewed for its full ttl; 404 if it has expired or was revoked' },
      },
      answer: (exchange, { parameter }) =>
        locks.changeLease('lease-keep-alive', leaseId(parameter), exchange),
    }),
    route({
      ...common,
      name: 'revokeLease',
      method: 'DELETE',
      path: LEASE,
      about: 'Revokes a lease and deletes its keys',
      parameter: leaseName,
      answers: { 204: { about: 'the lease was revoked; 404 if it no longer existed' } },
      answer: (exchange, { parameter }) => locks.changeLease('lease-revoke', leaseId(parameter), exchange),
    }),
  ];
}
