/** The users that every secure cluster begins with. Each has the role of the same name, and a directory in `clients`. */
import type { NewUser } from '../../server/admin/adoption-requests.ts';
import type { NamedServer } from '../../server/config/configured-address.ts';
import { KEYS_VERSION_FILE } from '../../server/security/key-store.ts';
import { ADMIN } from '../../state/access/access.ts';
import type { Files } from '../config/new-config.ts';
import { BACKUP_UNIT } from '../install/installation.ts';
import { INSTALLING_UNIT } from '../install/units.ts';
import { clientFiles, DENIED_COMMANDS } from './cluster-directory.ts';

export type FirstUser = Pick<NewUser, 'name' | 'role'>;

export const FIRST_USERS: readonly FirstUser[] = [
  { name: 'admin' },
  { name: 'app', role: { write: [''], deny: DENIED_COMMANDS } },
  { name: 'backup', role: { write: [], backup: true } },
];

/** The backup's directory is also its bundle. */
export const firstClientFiles = (
  name: string,
  token: string,
  servers: readonly NamedServer[],
  ca: string,
  version: number,
): Files => ({
  ...clientFiles(token, servers, ca),
  ...(name === 'backup' && {
    [KEYS_VERSION_FILE]: `${version}\n`,
    [`${BACKUP_UNIT}.service`]: INSTALLING_UNIT,
  }),
});

/** The text of `initialUsersFile`. The servers get only the hashes of the tokens. */
export function usersText(all: readonly NewUser[]): string {
  const roles = all.flatMap(({ name, role }) => (role === undefined ? [] : { name, read: [], ...role }));
  const users = all.map(({ name, role, token: id, hash }) => ({
    name,
    roles: [role === undefined ? ADMIN : name],
    tokens: [{ id, hash }],
  }));
  return `${JSON.stringify({ roles, users }, null, 2)}\n`;
}
