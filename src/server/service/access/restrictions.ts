/**
 * Decides whether a change of roles lifts a restriction. A role's command rules, denied commands and renamed commands take away from
 * what a user's permissions grant, so removing them adds permissions. The policy refuses such a change unless the request accepts that.
 * A command that a new `+` rule allows is an ordinary grant.
 */
import { ruleRoleOf, type Grants, type RoleChange } from '../../../api/access-change.ts';
import { DEFAULT_DATABASES, REDIS_PREFIX } from '../../../api/redis/request.ts';
import { rangeOf } from '../../../api/transaction.ts';
import { invalid, type KvraftError } from '../../../common/errors.ts';
import { ADMIN, ADMIN_GRANTS } from '../../../state/access/access.ts';
import { CommandRules } from '../../../state/access/command-rules.ts';
import { Permissions, type RedisFacts } from '../../../state/access/permissions.ts';
import { allDescriptions } from '../../../state/redis/descriptions.ts';

export interface UsersAndRoles {
  readonly roles: ReadonlyMap<string, Grants>;
  readonly users: ReadonlyMap<string, { readonly roles: readonly string[] }>;
}

/** The roles of one user, by name. */
type Held = ReadonlyMap<string, Grants>;

/** The number of users, and of commands for each, that a description names. */
const NAMED_MAX = 3;

const FACTS: RedisFacts = {
  databases: () => DEFAULT_DATABASES,
  describe: (command) => allDescriptions().get(command),
};

/** Remembers the verdicts of each role, which many users can share. */
const known = new WeakMap<Grants, Permissions>();

const permissionsOf = (role: Grants): Permissions =>
  known.getOrInsertComputed(role, () => new Permissions([role], FACTS));

/** Describes the restrictions that a change lifts, for the first few users who gain from it. */
export const liftedBy = (access: UsersAndRoles, change: RoleChange): string[] =>
  liftedBetween(access, applied(access, change));

/** The error for the first of these changes that lifts a restriction without accepting it. Each change builds on those before it. */
export function liftRefusal(access: UsersAndRoles, changes: readonly RoleChange[]): KvraftError | null {
  let before = access;
  for (const change of changes) {
    const after = applied(before, change);
    const lifted = change.liftRestrictions === true ? [] : liftedBetween(before, after);
    if (lifted.length > 0)
      return invalid(
        `this would add permissions, because ${lifted.join(', and ')}: keep the restriction (the rule -@all allows no command), ` +
          'or accept that with --lift-restrictions on the command line, or liftRestrictions in the typed client and HTTP',
      );
    before = after;
  }
  return null;
}

function applied({ roles, users }: UsersAndRoles, change: RoleChange): UsersAndRoles {
  const withRole = (name: string, grants: Grants): Map<string, Grants> => new Map(roles).set(name, grants);
  switch (change.action) {
    case 'set-role': {
      const rename = change.grants.rename ?? roles.get(change.role)?.rename;
      return { users, roles: withRole(change.role, { ...change.grants, ...(rename && { rename }) }) };
    }
    case 'remove-role':
      return { users, roles: new Map([...roles].filter(([name]) => name !== change.role)) };
    case 'remove-user':
      return { roles, users: new Map([...users].filter(([name]) => name !== change.user)) };
    case 'set-user': {
      const { user, rules, roles: own, when } = change;
      if (when === (users.has(user) ? 'absent' : 'present')) return { roles, users };
      return {
        users: own === undefined ? users : new Map(users).set(user, { roles: own }),
        roles: rules ? withRole(ruleRoleOf(user), { read: [], write: [], manage: [], rules }) : roles,
      };
    }
  }
}

function liftedBetween(before: UsersAndRoles, after: UsersAndRoles): string[] {
  const heldIn = ({ roles }: UsersAndRoles, names: readonly string[]): Held =>
    new Map(
      names.flatMap((name) => {
        const grants = name === ADMIN ? ADMIN_GRANTS : roles.get(name);
        return grants === undefined ? [] : [[name, grants] as const];
      }),
    );
  const lifted: string[] = [];
  /** Many users can have the same roles. */
  const harmless = new Set<string>();
  let gaining = 0;
  for (const [name, had] of before.users) {
    const has = after.users.get(name);
    if (has === undefined || (has === had && before.roles === after.roles)) continue;
    const key = JSON.stringify([had.roles, has.roles]);
    if (harmless.has(key)) continue;
    const own = liftedFor(name, heldIn(before, had.roles), heldIn(after, has.roles));
    lifted.push(...own);
    if (own.length === 0) harmless.add(key);
    else if (++gaining === NAMED_MAX) break;
  }
  return lifted;
}

