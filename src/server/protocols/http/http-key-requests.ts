/** Parses the query parameters of key requests. All parsers throw `INVALID_ARGUMENT` for invalid input. */
import { invalid } from '../../../common/errors.ts';
import { DURATION_RULE, parseDuration } from '../../../common/input/parse-duration.ts';
import { unescapeBytes } from '../../listeners/escaped-bytes.ts';

/** Parses a query string in which only `names` are allowed. */
export function queryFields<Name extends string>(
  query: string,
  ...names: readonly Name[]
): { readonly [N in Name]?: string } {
  const fields: { [N in Name]?: string } = {};
  for (const [name, texts] of queryTexts(query, names)) fields[name] = texts[0];
  return fields;
}

/** Returns the values of each query parameter, in order. Only parameters in `repeated` can have more than one. */
export function queryTexts<Name extends string>(
  query: string,
  names: readonly Name[],
  repeated: readonly Name[] = [],
): ReadonlyMap<Name, readonly [string, ...string[]]> {
  if (query === '') return nothing;
  const fields = new Map<Name, [string, ...string[]]>();
  for (const part of query.split('&')) {
    const [, field = part, value = ''] = /^([^=]*)=(.*)$/.exec(part) ?? [];
    const name = names.find((name) => name === field);
    const earlier = name === undefined ? undefined : fields.get(name);
    if (name === undefined || (earlier !== undefined && !repeated.includes(name))) {
      const known = names.length === 0 ? 'nothing' : names.join(', ');
      throw invalid(`unknown or repeated query parameter ${part}; this request accepts ${known}`);
    }
    const text = unescapeBytes(value.replaceAll('+', ' '));
    if (earlier === undefined) fields.set(name, [text]);
    else earlier.push(text);
  }
  return fields;
}

const nothing: ReadonlyMap<never, never> = new Map<never, never>();

/** True if the read can be served from this server's local state. */
export function isStale(consistency = 'linearizable'): boolean {
  if (consistency === 'linearizable' || consistency === 'stale') return consistency === 'stale';
  throw invalid(`consistency must be linearizable or stale, not ${consistency}`);
}

export function limitOf(limit: string | undefined, most: number, name = 'limit'): number {
  if (limit === undefined) return most;
  const number = /^\d{1,9}$/.test(limit) ? Number(limit) : 0;
  if (number >= 1 && number <= most) return number;
  throw invalid(`${name} must be a number from 1 to ${most}, not ${limit}`);
}

/** Parses the amount to add to a counter. */
export function changeOf(by = '1'): number {
  if (/^-?\d+$/.test(by)) return Number(by);
  throw invalid(`by must be an integer, such as 5 or -5, not ${by}`);
}

/** Parses a TTL into milliseconds. 0 means that the key does not expire. */
export function ttlMsOf(ttl: string | undefined): number {
  if (ttl === undefined || ttl === 'never') return 0;
  const ttlMs = parseDuration(ttl);
  if (ttlMs === null) throw invalid(`invalid ttl ${ttl}: ${DURATION_RULE}`);
  return ttlMs;
}
