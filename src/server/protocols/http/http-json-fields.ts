/** JSON body fields that several routes share. */
import { invalid } from '../../../common/errors.ts';
import { unescapeBytes } from '../../listeners/escaped-bytes.ts';
import { ttlMsOf } from './http-key-requests.ts';
import { made, optional, record, text, whole, type Shape } from './http-shapes.ts';

/** A key prefix, optionally percent-encoded as in a path. Unescaped characters are encoded as UTF-8. */
export const prefixBytes: Shape<string> = made(text, (written) =>
  unescapeBytes(Buffer.from(written, 'utf8').toString('latin1')),
);

export const keyBytes: Shape<string> = made(prefixBytes, (key) => {
  if (key === '') throw invalid('a key must not be empty');
  return key;
});

/** A duration, parsed to milliseconds. 0 means never. */
export const duration: Shape<number> = {
  schema: { type: ['number', 'string'], description: 'seconds, or a duration such as 10m' },
  read: (value, path) => ttlMsOf(typeof value === 'number' ? String(value) : text.read(value, path)),
};

export const version = whole(1);

export const fence = optional(record({ lock: keyBytes, token: version }));

/** A lease's TTL, which must be finite. */
export const leaseTtl: Shape<number> = made(optional(duration), (ttlMs = DEFAULT_TTL_MS) => {
  if (ttlMs > 0) return Math.max(TTL_MS_MIN, ttlMs);
  throw invalid('a lease must have a positive ttl: the seconds until it expires unless renewed');
});

const DEFAULT_TTL_MS = 10_000;
/** A shorter lease could expire before a request reaches the servers. */
const TTL_MS_MIN = 100;