function liftedFor(user: string, before: Held, after: Held): string[] {
  const changed = [...before].filter(([name, grants]) => after.get(name) !== grants);
  if (changed.length === 0 || !after.values().some(grantsAny)) return [];
  const kept = [...after.values()];
  const remaining = kept.map(permissionsOf);
  const calls = [...allCommands(), ...withFirstArguments(kept)];
  const added = new CommandRules(addedGrants(before, after), FACTS.describe);
  const lifted = changed.flatMap(([name, grants]) => {
    const role = permissionsOf(grants);
    if (!role.deniesAny && grants.rename === undefined) return [];
    const byName = new Permissions([{ ...grants, rules: [] }]);
    const gained = calls.filter((args) => {
      const [command, first] = args;
      const isRenamed = role.withOriginalName(args) === null;
      if (!isRenamed && !role.denies(command, args)) return false;
      if (remaining.some((each) => each.denies(command, args))) return false;
      if (isRenamed && remaining.every((each) => each.withOriginalName(args) !== null)) return true;
      return byName.denies(command) || (role.denies(command, args) && !added.allows(command, first));
    });
    return gained.length === 0
      ? []
      : `the role "${name}" would no longer keep the user "${user}" from running ${listOf(gained)}`;
  });
  const freesRanges =
    before.values().some((grants) => permissionsOf(grants).hasKeyPatterns) &&
    hasWriteOnlyRange(new Permissions(kept, FACTS));
  if (freesRanges)
    lifted.push(`without a key pattern, Redis commands of the user "${user}" can write to write-only ranges`);
  return lifted;
}

const grantsAny = ({ read, write, manage, ranges = [], allow = [], rules = [] }: Grants): boolean =>
  [read, write, manage, ranges, allow].some(({ length }) => length > 0) ||
  rules.some((rule) => !rule.startsWith('-'));

/** The `+` rules that none of the user's roles had before. A rule that moves to another role grants nothing new. */
function addedGrants(before: Held, after: Held): string[] {
  const held = [...before.values()].flatMap(({ rules = [] }) => rules);
  return [...after.values()].flatMap(({ rules = [] }) => {
    const old = [...held];
    return rules.filter((rule) => {
      const at = old.indexOf(rule);
      if (at !== -1) old.splice(at, 1);
      return at === -1 && rule.startsWith('+');
    });
  });
}

type Call = readonly [command: string, first?: string] & readonly string[];

let everyCommand: readonly Call[] | undefined;

const allCommands = (): readonly Call[] =>
  (everyCommand ??= Array.from(allDescriptions().keys(), (command): Call => [command]));

/** The commands that a rule allows only with a certain first argument, as in `+select|1`. */
function withFirstArguments(roles: readonly Grants[]): Call[] {
  const commands = allDescriptions();
  return [...new Set(roles.flatMap(({ rules = [] }) => rules))].flatMap((rule): Call[] => {
    const [, command = '', first = ''] = /^\+([^|]+)\|(.+)$/.exec(rule) ?? [];
    return commands.has(command) && !commands.has(rule.slice(1)) ? [[command, first]] : [];
  });
}

function listOf(calls: readonly Call[]): string {
  const named = calls.slice(0, NAMED_MAX).map((args) => args.join('|'));
  const more = calls.length - named.length;
  return `${named.join(', ')}${more === 0 ? '' : ` and ${more} more`}`;
}

/** Redis commands can use such a range only if the user has no key pattern. See `Permissions.mayUse`. */
const hasWriteOnlyRange = (permissions: Permissions): boolean =>
  !permissions.hasKeyPatterns &&
  permissions
    .rangesIn('write', rangeOf(REDIS_PREFIX))
    .some(({ start, end }) => !permissions.mayRange('read', start, end));
