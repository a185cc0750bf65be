/** The rules for the header and trailer fields of a request (RFC 9113, sections 8.1 to 8.5). */
import type { HeaderField } from '../wire/hpack-tables.ts';

/** Fields by name, including the pseudo-header fields. Cookies are joined; other repeated fields keep their first value. */
export type RequestFields = ReadonlyMap<string, string>;

/** Visible ASCII characters, except upper-case letters and the colon. */
const NAME = /^[!-9;-@[-~]+$/;
// oxlint-disable-next-line no-control-regex
const INVALID_VALUE = /[\0\n\r]|^[ \t]|[ \t]$/;
const METHOD = /^[\w!#$%&'*+.^`|~-]+$/;
const SCHEME = /^[a-z][a-z\d+.-]*$/i;
const PATH = /^\/[!-~\x80-\xff]*$/;

export const isPseudoField = ({ name }: HeaderField): boolean => name.startsWith(':');

/** Returns null if the request is malformed. */
export function requestFieldsOf(list: readonly HeaderField[]): RequestFields | null {
  const fields = new Map<string, string>();
  let hasRegularField = false;
  for (const field of list) {
    const { name, value } = field;
    const earlier = fields.get(name);
    if (isPseudoField(field)) {
      if (hasRegularField || earlier !== undefined || !isValidPseudoField(field)) return null;
    } else {
      hasRegularField = true;
      if (!isValidField(field)) return null;
    }
    if (earlier === undefined) fields.set(name, value);
    else if (name === 'cookie') fields.set(name, `${earlier}; ${value}`);
    else if (name === 'content-length' && value !== earlier) return null;
  }
  return hasTarget(fields) ? fields : null;
}

/** True if this is a valid regular field, which is the only kind allowed in trailers. */
export function isValidField({ name, value }: HeaderField): boolean {
  switch (name) {
    case 'connection':
    case 'keep-alive':
    case 'proxy-connection':
    case 'transfer-encoding':
    case 'upgrade':
      return false;
    case 'te':
      return value.toLowerCase() === 'trailers';
    case 'content-length':
      return /^\d+$/.test(value);
    default:
      return NAME.test(name) && !INVALID_VALUE.test(value);
  }
}

function isValidPseudoField({ name, value }: HeaderField): boolean {
  switch (name) {
    case ':method':
      return value === 'POST' || METHOD.test(value);
    case ':scheme':
      return value === 'http' || SCHEME.test(value);
    case ':path':
      return PATH.test(value) || value === '*';
    case ':authority':
      return !INVALID_VALUE.test(value) && !value.includes('@');
    default:
      return false;
  }
}

function hasTarget(fields: RequestFields): boolean {
  const method = fields.get(':method');
  const path = fields.get(':path');
  if (method === 'CONNECT') return fields.has(':authority') && !fields.has(':scheme') && path === undefined;
  if (path === '*' && method !== 'OPTIONS') return false;
  return method !== undefined && path !== undefined && fields.has(':scheme');
}
