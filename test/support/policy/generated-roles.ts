/** Generated roles, and a model of the most that they can grant. The model shares no code with the server's policy. */
import type { Grants } from '#dist/api/access-change.js';
import type { Prng } from '#dist/base/prng.js';

/** Where the generated permissions apply. A name is that of a Redis key or channel. */
export interface Areas {
  /** Prefixes of the store's keys. */
  readonly prefixes: readonly string[];
  /** Prefixes of names. */
  readonly names: readonly string[];
}

const COMMAND_RULES = [
  ...['+@read', '+@write', '+@pubsub', '+get', '+set', '+del', '+scan'],
  ...['-@write', '-@read', '-@fast', '-@slow', '-@dangerous', '-get', '-scan', '-del', '-select'],
];

/** As in Redis, a rule that allows one of these needs no key, and ACL SETUSER could grant everything. */
const KEYLESS = ['-@admin', '-flushall', '-flushdb', '-function', '-script', '-dbsize', '-pubsub'];

export function drawRole(prng: Prng, { prefixes, names }: Areas): Grants {
  const some = (items: readonly string[], most: number): string[] =>
    Array.from({ length: prng.below(most + 1) }, () => items[prng.below(items.length)] as string);
  const grants = { read: [], write: [], manage: [] };
  if (prng.chance(0.15)) return { ...grants, deny: ['flushall', ...some(['get', 'set', 'del', 'eval'], 2)] };
  if (prng.chance(0.4)) return { ...grants, read: some(prefixes, 2), write: some(prefixes, 2) };
  const patterns = names.flatMap((name) => ['~', '%R~', '%W~', '&'].map((kind) => `${kind}${name}*`));
  const commands = prng.chance(0.7)
    ? [prng.chance(0.7) ? '+@all' : '-@all', ...some(COMMAND_RULES, 3), ...KEYLESS]
    : [];
  const rules = [...new Set(some(patterns, 3)), ...commands];
  return rules.length === 0 ? grants : { ...grants, rules };
}

/** Whether any of the roles names the key for this use. Command rules and denials can only take away from that. */
export function isNamed(roles: readonly Grants[], use: 'read' | 'write', key: string): boolean {
  const [, space, name = ''] = /^redis\/(\d+|channels)\/(.*)$/s.exec(key) ?? [];
  const kinds =
    space === undefined ? [] : space === 'channels' ? ['&'] : ['~', use === 'read' ? '%R~' : '%W~'];
  const matches = (rule: string): boolean =>
    kinds.some((kind) => rule.startsWith(kind) && name.startsWith(rule.slice(kind.length, -1)));
  return roles.some(
    ({ read, write, rules = [] }) =>
      [...write, ...(use === 'read' ? read : [])].some((prefix) => key.startsWith(prefix)) ||
      rules.some(matches),
  );
}
