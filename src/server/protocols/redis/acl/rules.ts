/** The parser of Redis's ACL rules, for the configuration, the ACL file and ACL SETUSER. */
import { isCommandRule, isRule } from '../../../../api/access-change.ts';
import { checkedRule } from '../../../../api/wire/access-changes.ts';
import { decodeUtf8, encodeUtf8 } from '../../../../base/byte-strings.ts';
import { KvraftError } from '../../../../common/errors.ts';
import { sha256Of } from '../../../../common/password-hash.ts';
import { parseToken } from '../../../../common/token.ts';
import { keyPatternsIn, keyRuleOf } from '../../../../state/access/key-patterns.ts';
import { isKnownRule } from '../../../../state/redis/command-names.ts';
import { allDescriptions } from '../../../../state/redis/descriptions.ts';
import type { AclUser } from './acl-user.ts';
import { isForeignRule } from './foreign-names.ts';

export interface RuleOptions {
  /** `acl-pubsub-default`: whether a new or reset user has all channels. */
  readonly grantsChannels: boolean;
  /** Accepts some mistakes that Redis refuses and that grant nothing, because servers have started with files that have them. */
  readonly isLenient?: boolean;
  /** Called for a rule with an unknown command or category. If it returns true, the rule is skipped instead of refused. */
  readonly skipsUnknown?: (rule: string) => boolean;
  readonly idOf?: (digest: string) => string;
}

/** The message has Redis's words for the reason, and not the rule, which can contain a password. */
export class RuleError extends KvraftError {
  readonly rule: string;

  constructor(rule: string, reason: string) {
    super('INVALID_ARGUMENT', reason);
    this.rule = rule;
  }
}

const SYNTAX = 'Syntax error';
const UNKNOWN = 'Unknown command or category name in ACL';
const afterAll = (noun: 'keys' | 'channels'): string =>
  `Adding a pattern after the * pattern (or the 'all${noun}' flag) is not valid and does not have any effect. ` +
  `Try 'reset${noun}' to start with an empty list of ${noun === 'keys' ? 'patterns' : noun}`;

const ALIASES = new Map<string, readonly string[]>([
  ['allkeys', ['~*']],
  ['allchannels', ['&*']],
  ['allcommands', ['+@all']],
  ['nocommands', ['-@all']],
  // kvraft validates every payload, and has neither selectors nor permissions for databases.
  ...['', 'sanitize-payload', 'skip-sanitize-payload', 'clearselectors', 'alldbs'].map(
    (rule) => [rule, []] as const,
  ),
]);

export const hasSpaces = (text: string): boolean => /[\0\t-\r ]/.test(text);

