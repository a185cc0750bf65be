/** Turns `requirepass` and the declarations of a configuration or an ACL file into users. */
import { DEFAULT_USER } from '../../api/access-change.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { KvraftError } from '../../common/errors.ts';
import { sha256Of } from '../../common/password-hash.ts';
import type { AclUser } from '../../server/protocols/redis/acl/acl-user.ts';
import { applyRules, hasSpaces, RuleError } from '../../server/protocols/redis/acl/rules.ts';
import { checkUser } from '../../server/protocols/redis/acl/stored-users.ts';
import { OPERATOR } from '../config/layout.ts';
import type { Settings } from './settings.ts';
import { invalid, refusal, type Directive } from './syntax.ts';
import { password, refuse } from './values.ts';

export interface DeclaredUser extends AclUser {
  /** Those of its passwords that the configuration has as text. */
  readonly texts: readonly string[];
}

/** Receives a rule with an unknown name that is skipped, and the location of its declaration. */
type OnSkipped = (rule: string, origin: string) => void;

/** Release 5 started with any grant without a `|`, and with anything after the `|` of these commands, which it lacked. */
const UNCHECKED_IN_RELEASE_5 = new RegExp(
  '^\\+[^|]*$|^[+-](asking|bgrewriteaof|cluster|debug|failover|fcall(_ro)?|function|h[gs]etex|hp?expire(at|time)?|hpersist|hp?ttl|' +
    'lolwut|migrate|module|pfdebug|pfselftest|p?sync|replconf|replicaof|restore-asking|shutdown|slaveof|swapdb)\\|',
  'i',
);

export type UserSettings = Pick<Settings, 'password' | 'grantsChannels' | 'aclFile'>;

/** A Redis that has rewritten its configuration has both `requirepass` and a rule with the hash of that password. */
function checkDefault({ acceptsAnyPassword, passwords }: AclUser, { password, aclFile }: UserSettings): void {
  if (password === '') return;
  if (acceptsAnyPassword) refuse('nopass contradicts requirepass: remove one of them');
  // As in Redis, an ACL file takes precedence, because ACL SAVE writes a changed password there.
  if (aclFile === '' && passwords.length > 0 && !passwords.includes(sha256Of(password)))
    refuse('this password contradicts requirepass: remove one of them');
}

function userOf(
  name: string,
  rules: readonly string[],
  settings: UserSettings,
  skipsUnknown: (rule: string) => boolean = () => false,
): DeclaredUser {
  if (name === OPERATOR) refuse(`kvraft needs the name ${OPERATOR} itself: choose another one`);
  const texts = rules.flatMap((rule) => (rule.startsWith('>') ? password(rule.slice(1)) : []));
  const user = applyRules(null, rules, {
    grantsChannels: settings.grantsChannels,
    isLenient: true,
    skipsUnknown,
  });
  checkUser(name, user);
  if (user.isOn && user.passwords.includes(sha256Of(''))) refuse('the password is empty');
  if (user.isOn && name === DEFAULT_USER) checkDefault(user, settings);
  return {
    ...user,
    texts: [...texts, settings.password].filter((text) => user.passwords.includes(sha256Of(text))),
  };
}

/** A message shows a rule only if it cannot be a password. */
function reasonOf(error: KvraftError): string {
  if (!(error instanceof RuleError)) return error.message;
  const shown = /^([%(+~&]|-[\w@|-]+$|db=)/.test(error.rule)
    ? `the rule ${decodeUtf8(error.rule)}`
    : 'one of the rules';
  return `${shown}: ${error.message}`;
}

/**
 * The users by name, which include `default`. Throws `INVALID_CONFIG` for a rule that is invalid, or that kvraft does not support.
 * With `onSkipped`, it skips the unknown commands and categories with which release 5 started.
 */
export function usersOf(
  settings: UserSettings,
  declarations: readonly Directive[],
  onSkipped?: OnSkipped,
): Map<string, DeclaredUser> {
  const users = new Map<string, DeclaredUser>();
  for (const directive of declarations) {
    const [given, ...rules] = directive.values;
    if (directive.name !== 'user' || given === undefined)
      throw invalid(`${directive.origin}: expected user <name> <rules>`);
    // Such a name usually contains the rules, so the message must not repeat it.
    if (hasSpaces(given))
      throw refusal(
        directive,
        'a name cannot contain spaces: give the name and each rule as separate arguments',
      );
    const name = decodeUtf8(given);
    if (users.has(name)) throw refusal(directive, `Duplicate user '${name}' found: declare each user once`);
    const skipsUnknown = (rule: string): boolean => {
      if (onSkipped === undefined || !UNCHECKED_IN_RELEASE_5.test(rule)) return false;
      onSkipped(decodeUtf8(rule), directive.origin);
      return true;
    };
    try {
      users.set(name, userOf(name, rules, settings, skipsUnknown));
    } catch (error) {
      throw error instanceof KvraftError ? refusal(directive, `${name}: ${reasonOf(error)}`) : error;
    }
  }
  const login = settings.password === '' ? 'nopass' : `#${sha256Of(settings.password)}`;
  if (!users.has(DEFAULT_USER))
    users.set(DEFAULT_USER, userOf(DEFAULT_USER, ['on', login, '~*', '&*', '+@all'], settings));
  return users;
}
