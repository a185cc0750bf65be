import type { Access, AccessChange, User } from '../../../api/http/access.ts';
import { isAdministrator } from '../api/access.ts';

/** Describes how a change would lock the current user out, or returns null if it would not. */
export function lockoutOf(state: Access, change: AccessChange): string | null {
  const before = state.users.find(({ name }) => name === state.user);
  if (!state.isOn || before === undefined) return null;
  const { users, roles } = applied(state, change);
  const after = users.find(({ name }) => name === before.name);
  const administrators = users.filter((user) => isAdministrator(user, roles));
  const remedy = (): string => {
    if (administrators.length === 0) return 'The cluster rejects a change that leaves no administrator.';
    if (administrators.some((user) => user !== after && canLogIn(user)))
      return 'Only another administrator can undo this.';
    return 'No other administrator has a password or token, so you may have to restart a server with --admin-token.';
  };
  if (after === undefined) return `You are deleting your own user, and cannot log in again. ${remedy()}`;
  if (isAdministrator(before, state.roles) && !administrators.includes(after))
    return `You will no longer be an administrator. ${remedy()}`;
  if (canLogIn(before) && !canLogIn(after))
    return `You will have no password or token left to log in with. ${remedy()}`;
  if (before.hasPassword && !after.hasPassword)
    return 'You will be logged out, and need a token to log in again.';
  if (change.op === 'remove-token' && change.id === state.token) return 'You will be logged out.';
  return null;
}

/** A login token does not count, because it expires within hours. The console cannot know about client certificates. */
const canLogIn = ({ hasPassword, isOff, tokens }: User): boolean =>
  isOff !== true && (hasPassword || tokens.some(({ isLogin }) => !isLogin));

function applied({ users, roles }: Access, change: AccessChange): Pick<Access, 'users' | 'roles'> {
  switch (change.op) {
    case 'set-user': {
      const changed = (user: User): User => ({
        ...user,
        roles: change.roles ?? user.roles,
        hasPassword: change.password === undefined ? user.hasPassword : change.password !== null,
      });
      const isTarget = ({ name }: User): boolean => change.when === 'present' && name === change.user;
      return { roles, users: users.map((user) => (isTarget(user) ? changed(user) : user)) };
    }
    case 'remove-user':
      return { roles, users: users.filter(({ name }) => name !== change.user) };
    case 'set-role':
      return {
        users,
        roles: roles.map((role) => (role.name === change.role ? { ...role, ...change } : role)),
      };
    case 'remove-role':
      return { users, roles: roles.filter(({ name }) => name !== change.role) };
    case 'remove-token': {
      const without = (user: User): User => ({
        ...user,
        tokens: user.tokens.filter(({ id }) => id !== change.id),
      });
      return { roles, users: users.map(without) };
    }
    default:
      return { users, roles };
  }
}