/** The digest of the password that a rule adds or removes, or null for any other rule. */
export function digestIn(rule: string): string | null {
  if (/^[><]/.test(rule)) return sha256Of(decodeUtf8(rule.slice(1)));
  return /^[#!][0-9a-f]{64}$/.test(rule) ? rule.slice(1) : null;
}

/** Applies rules, which are byte strings, to a user or to a new one. Throws a `RuleError`. */
export function applyRules(user: AclUser | null, rules: readonly string[], options: RuleOptions): AclUser {
  const draft = new Draft(user, options);
  for (const rule of rules) draft.apply(rule);
  return draft.user;
}

class Draft {
  readonly #options: RuleOptions;
  #isOn = false;
  #acceptsAnyPassword = false;
  #passwords = new Set<string>();
  #keys = new Set<string>();
  #channels = new Set<string>();
  /** The signs of the command rules by their names, in order. The first name is `@all`. */
  readonly #commands = new Map<string, string>();

  constructor(user: AclUser | null, options: RuleOptions) {
    this.#options = options;
    this.#reset();
    if (user === null) return;
    this.#isOn = user.isOn;
    this.#acceptsAnyPassword = user.acceptsAnyPassword;
    this.#passwords = new Set(user.passwords);
    this.#keys = new Set(user.rules.filter((rule) => /^[~%]/.test(rule)));
    this.#channels = new Set(user.rules.filter((rule) => rule.startsWith('&')));
    for (const rule of user.rules.filter(isCommandRule)) this.#addCommand(rule);
  }

  get user(): AclUser {
    const patterns = keyPatternsIn([...this.#keys]);
    const keys = patterns.get('*') === 'both' ? ['~*'] : Array.from(patterns, (each) => keyRuleOf(...each));
    const channels = this.#channels.has('&*') ? ['&*'] : this.#channels;
    return {
      isOn: this.#isOn,
      acceptsAnyPassword: this.#acceptsAnyPassword,
      passwords: [...this.#passwords],
      rules: [...keys, ...channels, ...Array.from(this.#commands, ([name, sign]) => sign + name)],
    };
  }

  apply(rule: string): void {
    const word = rule.toLowerCase();
    const alias = ALIASES.get(word);
    if (alias !== undefined) for (const each of alias) this.apply(each);
    else if (word === 'on' || word === 'off') this.#isOn = word === 'on';
    else if (word === 'nopass' || word === 'resetpass') {
      this.#acceptsAnyPassword = word === 'nopass';
      this.#passwords.clear();
    } else if (word === 'reset') this.#reset();
    else if (word === 'resetkeys') this.#keys.clear();
    else if (word === 'resetchannels') this.#channels.clear();
    else if (/^[><#!]/.test(rule)) this.#changePassword(rule);
    else if (/^[~%&]/.test(rule)) this.#addPattern(rule);
    else if (isCommandRule(rule)) this.#changeCommands(rule);
    else if (rule.startsWith('('))
      throw new RuleError(
        rule,
        'kvraft does not support selectors: create a user for each set of permissions',
      );
    else if (/^(db=|resetdbs$)/.test(word))
      throw new RuleError(rule, 'kvraft does not support rules for databases: use kvraft role set with --db');
    else throw new RuleError(rule, SYNTAX);
  }

  #reset(): void {
    this.#isOn = this.#acceptsAnyPassword = false;
    this.#passwords.clear();
    this.#keys.clear();
    this.#channels = new Set(this.#options.grantsChannels ? ['&*'] : []);
    this.#addCommand('-@all');
  }

  /** Throws for a mistake, unless the options accept it. */
  #mistake(rule: string, reason: string): void {
    if (this.#options.isLenient !== true) throw new RuleError(rule, reason);
  }

  #changePassword(rule: string): void {
    const digest = digestIn(rule);
    if (digest === null) {
      const reason =
        'The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters';
      if (rule.startsWith('!')) return this.#mistake(rule, reason);
      throw new RuleError(rule, reason);
    }
    const id = this.#options.idOf?.(digest) ?? digest;
    if (/^[<!]/.test(rule)) {
      if (!this.#passwords.delete(id))
        this.#mistake(rule, 'The password you are trying to remove from the user does not exist');
      return;
    }
    const text = decodeUtf8(rule.slice(1));
    if (encodeUtf8(text) !== rule.slice(1)) throw new RuleError(rule, 'a password must be UTF-8 text');
    if (parseToken(text) !== null)
      throw new RuleError(rule, 'a password must not have the form of a kvraft token');
    // It usually comes from a variable that is not set.
    if (digest === sha256Of('')) this.#mistake(rule, 'the password is empty: for none, use nopass');
    this.#passwords.add(id);
    this.#acceptsAnyPassword = false;
  }

  #addPattern(given: string): void {
    const isChannel = given.startsWith('&');
    const [rules, all] = isChannel ? [this.#channels, '&*'] : [this.#keys, '~*'];
    if (rules.has(all) && given !== all) this.#mistake(given, afterAll(isChannel ? 'channels' : 'keys'));
    // Redis takes `%R` for `%R~`.
    const [, pattern] = /^(?:&|~|%(?:rw|wr|r|w)(?:~|$))(.*)$/is.exec(given) ?? [];
    if (pattern === undefined) throw new RuleError(given, SYNTAX);
    if (hasSpaces(pattern)) this.#mistake(given, SYNTAX);
    rules.add(checkedRule(/^%[rw]+$/i.test(given) ? `${given}~` : given));
  }

  #changeCommands(given: string): void {
    const rule = given.toLowerCase();
    const [name, parts] = [rule.slice(1), rule.slice(1).split('|')];
    if (rule.startsWith('+') && parts.length > 1) {
      const parent = parts.slice(0, -1).join('|');
      if (parts.length > 2 && allDescriptions().has(parent))
        throw new RuleError(given, 'Allowing first-arg of a subcommand is not supported');
      if (name.endsWith('|') && allDescriptions().has(parent)) throw new RuleError(given, SYNTAX);
    }
    if ((isKnownRule(rule) || isForeignRule(rule)) && isRule(rule)) this.#addCommand(rule);
    else if (this.#options.skipsUnknown?.(given) !== true) throw new RuleError(given, UNKNOWN);
  }

  /** A rule replaces the earlier ones with its name, and those for its subcommands. */
  #addCommand(rule: string): void {
    const name = rule.slice(1);
    for (const other of this.#commands.keys())
      if (name === '@all' || other === name || other.startsWith(`${name}|`)) this.#commands.delete(other);
    this.#commands.set(name, rule.charAt(0));
  }
}
