/**
 * Copies users and roles through the etcd protocol. The two stores reserve different role names for full access, `root`
 * in etcd and `admin` in kvraft, so an ordinary role of that name is renamed when it crosses over.
 */
import { textOf } from '../../base/byte-strings.ts';
import { ADMIN } from '../../state/access/access.ts';
import { permissionsOf, type Permission } from '../../server/protocols/etcd/answers/permissions.ts';
import { counted } from '../../base/counted.ts';
import { KeyNames } from '../key-names.ts';
import type { SavedSettings } from '../saved-state.ts';
import { unlessRefused, type EtcdClient } from './etcd-client.ts';

const AUTH = 'etcdserverpb.Auth';
export const ROOT = 'root';

export interface EtcdAccess {
  /** The permissions of each role. The root role has none, because its name grants everything. */
  readonly roles: ReadonlyMap<string, readonly Permission[]>;
  /** The roles of each user. */
  readonly users: ReadonlyMap<string, readonly string[]>;
}

/** Users and roles in the form for the other store, and what had to change. */
interface Converted {
  readonly access: EtcdAccess;
  readonly notices: readonly string[];
}

export async function readAccess(client: EtcdClient): Promise<EtcdAccess> {
  const roles = new Map<string, readonly Permission[]>();
  const users = new Map<string, readonly string[]>();
  for (const role of (await client.ask(AUTH, 'RoleList', {})).roles)
    roles.set(role, role === ROOT ? [] : (await client.ask(AUTH, 'RoleGet', { role })).perm);
  for (const name of (await client.ask(AUTH, 'UserList', {})).users)
    users.set(name, (await client.ask(AUTH, 'UserGet', { name })).roles);
  return { roles, users };
}

interface WriteOptions {
  /** Whether to leave an existing user or role unchanged, or to add the missing grants to it. */
  readonly existing: 'keep' | 'extend';
  /** The password settings of a new user. */
  readonly newUser: () => {
    readonly password?: string;
    readonly options?: { readonly no_password: boolean };
  };
}

/** Returns the users and roles that already existed. */
export async function writeAccess(
  target: EtcdClient,
  access: EtcdAccess,
  { existing, newUser }: WriteOptions,
): Promise<string[]> {
  const before = await readAccess(target);
  // A request that was repeated after a lost response finds its own result.
  const add = (request: Promise<unknown>): Promise<unknown> => unlessRefused(request, /already exists/);
  for (const [name, permissions] of access.roles) {
    if (!before.roles.has(name)) await add(target.ask(AUTH, 'RoleAdd', { name }));
    else if (existing === 'keep') continue;
    for (const perm of permissions) await target.ask(AUTH, 'RoleGrantPermission', { name, perm });
  }
  for (const [name, roles] of access.users) {
    if (!before.users.has(name)) await add(target.ask(AUTH, 'UserAdd', { name, ...newUser() }));
    else if (existing === 'keep') continue;
    for (const role of roles) await target.ask(AUTH, 'UserGrantRole', { user: name, role });
  }
  return namesInBoth(access, before);
}

/** Returns names such as `role app` and `user ada`. */
export const namesInBoth = (a: EtcdAccess, b: EtcdAccess): string[] => [
  ...[...a.roles.keys()].filter((name) => b.roles.has(name)).map((name) => `role ${name}`),
  ...[...a.users.keys()].filter((name) => b.users.has(name)).map((name) => `user ${name}`),
];

/** Returns the users and roles of `wanted` that `found` lacks, or has with fewer grants. */
export function missingIn(found: EtcdAccess, wanted: EtcdAccess): string[] {
  const missing = <T>(
    what: string,
    of: (access: EtcdAccess) => ReadonlyMap<string, readonly T[]>,
    text: (grant: T) => string,
  ): string[] =>
    [...of(wanted)].flatMap(([name, grants]) => {
      const has = of(found).get(name)?.map(text);
      return has !== undefined && grants.every((grant) => has.includes(text(grant)))
        ? []
        : [`${what} ${name}`];
    });
  return [
    ...missing(
      'role',
      ({ roles }) => roles,
      (perm) => perm.permType + rangeText(perm),
    ),
    ...missing('user', ({ users }) => users, String),
  ];
}

const rangeText = ({ key, range_end }: Permission): string =>
  JSON.stringify([textOf(key), textOf(range_end)]);

/** Gives a role a name with this prefix that no other role has. */
function renamed({ roles, users }: EtcdAccess, role: string, prefix: string): Converted {
  let name = prefix + role;
  while (roles.has(name)) name = prefix + name;
  const nameOf = (each: string): string => (each === role ? name : each);
  const access = {
    roles: new Map([...roles].map(([each, permissions]) => [nameOf(each), permissions])),
    users: new Map([...users].map(([user, own]) => [user, own.map(nameOf)])),
  };
  return {
    access,
    notices: [`the role ${role} was copied as ${name}, because its name would grant all permissions`],
  };
}

export const accessForKvraft = (access: EtcdAccess): Converted =>
  access.roles.has(ADMIN) ? renamed(access, ADMIN, 'etcd-') : { access, notices: [] };

export function accessForEtcd(saved: SavedSettings): Converted {
  const managesAll = (role: string): boolean =>
    role === ADMIN || saved.roles.get(role)?.manage.includes('') === true;
  const plain = {
    roles: new Map([...saved.roles].map(([name, grants]) => [name, forEtcd(permissionsOf(grants))])),
    users: new Map(
      [...saved.users].map(([name, { roles }]) => [name, roles.filter((role) => role !== ADMIN)]),
    ),
  };
  const { access, notices } =
    saved.roles.has(ROOT) && !managesAll(ROOT)
      ? renamed(plain, ROOT, 'kvraft-')
      : { access: plain, notices: [] };
  const roles = new Map(access.roles);
  const users = new Map(access.users);
  if (roles.has(ROOT)) roles.set(ROOT, []);
  for (const [name, own] of access.users)
    if (saved.users.get(name)?.roles.some(managesAll) === true) users.set(name, [...new Set([...own, ROOT])]);
  const managers = KeyNames.of(
    [...saved.roles].flatMap(([name, { manage }]) =>
      manage.length > 0 && roles.get(name)?.length !== 0 ? [name] : [],
    ),
  );
  const manage = `etcd has no manage permission: ${counted(managers.count, 'role')} got readwrite instead, and users who manage all keys got the role root: ${managers.text}`;
  return {
    access: { roles, users },
    notices: [...notices, ...(managers.count === 0 ? [] : [manage]), ...backupNotices(saved)],
  };
}

function backupNotices({ roles }: SavedSettings): string[] {
  const { count, text } = KeyNames.of([...roles].flatMap(([name, { backup }]) => (backup ? [name] : [])));
  return count === 0 ? [] : [`etcd has no backup permission, so ${counted(count, 'role')} lost it: ${text}`];
}

/** etcd refuses an empty key, and keeps one permission for each range. */
function forEtcd(permissions: readonly Permission[]): Permission[] {
  const byRange = new Map<string, Permission>();
  for (const each of permissions) {
    const perm = each.key.length === 0 ? { ...each, key: Uint8Array.of(0) } : each;
    const other = byRange.get(rangeText(perm))?.permType ?? perm.permType;
    byRange.set(rangeText(perm), other === perm.permType ? perm : { ...perm, permType: 'READWRITE' });
  }
  return [...byRange.values()];
}
