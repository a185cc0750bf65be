/** Query parameters and headers that several routes share. */
import type { IncomingHttpHeaders } from 'node:http';
import type { Fence } from '../../../api/ops.ts';
import { invalid } from '../../../common/errors.ts';
import { unescapeBytes } from '../../listeners/escaped-bytes.ts';
import { isStale, ttlMsOf } from './http-key-requests.ts';
import type { QueryField } from './http-route.ts';
import type { ValueStyle } from './http-values.ts';

export const TTL = 'seconds, or a duration such as 10m';

export const ttl: QueryField<number> = {
  about: `the time to live of the key: ${TTL}`,
  schema: { type: 'string' },
  read: ttlMsOf,
};

const LEASE = /^[1-9]\d{0,14}$/;

export const leaseId = (text: string): number => {
  if (LEASE.test(text)) return Number(text);
  throw invalid(`lease must be a number returned by POST /v1/leases, not ${text}`);
};

export const lease: QueryField<{ readonly lease?: number }> = {
  about: 'attach the key to this lease',
  schema: { type: 'integer', minimum: 1 },
  read: (text) => (text === undefined ? {} : { lease: leaseId(text) }),
};

export const token: QueryField<number> = {
  about: 'the fencing token returned when the lock was acquired',
  schema: { type: 'integer', minimum: 1 },
  isRequired: true,
  example: '1',
  read(text = '') {
    if (LEASE.test(text)) return Number(text);
    throw invalid('token must be the number returned when the lock was acquired');
  },
};

export const fenceHeader = {
  'Kvraft-Fence':
    'a lock name and fencing token, such as jobs;7: the write is applied only if the lock is held with this token',
};

/** Parses the `Kvraft-Fence` header. Returns undefined if it is absent. Throws `INVALID_ARGUMENT`. */
export function fenceOf({ 'kvraft-fence': field }: IncomingHttpHeaders): Fence | undefined {
  if (field === undefined) return undefined;
  const [, lock = '', token] = /^(.+);([1-9]\d{0,14})$/.exec(String(field)) ?? [];
  if (token === undefined)
    throw invalid(`Kvraft-Fence must be a lock name and token, such as jobs;7, not ${String(field)}`);
  return { lock: unescapeBytes(lock), token: Number(token) };
}

export const consistency: QueryField<boolean> = {
  about:
    'stale: read the local state of this server, which may be out of date, without contacting other servers',
  schema: { enum: ['linearizable', 'stale'] },
  read: isStale,
};

export const valuesField: QueryField<ValueStyle | undefined> = {
  about: 'include values, as text or base64; a value that is not valid UTF-8 is always returned as base64',
  schema: { enum: ['text', 'base64'] },
  read(text) {
    if (text === undefined || text === 'text' || text === 'base64') return text;
    throw invalid(`values must be text or base64, not ${text}`);
  },
};

/** A boolean query parameter that defaults to false. */
export const isAsked = (about: string): QueryField<boolean> => ({
  about,
  schema: { type: 'boolean' },
  read(text = 'false', name) {
    if (text === 'true' || text === 'false') return text === 'true';
    throw invalid(`${name} must be true or false, not ${text}`);
  },
});

/** A query parameter that holds percent-encoded bytes. */
export const bytes = (about: string): QueryField<string> => ({
  about,
  schema: { type: 'string' },
  read: (text = '') => text,
});

/** A query parameter that the route parses itself. */
export const word = (
  about: string,
  schema: QueryField['schema'] = { type: 'string' },
): QueryField<string | undefined> => ({
  about,
  schema,
  read: (text) => text,
});

export const at: QueryField<number | undefined> = {
  about: 'read from the history, as of this version; a time to live is what would remain now, or 1 ms',
  schema: { type: 'integer', minimum: 0 },
  read(text) {
    if (text === undefined) return text;
    if (/^\d{1,16}$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
    throw invalid(`at must be a version, not ${text}`);
  },
};

export const restore = isAsked(
  'accept keys and values of any size that some protocol can store, to write back existing data',
);
