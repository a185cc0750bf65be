/** Translates `requirepass`, Redis's ACL rules and `rename-command` to users with key prefixes and denied commands. */
import { databasePrefixes, DEFAULT_DATABASES } from '../../api/redis/request.ts';
import { checkedName } from '../../api/wire/access-changes.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { sha256Of, type Passwords } from '../../common/password-hash.ts';
import { DEFAULT_USER } from '../../server/protocols/redis/redis-client.ts';
import { ALLOWABLE_COMMANDS } from '../../state/redis/command-names.ts';
import { channelKey } from '../../state/redis/pubsub.ts';
import { commandsOf, DENIABLE, disabledIn, SET_USER } from './command-rules.ts';
import type { Settings } from './settings.ts';
import { invalid, refusal, type Directive } from './syntax.ts';
import { password, refuse } from './values.ts';

/** The administrator as which commands log in. */
export const OPERATOR = 'kvraft';

export interface RedisUser {
  readonly name: string;
  /** Null only for a user `default` that needs none. */
  readonly password: Passwords | null;
  /** Whether the user has all keys and all channels. */
  readonly hasAllData: boolean;
  /** Whether the user could give itself any permission in Redis. */
  readonly managesUsers: boolean;
  /** Prefixes in the store, for the default databases. */
  readonly read: readonly string[];
  readonly write: readonly string[];
  readonly deny: readonly string[];
  readonly allow: readonly string[];
}

/** What the rules have granted so far. */
interface Grants {
  isOn: boolean;
  needsPassword: boolean;
  /** By their SHA-256. The value is null if the rules have only that. */
  readonly passwords: Map<string, string | null>;
  readonly readable: Set<string>;
  readonly writable: Set<string>;
  readonly channels: Set<string>;
  readonly commands: Set<string>;
}

