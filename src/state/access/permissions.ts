import { assert } from '../../base/assert.ts';
import { limits } from '../../common/limits.ts';
import { rangeOf } from '../../api/transaction.ts';
import { isCommandRule, type Grants, type KeyRange, type PermissionLevel } from '../../api/access-change.ts';
import { CHANNELS_PREFIX, REDIS_PREFIX } from '../../api/redis/request.ts';
import { CommandRules, type DescribeCommand } from './command-rules.ts';
import { KeyPatterns, keyPatternsIn, PatternSet, type KeyNeed } from './key-patterns.ts';
import { hasKey, hasRange, joined, partsWithin } from './key-ranges.ts';

/** What the rules of a role refer to. */
export interface RedisFacts {
  /** The number of databases whose prefixes are reserved. It never decreases. */
  readonly databases: () => number;
  readonly describe: DescribeCommand;
}

/** Outside Redis commands, a key pattern applies only if the rules allow the commands that could do the same. Deleting a range lists its keys. */
const EQUIVALENTS = { read: ['get', 'scan'], write: ['set', 'del', 'scan'] } as const;

/**
 * A user's permissions: key ranges, and Redis's ACL rules. A permission on all keys also covers resources that are not keys. Redis
 * commands call `mayUse` and the methods after it, and all other requests those before it.
 */
export class Permissions {
  /** True for administrators too. */
  readonly mayBackUp: boolean;
  /** The Redis commands that any of the user's roles denies by name, or null if there are none. */
  readonly deniedCommands: ReadonlySet<string> | null;
  /** False if `denies` is false for every command. */
  readonly deniesAny: boolean;
  readonly hasRules: boolean;
  /** True if rules are the only source of the user's keys and channels, as they are in Redis. */
  readonly hasOnlyRules: boolean;
  /** True if a rule gives the user keys. The parts that `partsOf` and `usablePartsOf` return can then have others too. */
  readonly hasKeyPatterns: boolean;
  /** True if `mayUse` depends on its `need`. */
  readonly hasOneWayPatterns: boolean;
  /** True if `mayUse` allows every use of every key in the Redis databases, which spares checking them one by one. */
  readonly usesAllKeys: boolean;
  /** True if the user is allowed every Redis request, whatever it names. */
  readonly runsAllRedis: boolean;
  /** The rules for keys and channels. */
  readonly patternRules: readonly string[];
  readonly #allowedCommands: ReadonlySet<string>;
  /** The command that each new name stands for, and null for the names that are no longer valid. Null if no role renames one. */
  readonly #commandsByName: ReadonlyMap<string, string | null> | null;
  readonly #ranges: Readonly<Record<PermissionLevel, readonly KeyRange[]>>;
  /** One for each role that has such rules. */
  readonly #commandRules: readonly CommandRules[];
  /** The databases that the rules let a Redis client reach, or null for all. */
  readonly #selectable: ReadonlySet<number> | null;
  readonly #keys: KeyPatterns | null;
  /** The key patterns, as far as they apply outside Redis commands. */
  readonly #plainKeys: Readonly<Record<PermissionLevel, KeyPatterns | null>>;
  readonly #channels: PatternSet | null;

