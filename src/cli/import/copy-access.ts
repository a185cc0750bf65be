import { messageOf } from '../../base/errors.ts';
import type { EtcdClient } from './etcd-client.ts';

/** The users and roles found in etcd. `kept` lists those that already existed in kvraft. */
export interface CopiedAccess {
  readonly users: readonly string[];
  readonly roles: readonly string[];
  readonly kept: readonly string[];
}

/** Copies users, roles and permissions. etcd does not reveal passwords, so users are created without one. */
export async function copyAccess(source: EtcdClient, target: EtcdClient): Promise<CopiedAccess> {
  const auth = 'etcdserverpb.Auth';
  const { roles } = await source.ask(auth, 'RoleList', {});
  const { users } = await source.ask(auth, 'UserList', {});
  const kept: string[] = [];
  const isNew = async (name: string, add: Promise<unknown>): Promise<boolean> => {
    try {
      await add;
      return true;
    } catch (error) {
      if (!messageOf(error).includes('already exists')) throw error;
      kept.push(name);
      return false;
    }
  };
  for (const name of roles) {
    if (!(await isNew(`role ${name}`, target.ask(auth, 'RoleAdd', { name })))) continue;
    const { perm } = await source.ask(auth, 'RoleGet', { role: name });
    // The root role has full access in both systems and needs no grants.
    if (name !== 'root')
      for (const each of perm) await target.ask(auth, 'RoleGrantPermission', { name, perm: each });
  }
  for (const name of users) {
    const options = { no_password: true };
    if (!(await isNew(`user ${name}`, target.ask(auth, 'UserAdd', { name, options })))) continue;
    const own = await source.ask(auth, 'UserGet', { name });
    for (const role of own.roles) await target.ask(auth, 'UserGrantRole', { user: name, role });
  }
  return { users, roles, kept };
}