function prefixOf(pattern: string): string {
  const [, prefix] = /^((?:[^*?[\\]|\\.)*)\*$/s.exec(pattern) ?? [];
  if (prefix !== undefined) return decodeUtf8(prefix.replace(/\\(.)/gs, '$1'));
  return refuse(
    `kvraft grants only prefixes: replace the pattern ${decodeUtf8(pattern)} by one with a single * at its end`,
  );
}

const ALIASES = new Map<string, readonly string[]>([
  ['allkeys', ['~*']],
  ['allchannels', ['&*']],
  ['allcommands', ['+@all']],
  ['nocommands', ['-@all']],
  ['reset', ['resetpass', 'resetkeys', 'resetchannels', 'off', '-@all']],
  ...['sanitize-payload', 'skip-sanitize-payload', 'clearselectors', 'alldbs'].map(
    (rule) => [rule, []] as const,
  ),
]);

function applyRule(grants: Grants, rule: string): void {
  const { passwords, readable, writable, channels, commands } = grants;
  const [word, sign, rest] = [rule.toLowerCase(), rule.charAt(0), rule.slice(1)];
  const [, rights, pattern] = /^(?:%(R|RW|WR))?~(.*)$/is.exec(rule) ?? [];
  const alias = ALIASES.get(word);
  if (alias !== undefined) for (const each of alias) applyRule(grants, each);
  else if (word === 'on' || word === 'off') grants.isOn = word === 'on';
  else if (word === 'nopass' || word === 'resetpass') {
    grants.needsPassword = word === 'resetpass';
    passwords.clear();
  } else if (word === 'resetkeys') for (const prefixes of [readable, writable]) prefixes.clear();
  else if (word === 'resetchannels') channels.clear();
  else if (sign === '>' || sign === '#') {
    grants.needsPassword = true;
    if (sign === '>') passwords.set(sha256Of(password(rest)), password(rest));
    else if (!passwords.has(rest)) passwords.set(rest, null);
  } else if (sign === '<' || sign === '!') passwords.delete(sign === '<' ? sha256Of(decodeUtf8(rest)) : rest);
  else if (pattern !== undefined) (rights?.length === 1 ? readable : writable).add(prefixOf(pattern));
  else if (sign === '&') channels.add(prefixOf(rest));
  // Allowing a command that kvraft lacks is harmless, but denying one can be a misspelling.
  else if (sign === '+' && (!rest.includes('|') || commandsOf(rest) !== null))
    for (const name of commandsOf(rest) ?? []) commands.add(name);
  else if (sign === '-')
    for (const name of commandsOf(rest) ?? refuse(`kvraft does not know ${rest}: correct or remove the rule`))
      commands.delete(name);
  else {
    const shown = /^[%(+]|^db=/.test(rule) ? `the rule ${decodeUtf8(rule)}` : 'one of the rules';
    refuse(`kvraft cannot express ${shown}: see docs/redis-server.md#users for those that it can`);
  }
}

/** A Redis that has rewritten its configuration has both `requirepass` and a rule with the hash of that password. */
function passwordOf(name: string, { needsPassword, passwords }: Grants, required: string): Passwords | null {
  const isDefault = name === DEFAULT_USER;
  if (!needsPassword) {
    if (!isDefault) return { input: 'none' };
    return required === '' ? null : refuse('nopass contradicts requirepass: remove one of them');
  }
  if (isDefault && required !== '') {
    if (!passwords.has(sha256Of(required)))
      refuse('this password contradicts requirepass: remove one of them');
    passwords.set(sha256Of(required), required);
  }
  const digests = [...passwords.keys()];
  if (digests.includes(sha256Of(''))) refuse('the password is empty');
  if (!digests.every((digest) => /^[0-9a-f]{64}$/.test(digest)))
    refuse('the hash of a password must be its SHA-256, as 64 hexadecimal digits in lower case');
  if (digests.length > limits.userPasswordsMax)
    refuse(`a user can have at most ${limits.userPasswordsMax} passwords`);
  // Every cluster version can store one password that is known as text.
  const [only = null] = digests.length === 1 ? passwords.values() : [];
  return only ?? { input: 'sha256', digests };
}

/** Returns null for a user that cannot log in. */
function userOf(name: string, rules: readonly string[], settings: Settings): RedisUser | null {
  if (checkedName(name, 'user') === OPERATOR)
    refuse(`kvraft needs the name ${OPERATOR} itself: choose another one`);
  const grants: Grants = {
    ...{ isOn: false, needsPassword: true, passwords: new Map(), commands: new Set() },
    ...{ readable: new Set(), writable: new Set(), channels: new Set(settings.grantsChannels ? [''] : []) },
  };
  for (const rule of rules) applyRule(grants, rule);
  if (!grants.isOn || (grants.needsPassword && grants.passwords.size === 0)) return null;
  const { readable, writable, channels, commands } = grants;
  const managesUsers = commands.has(SET_USER.name);
  for (const disabled of disabledIn(settings)) commands.delete(disabled);
  const inDatabases = (prefixes: Set<string>): string[] =>
    [...prefixes].flatMap((prefix) =>
      databasePrefixes(DEFAULT_DATABASES).map((database) => database + prefix),
    );
  const deniesAllOf = (container: string): boolean =>
    commandsOf(container)?.some((each) => commands.has(each)) === false;
  const denied = DENIABLE.flatMap(({ name }) => (commands.has(name) ? [] : name)).map((each) => {
    const container = each.replace(/\|.*/, '');
    return deniesAllOf(container) ? container : each;
  });
  return {
    name,
    password: passwordOf(name, grants, settings.password),
    hasAllData: writable.has('') && channels.has(''),
    managesUsers,
    read: inDatabases(readable),
    write: [...inDatabases(writable), ...Array.from(channels, (prefix) => channelKey(prefix))],
    deny: [...new Set(denied)],
    allow: ALLOWABLE_COMMANDS.filter((command) => commands.has(command)),
  };
}

/** The users that can log in. Throws `INVALID_CONFIG` for a rule that kvraft cannot express. */
export function usersOf(settings: Settings, declarations: readonly Directive[]): RedisUser[] {
  const users = new Map<string, RedisUser | null>();
  for (const directive of declarations) {
    const [given, ...rules] = directive.values;
    if (directive.name !== 'user' || given === undefined)
      throw invalid(`${directive.origin}: expected user <name> <rules>`);
    // Such a name usually contains the rules, so the message must not repeat it.
    if (/[\0\t-\r ]/.test(given))
      throw refusal(
        directive,
        'a name cannot contain spaces: give the name and each rule as separate arguments',
      );
    const name = decodeUtf8(given);
    try {
      if (users.has(name)) refuse('this user is declared twice');
      users.set(name, userOf(name, rules, settings));
    } catch (error) {
      throw error instanceof KvraftError ? refusal(directive, `${name}: ${error.message}`) : error;
    }
  }
  const login = settings.password === '' ? 'nopass' : `#${sha256Of(settings.password)}`;
  if (!users.has(DEFAULT_USER))
    users.set(DEFAULT_USER, userOf(DEFAULT_USER, ['on', login, '~*', '&*', '+@all'], settings));
  return [...users.values()].filter((user) => user !== null);
}