  /** Only grants with rules need `facts`. */
  constructor(all: readonly Grants[], facts?: RedisFacts) {
    this.#ranges = rangesOf(all);
    this.mayBackUp = this.mayAll('manage') || all.some(({ backup }) => backup === true);
    const denied = all.flatMap(({ deny = [] }) => deny);
    this.deniedCommands = denied.length === 0 ? null : new Set(denied);
    this.#allowedCommands = new Set(all.flatMap(({ allow = [] }) => allow));
    this.#commandsByName = namesOf(all);

    const rules = all.flatMap((grants) => grants.rules ?? []);
    this.hasRules = rules.length > 0;
    assert(facts !== undefined || !this.hasRules, 'rules need the facts about Redis');
    this.hasOnlyRules = this.hasRules && this.#ranges.read.length + this.#ranges.write.length === 0;
    this.#commandRules = all.flatMap((grants) => {
      const own = grants.rules?.filter(isCommandRule) ?? [];
      return facts === undefined || own.length === 0 ? [] : new CommandRules(own, facts.describe);
    });
    this.deniesAny = denied.length > 0 || this.#commandRules.some(({ allowsAll }) => !allowsAll);
    this.patternRules = rules.filter((rule) => !isCommandRule(rule));
    const patterns = keyPatternsIn(this.mayAll('read') && this.mayAll('write') ? [] : rules);
    const keysIn = (databases: ReadonlySet<number> | null): KeyPatterns | null =>
      facts === undefined || patterns.size === 0
        ? null
        : new KeyPatterns(patterns, facts.databases, databases);
    this.#selectable = selectableBy(this.#commandRules);
    const keys = keysIn(null);
    const selectableKeys = this.#selectable === null ? keys : keysIn(this.#selectable);
    const plain = (right: 'read' | 'write'): KeyPatterns | null =>
      this.#commandRules.every((own) => EQUIVALENTS[right].every((command) => own.allows(command)))
        ? selectableKeys
        : null;
    this.#keys = keys;
    this.#plainKeys = { read: plain('read'), write: plain('write'), manage: null };
    this.hasKeyPatterns = keys !== null;
    this.hasOneWayPatterns = keys?.isOneWay === true;
    const { start, end } = rangeOf(REDIS_PREFIX);
    this.usesAllKeys =
      patterns.get('*') === 'both' ||
      (hasRange(this.#ranges.read, start, end) && hasRange(this.#ranges.write, start, end));
    this.runsAllRedis =
      !this.deniesAny && this.#selectable === null && this.mayAll('read') && this.mayAll('write');
    const channels = rules.flatMap((rule) => (rule.startsWith('&') ? rule.slice(1) : []));
    this.#channels = channels.length === 0 ? null : new PatternSet(channels, channels.includes('*'));
  }

  may(right: PermissionLevel, key: string): boolean {
    return hasKey(this.#ranges[right], key) || this.#plainKeys[right]?.has(right as KeyNeed, key) === true;
  }

  /** True if the permission covers every key from `start` to `end` (exclusive, or null for no upper bound). */
  mayRange(right: PermissionLevel, start: string, end: string | null): boolean {
    return (
      hasRange(this.#ranges[right], start, end) ||
      this.#plainKeys[right]?.hasRange(right as KeyNeed, start, end) === true
    );
  }

  /** True if the permission covers all keys, and therefore also resources that are not keys. */
  mayAll(right: PermissionLevel): boolean {
    return hasRange(this.#ranges[right], '', null);
  }

  /** True if the permission covers at least one key. */
  mayAny(right: PermissionLevel): boolean {
    return this.#ranges[right].length > 0 || this.#plainKeys[right]?.hasAny(right as KeyNeed) === true;
  }

  /** True if a key with this prefix can be readable. */
  mayReadSome(prefix: string): boolean {
    return this.partsOf('read', rangeOf(prefix)).length > 0;
  }

  /** Returns the sorted, disjoint parts of `range` outside which the permission covers no key. See `hasKeyPatterns`. */
  partsOf(right: PermissionLevel, range: KeyRange): readonly KeyRange[] {
    return withParts(this.rangesIn(right, range), this.#plainKeys[right]?.partsOf(right as KeyNeed, range));
  }

  /** Returns the parts of `range` that the permission covers without any rule. */
  rangesIn(right: PermissionLevel, range: KeyRange): readonly KeyRange[] {
    return partsWithin(this.#ranges[right], range);
  }

  /** A text that changes whenever the readable keys of these ranges do. Without key patterns, it is the same in all releases. */
  scopeOf(ranges: readonly KeyRange[]): string {
    const parts = JSON.stringify(ranges.flatMap((range) => this.rangesIn('read', range)));
    if (!this.hasKeyPatterns) return parts;
    const rules = this.patternRules.filter((rule) => !rule.startsWith('&'));
    return JSON.stringify([
      parts,
      rules,
      this.#plainKeys.read !== null,
      this.#selectable && [...this.#selectable],
    ]);
  }

  /** Whether the rules let a request name this database. On other protocols than Redis's, it does so without SELECT. */
  maySelect(database: number): boolean {
    return this.#selectable?.has(database) !== false;
  }

  /** Whether a Redis command can use a key of the store, or the key of a channel. A range must grant `right`, and a pattern `need`. */
  mayUse(right: 'read' | 'write', key: string, need: KeyNeed = right === 'write' ? 'write' : 'any'): boolean {
    const keys = this.#keys;
    // Otherwise, a range and a pattern that both allow only writing would together allow a write that returns the value.
    if (hasKey(this.#ranges[right], key) && (keys === null || hasKey(this.#ranges.read, key))) return true;
    return keys?.has(need, key) === true || this.matchesChannel(key);
  }

  /** Whether a Redis command can read the value of every key with this prefix. */
  mayUseAll(prefix: string): boolean {
    const { start, end } = rangeOf(prefix);
    return hasRange(this.#ranges.read, start, end) || this.#keys?.hasRange('read', start, end) === true;
  }

  /** Like `partsOf`, for the keys that a Redis command can list. */
  usablePartsOf(range: KeyRange): readonly KeyRange[] {
    return withParts(this.rangesIn('read', range), this.#keys?.partsOf('any', range));
  }

  /** Whether this is the key of a channel that a rule grants. */
  matchesChannel(key: string): boolean {
    return (
      this.#channels !== null &&
      key.startsWith(CHANNELS_PREFIX) &&
      this.#channels.has(key.slice(CHANNELS_PREFIX.length))
    );
  }

  /** As in Redis, a rule must have exactly the pattern of a PSUBSCRIBE. With a range, the user gets the readable channels of any pattern. */
  maySubscribe(pattern: string): boolean {
    return (
      this.#ranges.read.length > 0 ||
      this.patternRules.some((rule) => rule === '&*' || rule === `&${pattern}`)
    );
  }

  /** Gives a Redis command its original name. Returns null if the user has called a renamed command by that name. */
  withOriginalName(args: readonly string[]): readonly string[] | null {
    if (this.#commandsByName === null) return args;
    const name = args[0] ?? '';
    const command =
      name.length > limits.prefixBytesMax ? undefined : this.#commandsByName.get(name.toLowerCase());
    return command === undefined ? args : command === null ? null : args.with(0, command);
  }

  /** Whether a role denies a Redis command, which is named as in its row. A denied container covers its subcommands. */
  denies(command: string, args?: readonly string[]): boolean {
    if (!this.deniesAny) return false;
    for (const rules of this.#commandRules) if (!rules.allows(command, args?.[1])) return true;
    return this.deniedCommands !== null && covers(this.deniedCommands, command);
  }

  /** Whether a rule allows a Redis command, which then needs only the keys and channels that Redis checks. Check `denies` separately. */
  grants(command: string): boolean {
    return this.#commandRules.some((rules) => rules.allowsSome(command));
  }

  /** Whether the user runs a Redis command with the permissions of an administrator over Redis. Check `denies` separately. */
  administers(command: string): boolean {
    return this.administersAllProtocols(command) || this.grants(command);
  }

  /** Like `administers`, for what the command shows or changes of the other protocols. No rule grants that. */
  administersAllProtocols(command: string): boolean {
    return this.mayAll('manage') || covers(this.#allowedCommands, command);
  }
}

function rangesOf(all: readonly Grants[]): Record<PermissionLevel, readonly KeyRange[]> {
  const ranges = all.flatMap((grants) => grants.ranges ?? []);
  const manage = all.flatMap((grants) => grants.manage.map(rangeOf));
  const write = [...manage, ...all.flatMap((grants) => grants.write.map(rangeOf))];
  const read = [...write, ...all.flatMap((grants) => grants.read.map(rangeOf))];
  return {
    read: joined([...read, ...ranges.filter(({ right }) => right !== 'write')]),
    write: joined([...write, ...ranges.filter(({ right }) => right !== 'read')]),
    manage: joined(manage),
  };
}

/** A connection starts in database 0. */
function selectableBy(all: readonly CommandRules[]): Set<number> | null {
  const indexes = all.map((rules) => rules.firstArgumentsOf('select')).find((each) => each !== null);
  if (indexes === undefined) return null;
  const isAllowed = (index: number): boolean => all.every((rules) => rules.allows('select', String(index)));
  return new Set([0, ...indexes.map(Number).filter(isAllowed)]);
}

function namesOf(all: readonly Grants[]): Map<string, string | null> | null {
  const renamed = all.flatMap(({ rename = [] }) => rename);
  if (renamed.length === 0) return null;
  return new Map<string, string | null>([
    ...renamed.map(([command]) => [command, null] as const),
    ...renamed.flatMap(([command, name]) => (name === '' ? [] : [[name, command] as const])),
  ]);
}

const withParts = (parts: readonly KeyRange[], more: readonly KeyRange[] | undefined): readonly KeyRange[] =>
  more === undefined ? parts : parts.length === 0 ? more : joined([...parts, ...more]);

function covers(names: ReadonlySet<string>, command: string): boolean {
  const bar = command.indexOf('|');
  return names.has(command) || (bar !== -1 && names.has(command.slice(0, bar)));
}

/** Redis's words for a denied command, without the error code. */
export const commandDenial = (user: string, command: string): string =>
  `User ${user} has no permissions to run the '${command}' command`;

/** Redis's words for a key or a channel that no pattern matches, followed by its name. */
export const patternDenial = (kind: 'key' | 'channel', name: string): string =>
  `No permissions to access a ${kind}: '${name}'`;

export const ALL_PERMISSIONS = new Permissions([{ read: [], write: [], manage: [''] }]);
export const NO_PERMISSIONS = new Permissions([]);
