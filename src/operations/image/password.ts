/** Protects the image's single server with the password from its environment. */
import { misconfigured } from '../../common/errors.ts';
import type { Environment } from '../../server/config/fields.ts';
import type { UserSource } from '../../server/runtime/setup.ts';
import { ADMIN } from '../../state/access/access.ts';
import { declaredAccess, requireUsers } from '../serve/declared-users.ts';
import { withOwnerAccess } from '../serve/owner-client.ts';
import { imageLogin } from '../config/layout.ts';
import { protectedModeText } from '../../server/service/access/protected-mode.ts';

const UNUSED_PASSWORD =
  'AUTHENTICATION IS OFF: KVRAFT_PASSWORD and KVRAFT_PASSWORD_FILE protect only a server without a configuration. ' +
  'To create users, see docs/security.md#users';

/** For a server with a configuration, whose container has a password that the user may expect to apply. */
export const unusedPassword: UserSource = {
  purpose: 'check whether authentication is enabled',
  async apply(server, logger) {
    if (!(await withOwnerAccess(server, (access) => access.list())).isOn) logger.warn({}, UNUSED_PASSWORD);
    return true;
  },
};

/** Makes the user an administrator with the password, and refuses clients until that is required. Throws `INVALID_CONFIG`. */
export function imagePassword(environment: Environment): UserSource {
  const { KVRAFT_USER: named, KVRAFT_PASSWORD: text, KVRAFT_PASSWORD_FILE: file } = environment;
  if (text !== undefined && file !== undefined)
    throw misconfigured('KVRAFT_PASSWORD conflicts with KVRAFT_PASSWORD_FILE: set only one of them');
  const login = imageLogin(environment);
  if (login === null && named !== undefined)
    throw misconfigured('KVRAFT_USER is set without a password: set KVRAFT_PASSWORD or KVRAFT_PASSWORD_FILE');
  if (login === null) return { refusal: protectedModeText('Restart it with KVRAFT_PASSWORD=<password>') };
  const declared = declaredAccess.read(
    { roles: [], users: [{ name: login.user, roles: [ADMIN] }] },
    'KVRAFT_USER',
  );
  let isPending = true;
  return {
    purpose: 'set the password',
    whyClosed: (isOn) =>
      isPending && !isOn ? 'the server is setting its password: if this lasts, see its log' : '',
    async apply(server) {
      await withOwnerAccess(server, (access) => requireUsers(server, access, declared, [login.password]));
      isPending = false;
      return true;
    },
  };
}
