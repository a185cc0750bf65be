/** The filters of CLIENT LIST and CLIENT KILL. They apply to the lines of CLIENT LIST, so they also work for the clients of other servers. */
import { DEFAULT_USER } from '../../../../api/access-change.ts';
import { decodeUtf8 } from '../../../../base/byte-strings.ts';
import { parseInteger } from '../../../../api/redis/numbers.ts';
import { RedisError } from '../../../../api/redis/reply.ts';
import { option } from '../../../../state/redis/arguments.ts';
import type { ClientsRequest } from '../../../service/redis/clients.ts';
import type { RedisClient } from '../redis-client.ts';
import { error, SYNTAX_ERROR } from '../wire/resp-replies.ts';

type Filter = (line: string) => boolean;

/** The filters that each server applies itself, so that it does not have to describe all its clients. */
export type Candidates = Pick<ClientsRequest, 'ids' | 'type' | 'address'>;

interface Selection {
  readonly candidates: Candidates;
  readonly filter: Filter;
}

/** The number of ids that a server accepts in one request. */
export const IDS_MAX = 10_000;
/** Longer than the address of any client. */
const ADDRESS_LENGTH_MAX = 128;

/** `label` is the filter's name in upper case, with any `NOT-`. */
type ParseFilter = (value: string, label: string, caller: RedisClient) => Filter | RedisError;

/** Only a user's name can contain spaces. */
function fieldOf(line: string, name: string): string {
  if (name === 'user')
    return / user=(.*?) redir=-?\d+ resp=\d lib-name=\S* lib-ver=\S*\n$/.exec(line)?.[1] ?? '';
  const start = name.startsWith('lib-') ? line.lastIndexOf(` ${name}=`) : line.indexOf(` ${name}=`);
  return line.slice(start + name.length + 2).split(/[ \n]/, 1)[0] ?? '';
}

export const idOf = (line: string): number => Number.parseInt(line.slice('id='.length), 10);

/** An empty field has not been set, and matches nothing. */
const equals =
  (field: string) =>
  (value: string): Filter =>
  (line) =>
    value !== '' && fieldOf(line, field) === value;

const atLeast =
  (field: string): ParseFilter =>
  (value, label) => {
    const seconds = parseInteger(value);
    if (seconds === null) return error(`ERR ${label.toLowerCase()} is not an integer or out of range`);
    if (seconds <= 0) return error(`ERR ${label.toLowerCase()} should be greater than 0`);
    return (line) => Number(fieldOf(line, field)) >= seconds;
  };

const unknownLetters = (what: string, value: string, label: string): RedisError =>
  error(`ERR Unknown ${what} found in the ${label.startsWith('NOT-') ? label : 'provided'} filter: ${value}`);

/** The filters that also have a form with `NOT-`. */
const negatable: Readonly<Record<string, ParseFilter>> = {
  ...Object.fromEntries(['addr', 'laddr', 'name', 'lib-name', 'lib-ver'].map((name) => [name, equals(name)])),
  ip: (value) => (line) => fieldOf(line, 'addr').replaceAll(/^\[|\]?:\d+$/g, '') === value,
  type(value) {
    if (!/^(normal|pubsub|master|primary|replica|slave)$/i.test(value))
      return error(`ERR Unknown client type '${value}'`);
    return (line) => option(value) === (fieldOf(line, 'flags').includes('P') ? 'pubsub' : 'normal');
  },
  user(value, _label, client) {
    const isAdministrator = client.administers('client|kill') || client.administers('client|list');
    // Other users must not learn which users exist.
    const isUnknown =
      isAdministrator &&
      value !== DEFAULT_USER &&
      !client.setup.service.gate.access.users.has(decodeUtf8(value));
    return isUnknown ? error(`ERR No such user '${value}'`) : equals('user')(value);
  },
  db(value, label, { databases }) {
    const index = parseInteger(value);
    if (index === null) return error(`ERR ${label} is not an integer or out of range`);
    if (index < 0 || index >= databases)
      return error(`ERR ${label} number should be between 0 and ${databases - 1}`);
    return equals('db')(value);
  },
  flags(value, label) {
    if (/[^OSMPxbtRBdcuAUreTIiEN]/.test(value)) return unknownLetters('flags', value, label);
    const wanted = [...new Set(value)];
    return (line) => wanted.every((flag) => fieldOf(line, 'flags').includes(flag));
  },
  // No client has a capability, because kvraft ignores CLIENT CAPA.
  capa: (value, label) => (/[^r]/.test(value) ? unknownLetters('capa', value, label) : () => value === ''),
};

const parsers = new Map<string, ParseFilter>([
  ...Object.entries(negatable).flatMap(([name, parse]) => [
    [name, parse] as const,
    [`not-${name}`, parse] as const,
  ]),
  ['maxage', atLeast('age')],
  ['idle', atLeast('idle')],
  [
    'skipme',
    (value, _label, { id }) =>
      /^(yes|no)$/i.test(value) ? (line) => option(value) === 'no' || idOf(line) !== id : SYNTAX_ERROR,
  ],
]);

/** Returns a filter that requires all the given ones. Ids accumulate, and otherwise the last filter of a name counts. */
export function parseFilters(caller: RedisClient, args: readonly string[]): Selection | RedisError {
  const values = new Map<string, string>();
  const filters = new Map<string, Filter>();
  const ids = { id: new Set<number>(), 'not-id': new Set<number>() };
  for (let at = 0; at < args.length;) {
    const name = option(args[at++]);
    if (at === args.length) return SYNTAX_ERROR;
    if (name === 'id' || name === 'not-id') {
      for (let id = parseInteger(args[at] ?? ''); id !== null; id = parseInteger(args[++at] ?? '')) {
        if (id <= 0) return error('ERR client-id should be greater than 0');
        ids[name].add(id);
      }
      filters.set(name, (line) => ids[name].has(idOf(line)));
      continue;
    }
    const value = args[at++] ?? '';
    values.set(name, value);
    const filter = parsers.get(name)?.(value, name.toUpperCase(), caller) ?? SYNTAX_ERROR;
    if (filter instanceof RedisError) return filter;
    filters.set(name, filter);
  }
  const all = [...filters];
  return {
    candidates: {
      ids: ids.id.size > IDS_MAX ? [] : [...ids.id].filter(Number.isSafeInteger),
      type: values.get('type')?.toLowerCase(),
      address: values.get('addr')?.slice(0, ADDRESS_LENGTH_MAX),
    },
    filter: (line) => all.every(([name, filter]) => filter(line) !== name.startsWith('not-')),
  };
}
