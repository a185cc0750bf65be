/** A server whose configuration differs from its cluster's allows its clients only what both allow. */
import type { RedisError } from '../../../../api/redis/reply.ts';
import { sha256Of } from '../../../../common/password-hash.ts';
import type { AccessView } from '../../../../state/access/access.ts';
import { commandDenial, patternDenial, type Permissions } from '../../../../state/access/permissions.ts';
import { option } from '../../../../state/redis/arguments.ts';
import type { CommandRow } from '../../../../state/redis/command.ts';
import { denialOf } from '../../../../state/redis/dry-run.ts';
import { rowOf } from '../../../../state/redis/table.ts';
import type { RedisClient } from '../redis-client.ts';
import type { OwnRules } from '../replication.ts';
import { error } from '../wire/resp-replies.ts';
import type { AclUser } from './acl-user.ts';
import { isDeclared, permissionsOf, storedUser } from './stored-users.ts';

type Args = readonly string[];

const NO_SCRIPTS = error(
  'NOPERM scripts would bypass the rules of this replica, which differ from those of its primary: give both the same users and rename-command',
);

const cache = new WeakMap<AclUser, Permissions>();

function permissionsFor(user: AclUser): Permissions {
  if (!cache.has(user)) cache.set(user, permissionsOf(user.rules));
  return cache.get(user) as Permissions;
}

/** Null if the rules lack the user, or disable it. */
export function ownPermissions({ users }: OwnRules, name: string): Permissions | null {
  const user = users.get(name);
  return user?.isOn === true ? permissionsFor(user) : null;
}

export const admitsLogin = (
  { setup }: Pick<RedisClient, 'setup'>,
  name: string,
  password: string | null,
): boolean =>
  ownRulesAdmit(setup.cluster.replication?.ownRules ?? null, setup.service.gate.access, name, password);

/** Without a `password`, whether the user needs none. The users of kvraft's own commands are in no file. */
export function ownRulesAdmit(
  rules: OwnRules | null,
  access: AccessView,
  name: string,
  password: string | null,
): boolean {
  if (rules === null || !isDeclared(access, name)) return true;
  const user = rules.users.get(name);
  if (user?.isOn !== true) return false;
  return user.acceptsAnyPassword || (password !== null && user.passwords.includes(sha256Of(password)));
}

/** Like `Permissions.withOriginalName`. `shared` is the result for the cluster's names. */
export function withOwnName({ renamed }: OwnRules, given: Args, shared: Args | null): Args | null {
  const name = option(given[0]);
  for (const [command, newName] of renamed)
    if (newName === name && name !== '') return given.with(0, command);
  return shared === null || renamed.has(option(shared[0])) ? null : shared;
}

export function ownDenial(
  client: RedisClient,
  rules: OwnRules,
  command: CommandRow,
  args: Args,
): RedisError | null {
  const { principal, setup, userName, db: index, databases } = client;
  const { access } = setup.service.gate;
  if (command.flags.has('no_auth') || !isDeclared(access, principal.user)) return null;
  const user = rules.users.get(principal.user);
  if (user === undefined) return error(`NOPERM ${commandDenial(userName, command.name)}`);
  const own = permissionsFor(user);
  const row = rowOf(args);
  const denial = denialOf(own, { index, databases }, row, args);
  if (denial !== null) {
    const { reason, object } = denial;
    return error(
      `NOPERM ${reason === 'command' ? commandDenial(userName, object) : patternDenial(reason, object)}`,
    );
  }
  // These use keys or commands that their arguments do not name, and the state machine knows only the cluster's rules.
  const isSort = /^sort(_ro)?$/.test(command.name) && args.slice(2).some((arg) => arg.includes('*'));
  if (row?.script === undefined && !isSort) return null;
  const isSame = user.rules.join(' ') === storedUser(access, principal.user)?.rules.join(' ');
  if (isSort)
    return isSame || own.usesAllKeys ? null : error(`NOPERM ${commandDenial(userName, command.name)}`);
  const isUnlimited = !own.deniesAny && own.usesAllKeys && user.rules.includes('&*');
  const isRenamedEverywhere = (name: string): boolean =>
    principal.enforcedPermissions?.withOriginalName([name]) === null;
  return (isSame || isUnlimited) && [...rules.renamed.keys()].every(isRenamedEverywhere) ? null : NO_SCRIPTS;
}
